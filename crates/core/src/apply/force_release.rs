//! Force release: an operator ends the lease that has a given token, and no other.

use crate::command::ForceRelease;
use crate::effects::Effects;
use crate::grant::LeaseEnding;
use crate::reply::{ForceReleaseReply, LeaseEnd};
use crate::table::LockTable;

impl LockTable {
    pub(super) fn force_release(&mut self, effects: &mut Effects, force: &ForceRelease) -> ForceReleaseReply {
        let Some(lease) = self.books.lease(&force.resource, force.token).cloned() else {
            let (holdings, queue_length) =
                (self.books.holdings(&force.resource), self.books.queue_length(&force.resource));
            let held_by = holdings.and_then(|holdings| holdings.held_by(self.now(), queue_length));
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
