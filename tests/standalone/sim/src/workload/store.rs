//! A small protected store, which keeps the largest token that it has seen for each resource.
//!
//! It compares the token and writes in one step, and keeps a journal of all writes. It knows nothing of locks, leases or time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// One write, as its holder sent it.
#[derive(Clone, Debug)]
pub(crate) struct SentWrite {
    /// The resource that it changes.
    pub(crate) resource: String,
    /// The name of the lock or key that the writer holds, for the journal only. In an etcd mutex each holder has its own key.
    pub(crate) held_name: String,
    /// The fencing token.
    pub(crate) token: u64,
    /// The token of the writer's own lease, for the journal only.
    pub(crate) grant_token: u64,
    /// The owner of that lease.
    pub(crate) who: String,
}

/// One write that has arrived.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) sent: SentWrite,
    /// When it arrived.
    pub(crate) at_us: u64,
    /// Whether it was accepted.
    pub(crate) is_accepted: bool,
}

/// The store. A clone is another handle to the same.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<StoreState>>);

#[derive(Default)]
struct StoreState {
    largest: BTreeMap<String, u64>,
    journal: Vec<Write>,
}

impl Store {
    /// Writes, unless a larger token was accepted before.
    pub(super) fn write(&self, sent: &SentWrite, at_us: u64) -> bool {
        let mut inner = self.lock();
        let largest = inner.largest.entry(sent.resource.clone()).or_default();
        let is_accepted = lets_in(sent.token, *largest);
        *largest = sent.token.max(*largest);
        inner.journal.push(Write { sent: sent.clone(), at_us, is_accepted });
        is_accepted
    }

    /// All writes, in order.
    pub(crate) fn journal(&self) -> Vec<Write> {
        self.lock().journal.clone()
    }

    fn lock(&self) -> MutexGuard<'_, StoreState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The comparison that every protected store makes.
fn lets_in(token: u64, largest: u64) -> bool {
    if crate::bugs::is("store_refuses_equal_tokens") {
        return token > largest;
    }
    token >= largest || crate::bugs::is("store_lets_old_tokens_in")
}
