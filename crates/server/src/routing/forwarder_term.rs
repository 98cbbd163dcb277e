//! Carries the term of a member's vote with the calls that it forwards, so that the member can confirm their reads, and
//! the tickets of their writes to keys.

use crate::service::Service;
use http::{HeaderMap, HeaderName, HeaderValue};
use kunci_core::command::Ticket;
use kunci_replica::{ForwarderTerm, SentTicket, TicketKind};
use kunci_types::{NodeId, RaftTerm};

/// `Kunci-Voted-Term`, on a link only.
pub(super) const VOTED_TERM: HeaderName = HeaderName::from_static("kunci-voted-term");
/// `Kunci-Ticket`, on a link only: the tag, issuer, number and term of a ticket.
const TICKET: HeaderName = HeaderName::from_static("kunci-ticket");
/// The tags of the kinds of tickets. No encoded request about keys begins with one.
const WRITE_TAG: u8 = 0xFF;
const BARRIER_TAG: u8 = 0xFE;

/// Adds this node's term to a call. All requests in the call must have arrived already.
pub(super) fn pass_on(service: &Service, headers: &mut HeaderMap) {
    headers.extend(service.voted_term().map(|term| (VOTED_TERM, term.get().into())));
}

/// The term that came with a call over a link. A node of another cell is no `member`.
pub(super) fn passed_on(headers: &mut HeaderMap, member: Option<NodeId>) -> Option<ForwarderTerm> {
    let term = headers.remove(VOTED_TERM).and_then(|term| term.to_str().ok()?.parse().ok());
    let ticket = headers.remove(TICKET).and_then(|text| {
        let mut words = text.to_str().ok()?.split(' ');
        ticket_of(words.next()?.parse().ok()?, || words.next()?.parse().ok())
    });
    Some(ForwarderTerm { voted: Some(member?).zip(term), ticket })
}

/// The same forwarder with this ticket.
pub(super) fn with_ticket(
    forwarder: Option<ForwarderTerm>,
    ticket: Option<SentTicket>,
) -> Option<ForwarderTerm> {
    Some(ForwarderTerm { voted: forwarder.and_then(|forwarder| forwarder.voted), ticket })
}

/// Adds the ticket of a request to a call that has no other request.
pub(super) fn pass_on_ticket(forwarder: Option<ForwarderTerm>, headers: &mut HeaderMap) {
    headers.remove(TICKET);
    if let Some((tag, [issuer, number, term])) = parts_of(forwarder)
        && let Ok(text) = HeaderValue::try_from(format!("{tag} {issuer} {number} {term}"))
    {
        headers.insert(TICKET, text);
    }
}

/// An encoded request behind its ticket, for a batch.
pub(super) fn behind_ticket(forwarder: Option<ForwarderTerm>, request: &[u8]) -> Vec<u8> {
    let Some((tag, numbers)) = parts_of(forwarder) else { return request.to_vec() };
    [&[tag], numbers.map(u64::to_be_bytes).as_flattened(), request].concat()
}

/// The ticket and the request that [`behind_ticket`] was given.
pub(super) fn split_ticket(bytes: &[u8]) -> (Option<SentTicket>, &[u8]) {
    let Some((tag, mut rest)) = bytes.split_first() else { return (None, bytes) };
    let ticket = ticket_of(*tag, || Some(u64::from_be_bytes(rest.split_off(..8)?.try_into().ok()?)));
    (ticket, if ticket.is_some() { rest } else { bytes })
}

fn parts_of(forwarder: Option<ForwarderTerm>) -> Option<(u8, [u64; 3])> {
    let SentTicket { ticket, term, kind } = forwarder?.ticket?;
    let tag = match kind {
        TicketKind::Write => WRITE_TAG,
        TicketKind::Barrier => BARRIER_TAG,
    };
    Some((tag, [ticket.issuer, ticket.number, term.get()]))
}

fn ticket_of(tag: u8, mut next: impl FnMut() -> Option<u64>) -> Option<SentTicket> {
    let kind = match tag {
        WRITE_TAG => TicketKind::Write,
        BARRIER_TAG => TicketKind::Barrier,
        _ => return None,
    };
    Some(SentTicket {
        ticket: Ticket { issuer: next()?, number: next()? },
        term: RaftTerm::new(next()?),
        kind,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_core::key::KeyRequest;

    #[test]
    fn a_ticket_reaches_the_leader_alone_and_in_a_batch() {
        let request = KeyRequest::ListSessions.encode();
        for kind in [TicketKind::Write, TicketKind::Barrier] {
            let ticket = Some(SentTicket {
                ticket: Ticket { issuer: u64::MAX, number: 2 },
                term: RaftTerm::new(3),
                kind,
            });
            let (forwarder, mut headers) = (with_ticket(None, ticket), HeaderMap::new());

            pass_on_ticket(forwarder, &mut headers);

            assert_eq!(passed_on(&mut headers, Some(NodeId::new(1))), forwarder);
            assert_eq!(split_ticket(&behind_ticket(forwarder, &request)), (ticket, &request[..]));
        }
    }

    #[test]
    fn a_request_without_a_ticket_has_the_bytes_that_earlier_releases_read() {
        let request = KeyRequest::ListSessions.encode();
        assert_eq!(behind_ticket(None, &request), request);
        assert_eq!(split_ticket(&request), (None, &request[..]));
    }
}
