//! Keeps a write out of the log once its node may have concluded that it never gets there, and may have sent it again.
//!
//! Only the leader of a ticket's term can accept the ticket, so what that leader remembers needn't be replicated. If its process ends,
//! so do the connections on which earlier tickets could still arrive.

use crate::state_machine::tickets::{SentTicket, TicketKind};
use kunci_types::RaftTerm;
use std::collections::BTreeMap;

/// The barriers of the term in which this node leads.
#[derive(Default)]
pub(crate) struct TicketCheck {
    term: RaftTerm,
    /// The number of the last barrier, for each issuer that has lost an answer in this term.
    barriers: BTreeMap<u64, u64>,
}

impl TicketCheck {
    /// Whether a ticket may go into an entry of `term`. Tickets must be checked in the order of the log.
    pub(crate) fn accepts(&mut self, sent: SentTicket, term: RaftTerm) -> bool {
        if std::mem::replace(&mut self.term, term) != term {
            self.barriers.clear();
        }
        let SentTicket { ticket, kind, .. } = sent;
        match kind {
            _ if sent.term != term => false,
            TicketKind::Write => self.barriers.get(&ticket.issuer).is_none_or(|last| ticket.number > *last),
            TicketKind::Barrier => {
                let last = self.barriers.entry(ticket.issuer).or_default();
                *last = ticket.number.max(*last);
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_core::command::Ticket;

    const TERM: RaftTerm = RaftTerm::new(4);

    fn sent(issuer: u64, number: u64, kind: TicketKind) -> SentTicket {
        SentTicket { ticket: Ticket { issuer, number }, term: TERM, kind }
    }

    #[test]
    fn a_ticket_is_accepted_only_in_its_own_term() {
        let mut check = TicketCheck::default();
        let accepted =
            [3, 4, 5].map(|term| check.accepts(sent(1, 0, TicketKind::Write), RaftTerm::new(term)));
        assert_eq!(accepted, [false, true, false]);
    }

    #[test]
    fn a_barrier_stops_the_earlier_writes_of_its_issuer() {
        let mut check = TicketCheck::default();
        assert!([10, 5].iter().all(|number| check.accepts(sent(1, *number, TicketKind::Barrier), TERM)));

        let accepted = [(1, 9), (1, 11), (2, 9)]
            .map(|(issuer, number)| check.accepts(sent(issuer, number, TicketKind::Write), TERM));

        assert_eq!(accepted, [false, true, true]);
    }
}
