//! Compares the last moment at which a command was seen alive with the end of its lease.

use kunci_harness::processes::until;
use kunci_harness::stalls::StallWatch;
use std::time::Duration;
use tokio::time::Instant;

/// `kunci exec` keeps its promise if the machine lets it run for so long before the lease ends.
const KILL_TAKES: Duration = Duration::from_millis(100);

/// Begin it before the wrapper starts, on the thread that starts the wrapper.
pub(crate) struct DeathWatch(StallWatch);

impl DeathWatch {
    /// Gives this thread, and all that it starts, precedence over the other tests.
    pub(crate) fn begin() -> Self {
        rustix::process::setpriority_process(None, -15).unwrap();
        Self(StallWatch::start())
    }

    /// Waits for the command's death, and fails if the command was seen alive after `lease_ends_at`.
    ///
    /// A test that runs late only sees less. If the machine stalls when the command is to be killed, the command may live longer
    /// by the length of that stall, and by no more.
    #[track_caller]
    pub(crate) fn expect_dead_before(&self, lease_ends_at: Instant, case: &str, is_alive: impl Fn() -> bool) {
        let kill_at = lease_ends_at - KILL_TAKES;
        let mut alive_at = kill_at;
        until("the command is dead", || {
            let (looked_at, was_alive) = (Instant::now(), is_alive());
            if was_alive {
                alive_at = looked_at;
            }
            !was_alive
        });
        let stalled: Duration = self.0.within(&(kill_at..alive_at)).into_iter().sum();
        assert!(
            alive_at < lease_ends_at + stalled,
            "{case}: the command was alive {:?} after its lease, and the machine stalled for {stalled:?}",
            alive_at - lease_ends_at
        );
    }
}
