//! Force release: an operator ends the lease or the key that has a given token, and no other.

use crate::records::command::ForceRelease;
use crate::records::reply::{ForceReleaseReply, LeaseEnd};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::rules::key::change::KeyEnding;
use crate::state::table::LockTable;

impl LockTable {
    pub(super) fn force_release(&mut self, effects: &mut Effects, force: &ForceRelease) -> ForceReleaseReply {
        if let Some(key) =
            self.store.holding_key(&force.resource).filter(|key| key.token == force.token).cloned()
        {
            self.end_key(effects, &key.name, KeyEnding::Forced(&force.reason));
            if key.is_znode() {
                self.hand_off_znode(effects, key.name.clone());
            } else {
                self.hand_off(effects, &key.name.clone().into());
            }
            return ForceReleaseReply::Forced { owner: key.owner.clone() };
        }
        let Some(lease) = self.store.lease(&force.resource, force.token).cloned() else {
            let (occupants, queue_length) =
                (self.store.shown_occupants(&force.resource), self.store.queue_length(&force.resource));
            let held_by = occupants.and_then(|occupants| self.view().holder_of(occupants, queue_length));
            return held_by
                .map_or(ForceReleaseReply::NotHeld, |held_by| ForceReleaseReply::OtherToken { held_by });
        };
        let owner = lease.terms.owner.clone();
        let ending = match self.forced_end.take_if(|(token, _)| *token == force.token) {
            None | Some((_, LeaseEnd::Forced)) => LeaseEnding::Forced(&force.reason),
            Some((_, LeaseEnd::Released)) => LeaseEnding::Released(None),
            Some((_, LeaseEnd::Expired)) => LeaseEnding::Expired,
            Some((_, LeaseEnd::Abandoned)) => LeaseEnding::Abandoned,
            Some((_, LeaseEnd::Transferred)) => LeaseEnding::Transferred(&owner),
        };
        self.end_lease(effects, &lease, ending);
        self.hand_off(effects, &lease.terms.locks);
        ForceReleaseReply::Forced { owner }
    }
}
