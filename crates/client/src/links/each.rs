//! Asks every server at once, for a read that each node answers from its own knowledge.

use super::Links;
use super::link_request::LinkOutcome;
use super::terms::SentInTerm;
use crate::protocol::request::Request;
use crate::protocol::response::{Answered, Decision};
use futures::stream::{FuturesUnordered, Stream, StreamExt as _};
use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::sync::Arc;

/// The server that has sent an answer.
pub(crate) struct AnsweringServer {
    address: Arc<str>,
    sent: SentInTerm,
}

impl Links {
    /// The number of different addresses that a request may try.
    pub(crate) fn address_count(&self) -> usize {
        let links = self.0.all();
        let usable = links.iter().filter(|link| link.takes_requests());
        usable.map(|link| &link.address).collect::<BTreeSet<_>>().len()
    }

    /// Sends an HTTP call once to each server, and yields the answers as they come. A server that doesn't answer is left out.
    pub(crate) fn ask_each<'a>(
        &self,
        request: &'a Request,
    ) -> impl Stream<Item = (AnsweringServer, Decision)> + use<'a> {
        let (links, term) = (self.0.all().clone(), self.0.cluster_view.terms.borrow().largest());
        let calls = links.into_iter().map(|link| async move {
            let outcome = link.call(request, None, None, pending()).await;
            let LinkOutcome::Answered(Answered::Decided(decision)) = outcome else { return None };
            let sent = SentInTerm { link: link.id, term };
            Some((AnsweringServer { address: link.address.clone(), sent }, decision))
        });
        calls.collect::<FuturesUnordered<_>>().filter_map(ready)
    }

    /// Lets the next requests go to this server first.
    pub(crate) fn prefer(&self, server: &AnsweringServer) {
        self.0.cluster_view.set_leader(&server.address, server.sent);
    }
}
