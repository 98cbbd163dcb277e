//! The holders' beliefs about their locks, read from all of them at the same moment.
//!
//! Owns: the list of all `HeldLock`s, and reading their states. Never: keeps one alive.

use kunci_client::{HeldLock, State};
use kunci_oracle::AskedMode;
use kunci_process::Process;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// All holders that were given a lock. A clone is another handle to the same.
#[derive(Clone, Default)]
pub(crate) struct Beliefs(Arc<Mutex<Vec<Believer>>>);

/// The belief of a holder about one resource at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Belief {
    /// The resource.
    pub(crate) resource: String,
    /// The holder.
    pub(crate) who: String,
    /// The mode that it asked for.
    pub(crate) mode: AskedMode,
    /// The fencing token, which is the fence epoch.
    pub(crate) token: u64,
    /// Whether the client says that it holds the lock.
    pub(crate) believes: bool,
    /// Whether the client has said before that the lock is lost.
    pub(crate) had_lost: bool,
}

struct Believer {
    seen: Belief,
    process: Process,
    lock: Weak<HeldLock>,
}

impl Beliefs {
    /// Adds a lock. Its state is read in its own process, by that process's clock, until the lock is dropped.
    pub(super) fn add(&self, process: &Process, who: &str, mode: AskedMode, lock: &Arc<HeldLock>) {
        for resource in lock.resources() {
            let seen = Belief {
                resource: resource.to_string(),
                mode,
                who: who.to_owned(),
                token: lock.token().get(),
                believes: true,
                had_lost: false,
            };
            self.lock().push(Believer { seen, process: process.clone(), lock: Arc::downgrade(lock) });
        }
    }

    /// Reads the beliefs of all holders.
    pub(super) fn ask(&self) -> Vec<Belief> {
        let mut all = self.lock();
        all.retain(|believer| !believer.process.is_killed() && believer.lock.strong_count() > 0);
        let seen = all.iter_mut().filter_map(|believer| {
            let lock = believer.lock.upgrade()?;
            let state = believer.process.enter(|| lock.state());
            let seen = &mut believer.seen;
            seen.had_lost |= !seen.believes;
            seen.believes = state != State::Lost;
            Some(seen.clone())
        });
        seen.collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Believer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
