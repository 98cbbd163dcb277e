//! The entries that this node has proposed and not applied yet.
//!
//! The log carries only bytes. By them the state machine finds the entry here, so it needn't decode it, and knows that calls wait
//! for it.

use crate::raft_types::EntryBytes;
use crate::state_machine::pending_calls::WaitingCall;
use kunci_core::command::Entry;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The entries in the order in which they were proposed.
#[derive(Default)]
pub(crate) struct OwnEntries(Mutex<VecDeque<OwnEntry>>);

struct OwnEntry {
    bytes: EntryBytes,
    entry: Entry,
    proposer: oneshot::Sender<AppliedHere>,
}

/// What an entry's proposer learns beside the replies.
pub(crate) struct AppliedHere {
    /// One for each acquire that was queued, in their order.
    pub(crate) waiting: Vec<WaitingCall>,
    pub(crate) during: Range<Instant>,
}

impl OwnEntries {
    /// Encodes an entry, and keeps it until it is applied or the receiver is dropped.
    pub(crate) fn keep(&self, entry: Entry) -> (EntryBytes, oneshot::Receiver<AppliedHere>) {
        let (bytes, (proposer, applied)) = (EntryBytes(entry.encode().into()), oneshot::channel());
        self.awaited().push_back(OwnEntry { bytes: bytes.clone(), entry, proposer });
        (bytes, applied)
    }

    /// The entry with these bytes, if its proposer waits here.
    pub(crate) fn take(&self, bytes: &EntryBytes) -> Option<(Entry, oneshot::Sender<AppliedHere>)> {
        let mut entries = self.awaited();
        let at = entries.iter().position(|own| own.bytes == *bytes)?;
        entries.remove(at).map(|own| (own.entry, own.proposer))
    }

    fn awaited(&self) -> MutexGuard<'_, VecDeque<OwnEntry>> {
        // Each operation leaves the list consistent, so a poisoned lock is no reason to stop.
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|own| !own.proposer.is_closed());
        entries
    }
}
