//! Tests the keeper's invariants when the process is paused after the keeper has read the clock.

use super::published::PublishedState;
use super::*;
use crate::lease::clock::MovableClock;
use crate::lease::renewer::{Granted, LeaseTime};
use kunci_types::{LeaseId, ResourceName};
use std::sync::Arc;
use std::time::Duration;

const S: fn(u64) -> Duration = Duration::from_secs;
const LOCK: LockKey = LockKey { token: 1, key: RenewalKey(1), session: None };

/// A keeper without a server, and its one lease of 30 s. The holder has its own clock, which stands for the readings after the
/// pause.
struct PausedKeeper {
    keeper: Keeper,
    before_pause: MovableClock,
    after_pause: MovableClock,
    holder: Arc<PublishedState>,
}

impl PausedKeeper {
    fn new() -> Self {
        let (before_pause, after_pause) = (MovableClock::default(), MovableClock::default());
        before_pause.freeze();
        after_pause.freeze();
        let clock = LeaseClock::Movable(before_pause.clone());
        let mut keeper = Keeper::new(Links::http(Vec::new(), clock.clone()), clock);
        let timing = Timing::new(S(30), None, None).unwrap();
        let granted = Granted::new(timing, whole_ttl(&keeper), 0);
        let holder =
            Arc::new(PublishedState::new(LeaseClock::Movable(after_pause.clone()), granted.facts(), None));
        let (resource, lease_id) = (ResourceName::parse("r").unwrap(), LeaseId::from_bytes([0; 16]));
        let lease = LeaseNames { resource, lease_id, session: None };
        keeper.keep(Keep { lock: LOCK, lease, granted, shared: StatePublisher::new(&holder) });
        Self { keeper, before_pause, after_pause, holder }
    }
}

/// The answer to a request that is sent now.
fn whole_ttl(keeper: &Keeper) -> LeaseTime {
    LeaseTime { sent_at: keeper.clock.now(), remaining: S(30), is_final: false, queue_length: 0 }
}

#[tokio::test]
async fn a_renewal_does_not_revive_a_lock_that_its_holder_has_seen_as_lost() {
    let PausedKeeper { mut keeper, before_pause, after_pause, holder } = PausedKeeper::new();
    before_pause.advance(S(15));
    keeper.send_due_renewals();
    after_pause.advance(S(31));
    assert_eq!(holder.loss(), Some(Loss::Deadline));

    let renewed = (LOCK.key, Renewal::Renewed(whole_ttl(&keeper)), Round::default());
    keeper.record(Some(renewed), Renewer::record);

    assert_eq!((holder.loss(), holder.is_over()), (Some(Loss::Deadline), true));
    assert_eq!(keeper.renewer.count(), 0);
}

#[tokio::test]
async fn a_due_renewal_is_not_sent_if_the_lock_is_found_lost_first() {
    let PausedKeeper { mut keeper, before_pause, after_pause, holder } = PausedKeeper::new();
    before_pause.advance(S(25));
    after_pause.advance(S(31));

    keeper.send_due_renewals();

    assert_eq!((holder.loss(), holder.is_over()), (Some(Loss::Deadline), true));
    assert!(keeper.renewals.is_empty());
}
