//! Finds stand-ins for the given addresses, so that lists and watches work wherever locks do.
//!
//! A stand-in is a discovered member, or a node of another cell, to which a native connection is up.

use crate::context::ClientContext;
use crate::error::Error;
use crate::links::Links;
use crate::network::http::HttpServer;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::retry::configured::{Repeats, RepeatsEnd};
use crate::retry::route::OneCell;
use kunci_process::Moment;

impl ClientContext {
    pub(crate) fn stand_ins(&self) -> Vec<HttpServer> {
        let Some(given) = self.servers.first() else { return Vec::new() };
        let connected = self.cells.connected_addresses();
        let others = connected.iter().filter(|address| !self.is_given(address));
        others.map(|address| given.at_address(address)).collect()
    }

    /// Whether native connections are up, and none of them to a given address.
    pub(super) fn has_only_stand_ins(&self) -> bool {
        let connected = self.cells.connected_addresses();
        !connected.is_empty() && !connected.iter().any(|address| self.is_given(address))
    }

    fn is_given(&self, address: &str) -> bool {
        self.servers.iter().any(|server| server.url().rsplit('/').next() == Some(address))
    }

    /// Repeats a call at the stand-ins and the given addresses, until one of them decides it.
    pub(super) async fn send_to_stand_ins(&self, request: &Request) -> Result<(Decision, Moment), Error> {
        let links = Links::http([self.stand_ins(), self.servers.clone()].concat(), self.clock.clone());
        let mut repeats = Repeats::new(&self.retry, OneCell(&links));
        loop {
            let end = repeats.ask(&links, request).await;
            match if request.is_read() { end.map_err(Error::not_applied) } else { end }? {
                RepeatsEnd::Decided(decision, sent_at) => return Ok((decision, sent_at)),
                RepeatsEnd::Rerouted => repeats.pause().await,
            }
        }
    }
}
