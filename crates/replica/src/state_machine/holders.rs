//! Notifies holders on this node when their lease ends without a release.
//!
//! Only current leases have listeners here. A holder without a listener learns of the end at its next renewal.

use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::session::SessionChange;
use kunci_types::{FencingToken, LeaseId, SessionId};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::mpsc;

/// The channel of a holder. It gets at most one event for each lease, so its length is bounded by the number of leases.
pub type LeaseEndSender = mpsc::UnboundedSender<Arc<Event>>;

/// The two newest listeners of a lease: a connection, and a call that is open only for this event.
type Listeners = [Option<LeaseEndSender>; 2];

/// An empty map with a larger capacity than this is shrunk.
const ROOM_KEPT: usize = 4_096;

/// The listeners for the ends of leases.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    listening: Mutex<HashMap<Watched, Listeners>>,
    /// How many listeners of moved leases were added since those of closed connections were removed.
    moved_added: AtomicUsize,
}

/// One lease, or all leases of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Watched {
    Lease(FencingToken),
    Session(SessionId),
    /// A lease in another cell. Its renewals don't name its token.
    Moved(LeaseId),
}

impl Holders {
    /// Sends the end of the current lease with this token to `to`.
    pub(crate) fn listen(&self, token: FencingToken, to: &LeaseEndSender) {
        self.add(Watched::Lease(token), to);
    }

    /// Sends the ends of the leases of a session that hasn't ended to `to`.
    pub(crate) fn listen_to_session(&self, id: SessionId, to: &LeaseEndSender) {
        self.add(Watched::Session(id), to);
    }

    fn add(&self, watched: Watched, to: &LeaseEndSender) {
        let mut listening = self.listening();
        let [newest, older] = listening.entry(watched).or_default();
        if !newest.iter().chain(older.iter()).any(|listener| listener.same_channel(to)) {
            *older = newest.replace(to.clone());
        }
    }

    /// Sends the ends of leases to their listeners, and removes the listeners of all that has ended. A holder that released its
    /// lease isn't notified. Of a lease on several resources, only the first event is sent. Of an ended session, only the leases
    /// that end in the same entry are reported.
    pub(crate) fn tell(&self, events: &[Event], sessions: &[SessionChange]) {
        let mut listening = self.listening();
        let mut last = None;
        for event in events {
            if listening.is_empty() {
                break;
            }
            let Some((token, by)) = end(event).filter(|(token, _)| last.replace(*token) != Some(*token))
            else {
                continue;
            };
            let of_lease = listening.remove(&Watched::Lease(token));
            if by == LeaseEndCause::Others {
                let of_session = session_of(event).and_then(|id| listening.get(&Watched::Session(id)));
                let mut shared = None;
                for listener in of_lease.iter().chain(of_session).flatten().flatten() {
                    // The connection may be gone already.
                    let _ = listener.send(Arc::clone(shared.get_or_insert_with(|| Arc::new(event.clone()))));
                }
            }
        }
        for ended in sessions.iter().filter(|change| change.ending.is_some()) {
            listening.remove(&Watched::Session(ended.id));
        }
        if listening.is_empty() && listening.capacity() > ROOM_KEPT {
            *listening = HashMap::new();
        }
    }

    /// Keeps the listeners of leases that another cell has now.
    pub(crate) fn follow_moved(&self, leases: &[(FencingToken, LeaseId)]) {
        for (token, id) in leases {
            let listeners = self.listening().remove(&Watched::Lease(*token));
            listeners.iter().flatten().flatten().for_each(|to| self.listen_to_moved(*id, Some(to)));
        }
    }

    /// Sends a force-release of a lease in another cell to `to`. With `None` the lease has ended.
    pub(crate) fn listen_to_moved(&self, id: LeaseId, to: Option<&LeaseEndSender>) {
        let Some(to) = to else { return drop(self.listening().remove(&Watched::Moved(id))) };
        self.add(Watched::Moved(id), to);
        // This node sees no expiry of such a lease.
        let mut listening = self.listening();
        if self.moved_added.fetch_add(1, Ordering::Relaxed) > listening.len() / 2 {
            listening.retain(|_, listeners| listeners.iter().flatten().any(|listener| !listener.is_closed()));
            self.moved_added.store(0, Ordering::Relaxed);
        }
    }

    /// Sends the end of a moved lease to its listeners, and to those of the sessions that keep it.
    pub(crate) fn tell_of_moved(&self, event: Event, sessions: &[SessionId]) {
        let EventKind::Resource { change, requester, .. } = &event.kind else { return };
        let mut listening = self.listening();
        let watched = [change.token().map(Watched::Lease), requester.lease_id().map(Watched::Moved)];
        let of_lease = watched.map(|watched| listening.remove(&watched?));
        let of_sessions = sessions.iter().filter_map(|id| listening.get(&Watched::Session(*id)));
        let event = Arc::new(event);
        for listener in of_lease.iter().flatten().chain(of_sessions).flatten().flatten() {
            // The connection may be gone already.
            let _ = listener.send(Arc::clone(&event));
        }
    }

    /// Removes all listeners: the state was replaced, and it isn't known which leases ended meanwhile.
    pub(crate) fn let_go(&self) {
        self.listening().clear();
    }

