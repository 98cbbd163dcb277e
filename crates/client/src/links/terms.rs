//! Keeps the leader that each connection has announced, and tells which connections are behind.
//!
//! An announcement counts only while its connection lasts. So a restored cluster, whose terms are smaller, is followed once
//! the old nodes are gone.

use super::choice::LinkId;
use kunci_api::wire::native::AnnouncedLeader;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// The announcements of one cluster.
#[derive(Debug, Default)]
pub(super) struct Terms {
    announced: BTreeMap<LinkId, AnnouncedLeader>,
    /// How often a newer leader was announced, or the newest has said that it serves.
    news: u64,
}

impl Terms {
    /// The leader with the largest term.
    pub(super) fn newest(&self) -> Option<&AnnouncedLeader> {
        self.announced.values().max_by_key(|leader| leader.term)
    }

    pub(super) fn largest(&self) -> Option<u64> {
        self.newest().map(|leader| leader.term)
    }

    /// Notes an announcement. Returns whether it changes where requests should go.
    pub(super) fn record(&mut self, link: LinkId, leader: AnnouncedLeader) -> bool {
        let (term, largest) = (Some(leader.term), self.largest());
        let begins_to_serve = leader.is_here && self.announced.get(&link) != Some(&leader);
        let is_news = term > largest || (term == largest && begins_to_serve);
        self.announced.insert(link, leader);
        self.news += u64::from(is_news);
        is_news
    }

    pub(super) fn forget(&mut self, link: LinkId) {
        self.announced.remove(&link);
    }

    /// Whether another connection has announced a larger term than this one. A node that announces nothing is never behind.
    pub(super) fn is_behind(&self, link: LinkId) -> bool {
        self.announced.get(&link).is_some_and(|leader| Some(leader.term) < self.largest())
    }

    /// Whether the connection has announced the largest term, or goes to that term's leader. `address` may be a URL.
    pub(super) fn is_current(&self, link: LinkId, address: &str) -> bool {
        self.newest().is_some_and(|newest| {
            address.rsplit('/').next() == Some(&newest.address)
                || self.announced.get(&link).is_some_and(|leader| leader.term == newest.term)
        })
    }
}

/// The connection that a request was sent on, and the largest term at that time.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentInTerm {
    pub(super) link: LinkId,
    pub(super) term: Option<u64>,
}

impl SentInTerm {
    /// Whether an announcement knows the leader better than the answer to this request does.
    pub(super) fn is_outdated(self, terms: &Terms) -> bool {
        terms.largest() > self.term || terms.is_behind(self.link)
    }

    /// Waits until a newer leader is announced, of which the node at `address` has said nothing.
    pub(super) async fn overtaken(self, address: &str, terms: &watch::Sender<Terms>) {
        // The first term that a client hears of shows no change: this connection's own announcement may be on its way.
        let mut first = self.term;
        let is_overtaken = |terms: &Terms| {
            let largest = terms.largest();
            first = first.or(largest);
            largest > self.term
                && (largest > first || terms.is_behind(self.link))
                && !terms.is_current(self.link, address)
        };
        drop(terms.subscribe().wait_for(is_overtaken).await);
    }
}

/// Notices each new leader from the time of its creation on.
#[derive(Debug)]
pub(crate) struct LeaderNews {
    terms: watch::Receiver<Terms>,
    seen: u64,
}

impl LeaderNews {
    pub(super) fn subscribe(terms: &watch::Sender<Terms>) -> Self {
        let seen = terms.borrow().news;
        Self { terms: terms.subscribe(), seen }
    }

    /// Waits until a newer leader is announced, or says that it serves. Cancel-safe.
    pub(crate) async fn next(&mut self) {
        let news = self.terms.wait_for(|terms| terms.news > self.seen).await.map(|terms| terms.news);
        match news {
            Ok(news) => self.seen = news,
            Err(_) => std::future::pending().await,
        }
    }

    /// Pauses between two tries, but only until there is news.
    pub(crate) async fn pause(mut self, at_most: Duration) {
        let _ = kunci_process::timeout(at_most, self.next()).await;
    }
}
