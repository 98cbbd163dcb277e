//! Compares the last moment at which a command was seen alive with the end of its lease.

use kunci_harness::stalls::StallWatch;
use kunci_harness::until;
use rustix::process::{Pid, setpriority_process};
use std::fs;
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;
use tokio::time::Instant;

/// `kunci exec` keeps its promise if the machine lets it run for so long before the lease ends.
const KILL_TAKES: Duration = Duration::from_millis(100);

/// The lease of a command whose death is watched. It outlasts a stall of two seconds.
pub(crate) const TTL: Duration = Duration::from_secs(6);
pub(crate) const WITH_TTL: &str = "--ttl 6s";

/// Watches the command of one `kunci exec`.
pub(crate) struct DeathWatch(StallWatch);

impl DeathWatch {
    /// Gives the wrapper and its reaper precedence over the other tests. The command gets none, since it would starve them.
    pub(crate) fn begin(wrapper: &Child) -> Self {
        for thread in prefer(&wrapper.id().to_string()) {
            for reaper in fs::read_to_string(thread.join("children")).unwrap_or_default().split_whitespace() {
                prefer(reaper);
            }
        }
        Self(StallWatch::start())
    }

    /// Like [`Self::expect_dead_before`], for a lease of [`TTL`] whose renewals fail from now on. The first renewal that fails, a
    /// third of the TTL after the last good one, must end nothing yet.
    #[track_caller]
    pub(crate) fn expect_kept_and_dead_before(
        &self,
        lease_ends_at: Instant,
        case: &str,
        is_alive: impl Fn() -> bool,
    ) {
        let kept_until = lease_ends_at - TTL * 11 / 20;
        std::thread::sleep(kept_until.saturating_duration_since(Instant::now()));
        // A test that looks too late can't tell.
        assert!(
            is_alive() || Instant::now() > kept_until + TTL / 12,
            "{case}: the command was ended too early"
        );
        self.expect_dead_before(lease_ends_at, case, is_alive);
    }

    /// Waits for the command's death, and fails if the command was seen alive after `lease_ends_at`.
    ///
    /// A test that runs late only sees less. If the machine stalls when the command is to be killed, the command may live longer
    /// by the length of that stall, and by no more.
    #[track_caller]
    pub(crate) fn expect_dead_before(&self, lease_ends_at: Instant, case: &str, is_alive: impl Fn() -> bool) {
        let kill_at = lease_ends_at - KILL_TAKES;
        let mut alive_at = kill_at;
        // Until then there is nothing to see, and afterwards `until` looks often because it has only just begun.
        std::thread::sleep(kill_at.saturating_duration_since(Instant::now()));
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

/// Raises the priority of each thread of a process, and returns their directories in `/proc`.
fn prefer(process: &str) -> Vec<PathBuf> {
    let mut directories = Vec::new();
    for thread in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let id = Pid::from_raw(thread.file_name().to_string_lossy().parse().unwrap());
        // The thread may have ended meanwhile.
        setpriority_process(id, -15).ok();
        directories.push(thread.path());
    }
    directories
}
