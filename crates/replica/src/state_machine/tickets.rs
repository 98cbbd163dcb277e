//! Issues the tickets of writes to keys, and finds the outcomes of those writes in the entries that this node applies.
//!
//! The clients of keys have no request ids, so nobody may repeat a write whose answer is lost. But the client's node applies the log
//! too. It gives each write a ticket, which the leader puts into the write's entry.
//!
//! Invariants:
//!
//! 1. A ticket is sent once. A repeated write has a new one.
//! 2. A ticket enters the log only in its own term (`requests/ticket_check`). So once an entry of a later term is applied, a ticket
//!    that wasn't seen never will be.
//! 3. A ticket takes memory only while its call waits.

use crate::log_answer::LogAnswer;
use kunci_core::command::Ticket;
use kunci_core::reply::{Placed, Reply};
use kunci_types::{ClusterTime, LogIndex, RaftTerm};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// What a ticket is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TicketKind {
    /// A client's write.
    Write,
    /// A request without an effect, after which the leader of its term accepts no earlier ticket of the same issuer.
    Barrier,
}

/// A ticket on its way to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentTicket {
    pub ticket: Ticket,
    /// The only term in which it may enter the log.
    pub term: RaftTerm,
    pub kind: TicketKind,
}

/// What became of the command of a ticket.
#[derive(Debug, PartialEq, Eq)]
pub enum TicketOutcome {
    /// This node has applied it.
    Applied(LogAnswer<Reply>),
    /// It isn't in the log, and never will be.
    NeverApplied,
    /// This node has skipped entries, because it received a snapshot.
    Unknown,
}

/// A ticket whose outcome this node looks for, until this is dropped.
pub struct AwaitedTicket {
    sent: SentTicket,
    outcome: oneshot::Receiver<TicketOutcome>,
    tickets: Arc<Tickets>,
}

/// The awaited tickets of this node.
#[derive(Default)]
pub(crate) struct Tickets(Mutex<TicketsState>);

#[derive(Default)]
struct TicketsState {
    /// The last one that was issued.
    last: Option<Ticket>,
    /// The term of the last entry that was applied.
    applied_term: RaftTerm,
    /// By number.
    awaited: BTreeMap<u64, (RaftTerm, oneshot::Sender<TicketOutcome>)>,
}

impl Tickets {
    /// Issues a ticket for the leader of `term`. `None` if this is the first one, and `draw_issuer` fails.
    pub(crate) fn issue(
        self: &Arc<Self>,
        term: RaftTerm,
        kind: TicketKind,
        draw_issuer: impl FnOnce() -> Option<u64>,
    ) -> Option<AwaitedTicket> {
        let (sender, outcome) = oneshot::channel();
        let mut state = self.state();
        let ticket = match state.last {
            Some(last) => Ticket { number: last.number + 1, ..last },
            None => Ticket { issuer: draw_issuer()?, number: 0 },
        };
        state.last = Some(ticket);
        let term = term.max(state.applied_term);
        state.awaited.insert(ticket.number, (term, sender));
        Some(AwaitedTicket { sent: SentTicket { ticket, term, kind }, outcome, tickets: Arc::clone(self) })
    }

    /// Gives the outcomes that follow from an applied entry, with these tickets and replies.
    pub(crate) fn note_entry(
        &self,
        (term, index, now): (RaftTerm, LogIndex, ClusterTime),
        tickets: &[(usize, Ticket)],
        replies: &[Placed<Reply>],
    ) {
        #[cfg(kunci_inject)]
        let tickets = if crate::injected::is(crate::injected::Bug::TicketOverlooked) { &[] } else { tickets };
        let mut state = self.state();
        let issuer = state.last.map(|last| last.issuer);
        for (at, ticket) in tickets.iter().filter(|(_, ticket)| Some(ticket.issuer) == issuer) {
            if let (Some((_, sender)), Some(reply)) = (state.awaited.remove(&ticket.number), replies.get(*at))
            {
                drop(sender.send(TicketOutcome::Applied(LogAnswer::placed(index, now, reply.clone()))));
            }
        }
        if std::mem::replace(&mut state.applied_term, term) < term {
            for (_, (_, sender)) in state.awaited.extract_if(.., |_, (own_term, _)| *own_term < term) {
                drop(sender.send(TicketOutcome::NeverApplied));
            }
        }
    }