    fn listening(&self) -> MutexGuard<'_, HashMap<Watched, Listeners>> {
        // Each operation leaves the map consistent, so a poisoned lock is no reason to stop.
        self.listening.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn session_of(event: &Event) -> Option<SessionId> {
    let EventKind::Resource { requester, .. } = &event.kind else { return None };
    requester.session()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseEndCause {
    Holder,
    Others,
}

/// The lease that ended with this event, if any, and who ended it. The end of a key doesn't count: an imported key may have the
/// token of a lease.
fn end(event: &Event) -> Option<(FencingToken, LeaseEndCause)> {
    let EventKind::Resource { change, requester: Requester::Request { .. }, .. } = &event.kind else {
        return None;
    };
    match change {
        ResourceChange::Released { token, .. } => Some((*token, LeaseEndCause::Holder)),
        ResourceChange::Expired { token, .. }
        | ResourceChange::Forced { token, .. }
        | ResourceChange::Abandoned { token } => Some((*token, LeaseEndCause::Others)),
        // Anyone with the lease id can transfer the lease, so the process that works under it may not know, and is notified.
        ResourceChange::Transferred { token, .. } => Some((*token, LeaseEndCause::Others)),
        ResourceChange::Queued
        | ResourceChange::Granted { .. }
        | ResourceChange::TimedOut
        | ResourceChange::Cancelled
        | ResourceChange::Changed { .. }
        | ResourceChange::Dropped => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_core::command::{AskKeys, Command, Entry};
    use kunci_core::key::{KeyLife, KeyOperation, KeyRequest, Put, Transaction};
    use kunci_core::{LockTable, RequestKey};
    use kunci_types::{
        Caller, ClusterTime, KeyValue, LeaseId, LockMode, Owner, RequestId, ResourceName, Revision, Ttl,
        ValueForm,
    };

    fn token(number: u64) -> FencingToken {
        Revision::new(number).unwrap().token()
    }

    fn happened(change: ResourceChange) -> Event {
        let (resource, owner) = (ResourceName::parse("r").unwrap(), Owner::parse("o").unwrap());
        let request = RequestKey::new(&Caller::Unproven(owner.clone()), &RequestId::from_log("q"));
        let requester = Requester::Request {
            request,
            lease_id: LeaseId::from_bytes([0; 16]),
            address: None,
            session: None,
        };
        let kind =
            EventKind::Resource { resource, owner, mode: LockMode::Exclusive, change, span: None, requester };
        Event { revision: Revision::new(9).unwrap(), at: ClusterTime::START, place: 0, kind }
    }

    #[test]
    fn only_the_holder_is_notified_of_a_lease_end_once_and_not_of_its_own_release() {
        let holders = Holders::default();
        let (mine, mut at_mine) = mpsc::unbounded_channel();
        let (other, mut at_other) = mpsc::unbounded_channel();
        for number in [1, 1, 2] {
            holders.listen(token(number), &mine);
        }
        holders.listen(token(3), &other);
        let expired = happened(ResourceChange::Expired { token: token(1), is_at_hold_limit: false });
        holders.tell(
            &[
                happened(ResourceChange::Released { token: token(2), closed_ms: None, run: None }),
                expired.clone(),
                expired,
            ],
            &[],
        );
        assert_eq!(
            at_mine.try_recv().unwrap().kind,
            happened(ResourceChange::Expired { token: token(1), is_at_hold_limit: false }).kind
        );
        assert!(at_mine.try_recv().is_err() && at_other.try_recv().is_err());
        assert_eq!(holders.listening().len(), 1, "what has ended is let go of");
        holders.let_go();
        drop(other);
        assert_eq!(at_other.try_recv(), Err(mpsc::error::TryRecvError::Disconnected));
    }

    #[test]
    fn the_end_of_a_key_with_the_token_of_a_lease_does_not_concern_that_lease() {
        let mut table = LockTable::new();
        let (name, value) = (ResourceName::from_log("k"), KeyValue::from_log(ValueForm::Plain, b"v"));
        let put = KeyOperation::Put(Put { name, value, life: KeyLife::For(Ttl::from_ms(1)) });
        let (owner, compares, otherwise) = (Owner::from_log("o"), Vec::new(), Vec::new());
        let request = KeyRequest::Transact(Transaction { owner, compares, then: vec![put], otherwise });
        table.apply(&Entry::new(ClusterTime::START, vec![Command::Keys(AskKeys { caller: None, request })]));
        let of_key = table.apply(&Entry::new(ClusterTime::from_ms(1), Vec::new())).events;
        let (holders, (to, mut heard)) = (Holders::default(), mpsc::unbounded_channel());
        holders.listen(token(1), &to);

        holders.tell(&of_key, &[]);
        assert!(of_key.len() == 1 && heard.try_recv().is_err());
        holders.tell(&[happened(ResourceChange::Expired { token: token(1), is_at_hold_limit: false })], &[]);
        assert!(heard.try_recv().is_ok());
    }

    #[test]
    fn only_the_two_newest_listeners_of_a_lease_are_notified() {
        let holders = Holders::default();
        let mut heard: Vec<_> = (0..3)
            .map(|_| {
                let (to, at) = mpsc::unbounded_channel();
                holders.listen(token(1), &to);
                at
            })
            .collect();
        holders.tell(&[happened(ResourceChange::Abandoned { token: token(1) })], &[]);
        let notified: Vec<bool> = heard.iter_mut().map(|at| at.try_recv().is_ok()).collect();
        assert_eq!(notified, [false, true, true]);
    }
}
