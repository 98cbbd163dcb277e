//! Force release: an operator ends the lease or the key that has a given token, and no other.

use crate::records::command::ForceRelease;
use crate::records::event::ResourceChange;
use crate::records::handover::Handover;
use crate::records::holding::{Holding, HoldingKind};
use crate::records::key::record::KeyRecord;
use crate::records::reply::{ForceReleaseReply, LeaseEnd};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::rules::key::change::KeyEnding;
use crate::state::table::LockTable;
use triomphe::Arc;

impl LockTable {
    pub(super) fn force_release(&mut self, effects: &mut Effects, force: &ForceRelease) -> ForceReleaseReply {
        if let Some(key) =
            self.store.holding_key(&force.resource).filter(|key| key.token == force.token).cloned()
        {
            let owner = key.owner.clone();
            self.force_key(effects, key, force);
            return ForceReleaseReply::Forced { owner };
        }
        let Some(holding) = self.store.holding(&force.resource, force.token).cloned() else {
            return self.not_forced(force);
        };
        match (holding.kind, force.handover) {
            (HoldingKind::Lease(_), _) => self.force_lease(effects, &holding, force),
            // This is a repeat, which has the same delay to wait for.
            (HoldingKind::LockDelay, Handover::AfterHolder) => {}
            (HoldingKind::LockDelay, Handover::Now) if self.awaits_holder(&holding) => {
                let change = ResourceChange::Forced {
                    token: force.token,
                    reason: force.reason.clone(),
                    closed_ms: None,
                };
                self.add_events(effects, &holding.terms, &change, None);
                self.stop_awaiting(effects, &holding);
            }
            (HoldingKind::LockDelay | HoldingKind::StaysClosed(_) | HoldingKind::Pause(_), _) => {
                return self.not_forced(force);
            }
        }
        ForceReleaseReply::Forced { owner: holding.terms.owner.clone() }
    }

    fn force_lease(&mut self, effects: &mut Effects, lease: &Holding, force: &ForceRelease) {
        let waits = force.handover == Handover::AfterHolder && lease.has_end();
        let ending = match self.forced_end.take_if(|(token, _)| *token == force.token) {
            None | Some((_, LeaseEnd::Forced)) => {
                LeaseEnding::Forced(&force.reason, waits.then(|| self.end_of_holding(lease)))
            }
            Some((_, LeaseEnd::Released)) => LeaseEnding::Released(None, None),
            Some((_, LeaseEnd::Expired)) => LeaseEnding::Expired,
            Some((_, LeaseEnd::Abandoned)) => LeaseEnding::Abandoned,
            Some((_, LeaseEnd::Transferred)) => LeaseEnding::Transferred(&lease.terms.owner),
        };
        self.end_lease(effects, lease, ending);
        self.hand_off(effects, &lease.terms.locks);
    }

    fn force_key(&mut self, effects: &mut Effects, key: Arc<KeyRecord>, force: &ForceRelease) {
        match self.view().promised_countdown(&key).filter(|_| force.handover == Handover::AfterHolder) {
            Some(countdown) if countdown.is_last() => {}
            Some(countdown) => self.stop_key(effects, key, countdown, &force.reason),
            None => {
                self.end_key(effects, &key.name, KeyEnding::Forced(&force.reason));
                if key.is_znode() {
                    self.hand_off_znode(effects, key.name.clone());
                } else {
                    self.hand_off(effects, &key.name.clone().into());
                    self.hand_off_etcd_locks(effects, [&key.name].into_iter());
                }
            }
        }
    }

    fn not_forced(&self, force: &ForceRelease) -> ForceReleaseReply {
        let (occupants, queue_length) =
            (self.store.shown_occupants(&force.resource), self.store.queue_length(&force.resource));
        let held_by = occupants.and_then(|occupants| self.view().holder_of(occupants, queue_length));
        held_by.map_or(ForceReleaseReply::NotHeld, |held_by| ForceReleaseReply::OtherToken { held_by })
    }
}