    /// Notes that the state has been replaced by one that may contain any awaited write.
    pub(crate) fn note_skipped_entries(&self) {
        self.state().awaited.clear();
    }

    fn state(&self) -> MutexGuard<'_, TicketsState> {
        // Each operation leaves the state consistent, so a poisoned lock is no reason to stop.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AwaitedTicket {
    /// The ticket to send with the command.
    pub fn sent(&self) -> SentTicket {
        self.sent
    }

    /// Waits for the outcome, which is returned once. Cancel-safe.
    pub async fn outcome(&mut self) -> TicketOutcome {
        (&mut self.outcome).await.unwrap_or(TicketOutcome::Unknown)
    }

    /// The outcome, given that this node has applied a barrier that was issued after the ticket was sent.
    pub fn outcome_after_barrier(&mut self) -> TicketOutcome {
        if self.tickets.state().awaited.contains_key(&self.sent.ticket.number) {
            return TicketOutcome::NeverApplied;
        }
        self.outcome.try_recv().unwrap_or(TicketOutcome::Unknown)
    }
}

impl Drop for AwaitedTicket {
    fn drop(&mut self) {
        self.tickets.state().awaited.remove(&self.sent.ticket.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use kunci_types::Revision;

    fn issue(tickets: &Arc<Tickets>, term: u64) -> AwaitedTicket {
        tickets.issue(RaftTerm::new(term), TicketKind::Write, || Some(7)).unwrap()
    }

    fn apply(tickets: &Tickets, term: u64, of_entry: &[(usize, Ticket)]) {
        let replies = [0, 1].map(|place| Placed { value: Reply::TakeOver, place, revision: Revision::ZERO });
        tickets.note_entry((RaftTerm::new(term), LogIndex::new(9), ClusterTime::START), of_entry, &replies);
    }

    #[test]
    fn a_ticket_gets_the_reply_of_its_own_command_and_not_that_of_another_issuer() {
        let tickets = Arc::default();
        let mut own = issue(&tickets, 1);
        let ticket = own.sent().ticket;

        apply(&tickets, 1, &[(0, Ticket { issuer: 8, ..ticket }), (1, ticket)]);
        apply(&tickets, 2, &[]);

        assert!(matches!(own.outcome_after_barrier(), TicketOutcome::Applied(at) if at.position.place == 1));
    }

    #[test]
    fn only_an_entry_of_a_later_term_shows_that_a_ticket_is_never_applied() {
        let tickets = Arc::default();
        let [mut old, mut new] = [2, 3].map(|term| issue(&tickets, term));

        apply(&tickets, 2, &[]);
        assert_eq!(old.outcome().now_or_never(), None);
        apply(&tickets, 3, &[]);

        assert_eq!(old.outcome().now_or_never(), Some(TicketOutcome::NeverApplied));
        assert_eq!(new.outcome().now_or_never(), None);
    }

    #[test]
    fn a_snapshot_leaves_the_outcome_unknown_even_after_a_later_term_or_a_barrier() {
        let tickets = Arc::default();
        let [mut one, mut other] = [1, 1].map(|term| issue(&tickets, term));

        tickets.note_skipped_entries();
        apply(&tickets, 2, &[]);

        assert_eq!(one.outcome().now_or_never(), Some(TicketOutcome::Unknown));
        assert_eq!(other.outcome_after_barrier(), TicketOutcome::Unknown);
    }

    #[test]
    fn a_ticket_whose_call_has_ended_takes_no_memory() {
        let tickets = Arc::default();
        drop(issue(&tickets, 1));
        assert!(tickets.state().awaited.is_empty());
    }
}
