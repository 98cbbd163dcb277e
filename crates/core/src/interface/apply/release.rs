//! Release: the holder ends its lease, and the next waiter gets the resource in the same step.

use crate::records::command::Release;
use crate::records::event::EventKind;
use crate::records::reply::{LeaseEnd, NotHolder, ReleaseReply, Repeated};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::state::table::LockTable;
use kunci_types::ResourceScope;

impl LockTable {
    pub(super) fn release(&mut self, effects: &mut Effects, release: &Release) -> ReleaseReply {
        let lease = match self.prove(&release.resource, &release.proof) {
            Ok(lease) => lease.clone(),
            Err(NotHolder::Ended(LeaseEnd::Released)) => return ReleaseReply::Released(Repeated::Yes),
            Err(not_holder) => {
                if not_holder == NotHolder::Ended(LeaseEnd::Forced) {
                    self.let_go(effects, release);
                }
                return ReleaseReply::NotHolder(not_holder);
            }
        };
        if let Some(Err(out_of_policy)) =
            release.close_for.map(|close_for| self.head.policy.check_close(close_for))
        {
            return ReleaseReply::OutOfPolicy(out_of_policy);
        }
        let cause = release.report.as_ref().and_then(|report| report.cause.as_ref());
        let ending = LeaseEnding::Released(release.close_for, cause);
        match release.session.filter(|claim| lease.session() == Some(claim.id)) {
            #[cfg(kunci_inject)]
            Some(_) if crate::injected::records::skips_release(&lease) => {}
            Some(claim) if self.check_session(&claim).is_ok() => self.end_own_lease(effects, &lease, ending),
            Some(_) | None => self.end_lease(effects, &lease, ending),
        }
        self.hand_off(effects, &lease.terms.locks);
        ReleaseReply::Released(Repeated::No)
    }

    /// The release of a forced lease says that its holder has stopped.
    fn let_go(&mut self, effects: &mut Effects, release: &Release) {
        let Some(delay) = self.forced_lease(&release.resource, &release.proof).cloned() else { return };
        if delay.terms.lock_delay.as_ms() == 0 {
            for resource in delay.terms.locks.resources() {
                let scope = ResourceScope::Resource(resource.clone());
                self.add_event(effects, EventKind::Opened { scope, id: None });
            }
        }
        self.stop_awaiting(effects, &delay);
    }
}
