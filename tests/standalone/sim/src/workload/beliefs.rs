//! Reads from all holders, at the same moment, whether they believe that they hold their locks. It keeps no lock alive.

use super::holders::ProgramProcess;
use kunci_client::{HeldLock, State};
use kunci_oracle::AskedMode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// All holders that were given a lock. A clone is another handle to the same.
#[derive(Clone, Default)]
pub(crate) struct Beliefs(Arc<Mutex<Vec<Believer>>>);

/// The belief of a holder about one resource at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Belief {
    pub(crate) resource: String,
    /// The holder.
    pub(crate) who: String,
    pub(crate) mode: AskedMode,
    /// The fencing token, which is the fence epoch.
    pub(crate) token: u64,
    /// The token of its own lease.
    pub(crate) grant_token: u64,
    /// The TTL that it asked for.
    pub(crate) ttl: Duration,
    /// When it got the lock.
    pub(crate) since: Instant,
    /// Whether the client says that it holds the lock.
    pub(crate) believes: bool,
    /// Whether the client would also say so had its clocks kept running while its machine was frozen. Only such a belief is
    /// guaranteed to be true.
    pub(crate) is_promised: bool,
    /// Whether the client has said before that the lock is lost.
    pub(crate) had_lost: bool,
}

struct Believer {
    seen: Belief,
    process: ProgramProcess,
    lock: Weak<HeldLock>,
}

impl Beliefs {
    /// Adds a lock. Its state is read in its own process, by that process's clock, until the lock is dropped.
    pub(super) fn add(
        &self,
        process: &ProgramProcess,
        who: &str,
        (mode, ttl): (AskedMode, Duration),
        lock: &Arc<HeldLock>,
    ) {
        for resource in lock.resources() {
            let seen = Belief {
                resource: resource.to_string(),
                mode,
                who: who.to_owned(),
                token: lock.token().get(),
                grant_token: lock.grant_token().get(),
                ttl,
                since: Instant::now(),
                believes: true,
                is_promised: true,
                had_lost: false,
            };
            self.lock().push(Believer { seen, process: process.clone(), lock: Arc::downgrade(lock) });
        }
    }

    /// Reads the beliefs of all holders.
    pub(super) fn ask(&self) -> Vec<Belief> {
        let mut all = self.lock();
        all.retain(|believer| !believer.process.process.is_killed() && believer.lock.strong_count() > 0);
        let seen = all.iter_mut().filter_map(|believer| {
            let lock = believer.lock.upgrade()?;
            let (state, remaining) = believer.process.process.enter(|| (lock.state(), lock.remaining()));
            // The client counts from a request that it sent less than a TTL ago, so earlier freezes don't matter.
            let frozen_for = believer.process.frozen_within(believer.seen.ttl);
            let seen = &mut believer.seen;
            seen.had_lost |= !seen.believes;
            seen.believes = state != State::Lost;
            seen.is_promised = seen.believes && (frozen_for.is_zero() || remaining > frozen_for);
            Some(seen.clone())
        });
        seen.collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Believer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
