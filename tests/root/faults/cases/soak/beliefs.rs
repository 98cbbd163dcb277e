//! Tracks which clients believe that they hold which lock, and checks that no two overlap and that tokens grow.
//!
//! The check runs whenever a belief begins. So it finds an overlap of a microsecond, and its memory doesn't grow with time.

use crate::clock::now_us;
use kunci_client::{FencingToken, HeldLock};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The table of all beliefs. All clients run in one process, so they share one monotonic clock.
#[derive(Default)]
pub(super) struct Beliefs {
    resources: Mutex<HashMap<String, Resource>>,
    violations: Mutex<Vec<String>>,
}

#[derive(Default)]
struct Resource {
    newest: Option<FencingToken>,
    /// The clients that haven't released the lock yet, including any that have lost it.
    open: Vec<Arc<HeldLock>>,
}

/// One client's belief that it holds a lock.
pub(super) struct Belief {
    lock: Arc<HeldLock>,
    began_us: u64,
}

impl Beliefs {
    /// Records that a client got a lock. Returns `None` if the client already knows that the lock is lost.
    pub(super) fn begin(&self, lock: HeldLock) -> Option<Belief> {
        let lock = Arc::new(lock);
        let mut resources = self.resources.lock().unwrap();
        let known = lock.resources().iter().filter_map(|name| resources.get(name.as_str()));
        let open = known.flat_map(|resource| &resource.open);
        let others: Vec<_> = open.filter(|other| !other.remaining().is_zero()).collect();
        // Read this after the other holders' times. If both are above zero, both locks were valid when the others' were read.
        let remaining = lock.remaining();
        if remaining.is_zero() {
            return None;
        }
        for other in others {
            self.report(format!("at {} us {other:?} and {lock:?} are both believed in", now_us()));
        }
        for name in lock.resources() {
            let resource = resources.entry(name.to_string()).or_default();
            if let Some(newest) = resource.newest.filter(|newest| *newest >= lock.token()) {
                self.report(format!("{lock:?} comes after token {newest} of {name}"));
            }
            resource.newest = Some(lock.token());
            resource.open.push(lock.clone());
        }
        Some(Belief { lock, began_us: now_us() })
    }

    /// Ends the belief, before the lock is released. Returns how long the lock was held.
    pub(super) fn end(&self, belief: Belief) -> (HeldLock, Duration) {
        let Belief { lock, began_us } = belief;
        let mut resources = self.resources.lock().unwrap();
        for name in lock.resources() {
            let resource = resources.get_mut(name.as_str()).unwrap();
            resource.open.retain(|other| !Arc::ptr_eq(other, &lock));
        }
        drop(resources);
        let had = Duration::from_micros(now_us() - began_us);
        (Arc::into_inner(lock).expect("nobody else keeps a lock"), had)
    }

    /// The number of current beliefs.
    pub(super) fn count(&self) -> usize {
        self.resources.lock().unwrap().values().map(|resource| resource.open.len()).sum()
    }

    /// Records a violation.
    pub(super) fn report(&self, what: String) {
        self.violations.lock().unwrap().push(what);
    }

    /// All violations so far.
    pub(super) fn violations(&self) -> Vec<String> {
        self.violations.lock().unwrap().clone()
    }
}

impl Belief {
    /// The lock that the client believes it holds.
    pub(super) fn lock(&self) -> &HeldLock {
        &self.lock
    }
}
