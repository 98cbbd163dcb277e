//! Carries the term of a member's vote with the calls that it forwards, so that the member can confirm their reads.

use crate::service::Service;
use http::{HeaderMap, HeaderName};
use kunci_replica::ForwarderTerm;
use kunci_types::{NodeId, RaftTerm};

/// `Kunci-Voted-Term`, on a link only.
pub(super) const VOTED_TERM: HeaderName = HeaderName::from_static("kunci-voted-term");

/// Adds this node's term to a call. All requests in the call must have arrived already.
pub(super) fn pass_on(service: &Service, headers: &mut HeaderMap) {
    headers.extend(service.voted_term().map(|term| (VOTED_TERM, term.get().into())));
}

/// The term that came with a call over a link. A node of another cell is no `member`.
pub(super) fn passed_on(headers: &mut HeaderMap, member: Option<NodeId>) -> Option<ForwarderTerm> {
    let term = RaftTerm::new(headers.remove(VOTED_TERM)?.to_str().ok()?.parse().ok()?);
    Some(ForwarderTerm { member: member?, term })
}
