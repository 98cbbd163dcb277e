//! Combines responses from several nodes and times into one view of the cluster. It does no I/O and reads no clock.

mod alarms;
mod node;
mod totals;

pub(super) use node::{Node, NodeRow, Reach};
pub(super) use totals::{Operation, Totals};

use super::responses::{Cluster, Detail, Event, Lock, Member};
use crate::cluster::scrape::Scrape;
use kunci_api::wire::ClosureBody;
use kunci_process::Moment;
use kunci_types::NodeRole;
use std::collections::VecDeque;
use std::time::Duration;

/// Data that is older than this, and older than three intervals, is marked as old.
const FRESH_MIN: Duration = Duration::from_secs(3);
/// How many events are kept: more than a screen shows.
const EVENTS_MAX: usize = 500;
/// A lease that ends within this time is listed as expiring.
const SOON_MS: u64 = 10_000;

/// An update from the tasks that ask nodes.
#[derive(Debug)]
pub(super) enum TopUpdate {
    /// A node answered, or why it didn't.
    Node { url: String, response: Result<(Cluster, Scrape), String> },
    /// The locks with this prefix, and whether there are more.
    Locks { prefix: String, response: Result<(Vec<Lock>, bool), String> },
    /// The longest queues.
    Hot(Result<Vec<Lock>, String>),
    /// The leases that end next.
    Expiring(Result<Vec<Lock>, String>),
    /// The closures in force.
    Closures(Result<Vec<ClosureBody>, String>),
    /// One lock.
    Detail { resource: String, response: Result<Box<Detail>, String> },
    /// Something happened to a lock.
    Event(Event),
    /// The cluster was formed anew: earlier events don't belong to its history.
    OtherHistory,
    /// The stream of events began, or why it ended.
    Stream(Result<(), String>),
}

/// A value that was read, and the last error since.
#[derive(Clone, Debug, Default)]
pub(super) struct Read<T> {
    /// What was read last.
    pub(super) value: T,
    /// When it was asked for.
    pub(super) asked_at: Option<Moment>,
    /// Why the last attempt to read it failed.
    pub(super) trouble: Option<String>,
}

impl<T> Read<T> {
    fn take(&mut self, asked_at: Moment, response: Result<T, String>) {
        match response {
            Ok(value) => *self = Self { value, asked_at: Some(asked_at), trouble: None },
            Err(why) => self.trouble = Some(why),
        }
    }

    /// How old it is.
    pub(super) fn age(&self, now: Moment) -> Option<Duration> {
        self.asked_at.map(|asked_at| now.since(asked_at))
    }

    /// Whether it has to be marked as old.
    fn is_old(&self, now: Moment, fresh: Duration) -> bool {
        self.age(now).is_none_or(|age| age > fresh)
    }
}

/// A change of leader that was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaderChange {
    /// When.
    pub(super) at: Moment,
    /// The leader before.
    pub(super) from: u64,
    /// The leader since.
    pub(super) to: u64,
}

/// The state of the cluster as the screen shows it.
#[derive(Debug, Default)]
pub(super) struct Model {
    nodes: Vec<Node>,
    are_all_named: bool,
    fresh: Duration,
    /// The prefix of the shown locks.
    pub(super) prefix: String,
    /// The locks with this prefix.
    pub(super) locks: Read<Vec<Lock>>,
    /// Whether there are more locks than were read.
    pub(super) has_more: bool,
    /// The longest queues.
    pub(super) hot: Read<Vec<Lock>>,
    /// The leases that end next, of all locks.
    pub(super) next: Read<Vec<Lock>>,
    /// The closures (maintenance blocks) in force, as the node sent them.
    pub(super) closures: Read<Vec<ClosureBody>>,
    /// The open lock: its name and its details.
    pub(super) detail: Option<(String, Read<Detail>)>,
    /// Events, newest first.
    pub(super) events: VecDeque<Event>,
    /// Why no events come.
    pub(super) no_events: Option<String>,
    /// The last change of leader that was seen.
    pub(super) change: Option<LeaderChange>,
    leader_before: Option<u64>,
}

impl Model {
    /// Begins with the URLs that the user named. With one URL the other members are discovered; with several, only these are
    /// asked.
    pub(super) fn new(urls: &[String], prefix: &str, every: Duration) -> Self {
        let nodes = urls.iter().map(|url| Node::new(url.clone())).collect();
        let fresh = FRESH_MIN.max(every * 3);
        Self { nodes, are_all_named: urls.len() > 1, fresh, prefix: prefix.to_owned(), ..Self::default() }
    }

    /// Applies an update whose request was sent at `asked_at`.
    pub(super) fn take(&mut self, asked_at: Moment, now: Moment, news: TopUpdate) {
        match news {
            TopUpdate::Node { url, response } => self.take_node(&url, asked_at, now, response),
            // This answers an earlier search.
            TopUpdate::Locks { prefix, .. } if prefix != self.prefix => {}
            TopUpdate::Locks { response, .. } => {
                let response = response.map(|(locks, has_more)| {
                    self.has_more = has_more;
                    locks
                });
                self.locks.take(asked_at, response);
            }
            TopUpdate::Hot(response) => self.hot.take(asked_at, response),
            TopUpdate::Expiring(response) => self.next.take(asked_at, response),
            TopUpdate::Closures(response) => self.closures.take(asked_at, response),
            TopUpdate::Detail { resource, response } => {
                if let Some((wanted, detail)) = &mut self.detail
                    && *wanted == resource
                {
                    detail.take(asked_at, response.map(|response| *response));
                }
            }
            TopUpdate::Event(event) => {
                // A stream that was opened again may repeat events. Those of several cells come in no order of revisions.
                if self.events.iter().all(|shown| shown.revision != event.revision) {
                    self.events.push_front(event);
                    self.events.truncate(EVENTS_MAX);
                }
            }
            // The revisions of the new cluster begin again, so its events could be taken for repeated ones.
            TopUpdate::OtherHistory => self.events.clear(),
            TopUpdate::Stream(response) => self.no_events = response.err(),
        }
    }

    /// Opens the details of a lock, or closes them.
    pub(super) fn open(&mut self, resource: Option<String>) {
        self.detail = resource.map(|resource| (resource, Read::default()));
    }

    /// Changes the prefix of the shown locks.
    pub(super) fn search(&mut self, prefix: &str) {
        self.prefix = prefix.to_owned();
        self.locks = Read::default();
        self.has_more = false;
        self.events.clear();
    }

    fn take_node(&mut self, url: &str, at: Moment, now: Moment, response: Result<(Cluster, Scrape), String>) {
        let response = response.and_then(|said| self.check_same_cluster(url, &said.0, now).map(|()| said));
        let Some(node) = self.nodes.iter_mut().find(|node| node.url == url) else { return };
        node.take(at, now, response);
        self.meet_members(now);
        self.drop_doubles();
        self.see_change(now);
    }

    /// Refuses the answer of a node of another cluster than is shown, such as an old node that has come back after a restore. A node
    /// that the user named is never refused in favour of one that was discovered.
    fn check_same_cluster(&self, url: &str, said: &Cluster, now: Moment) -> Result<(), String> {
        let Some(id) = &said.id else { return Ok(()) };
        let is_named = self.nodes.iter().any(|node| node.url == url && node.is_named);
        let mut others =
            self.answering(now).filter(|(node, _)| node.url != url && (node.is_named || !is_named));
        match others.find_map(|(_, cluster)| cluster.id.as_ref().filter(|shown| *shown != id)) {
            Some(shown) => Err(format!("a node of another cluster answers there: {id}, expected {shown}")),
            None => Ok(()),
        }
    }

    /// Adds members that the user didn't name, at the addresses that the other nodes report, and drops former members.
    fn meet_members(&mut self, now: Moment) {
        let Some(view) = self.view(now).cloned() else { return };
        for node in self.nodes.iter_mut().filter(|node| node.response.is_none()) {
            let is_it = |member: &&Member| node.address() == member.address;
            node.expected_id = view.members.iter().find(is_it).map(|member| member.id).or(node.expected_id);
        }
        if self.are_all_named {
            return;
        }
        let is_gone = |node: &Node| {
            let id = node.response.as_ref().and_then(|(_, cluster)| cluster.node_id).or(node.expected_id);
            !node.is_named && !view.members.iter().any(|member| Some(member.id) == id)
        };
        let scheme = self
            .nodes
            .iter()
            .find_map(|node| node.url.split_once("://"))
            .map_or("http", |(scheme, _)| scheme);
        let scheme = scheme.to_owned();
        self.nodes.retain(|node| !is_gone(node));
        for member in view.members.iter().filter(|member| member.id > 0 && !member.address.is_empty()) {
            if !self.nodes.iter().any(|node| node.id() == Some(member.id)) {
                self.nodes.push(Node::expected(member, &scheme));
            }
        }
        self.nodes.sort_by_key(|node| node.id().unwrap_or(u64::MAX));
    }

    /// Drops duplicates: a node may be known by the user's address and by its own until it has reported its id.
    fn drop_doubles(&mut self) {
        let named: Vec<u64> = self.nodes.iter().filter(|node| node.is_named).filter_map(Node::id).collect();
        self.nodes.retain(|node| node.is_named || node.id().is_none_or(|id| !named.contains(&id)));
    }

    fn see_change(&mut self, now: Moment) {
        let Some(leader) = self.leader(now) else { return };
        if let Some(from) = self.leader_before.replace(leader)
            && from != leader
        {
            self.change = Some(LeaderChange { at: now, from, to: leader });
        }
    }

    /// The URLs of all nodes.
    pub(super) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.url.clone()).collect()
    }

    /// The nodes to ask about locks, best first: the leader, then the others that answer.
    pub(super) fn ways(&self, now: Moment) -> Vec<String> {
        let leader = self.leader(now);
        let mut nodes: Vec<&Node> = self.nodes.iter().collect();
        nodes.sort_by_key(|node| (node.trouble.is_some(), node.id() != leader || leader.is_none()));
        nodes.iter().map(|node| node.url.clone()).collect()
    }

    /// The nodes that don't answer.
    pub(super) fn dead(&self) -> Vec<String> {
        let dead = self.nodes.iter().filter(|node| node.trouble.is_some());
        dead.map(|node| node.url.clone()).collect()
    }

    /// The nodes that answer now.
    fn answering(&self, now: Moment) -> impl Iterator<Item = (&Node, &Cluster)> {
        let answers =
            move |node: &&Node| node.trouble.is_none() && node.age(now).is_some_and(|age| age <= self.fresh);
        self.nodes.iter().filter(answers).filter_map(|node| Some((node, &node.response.as_ref()?.1)))
    }

    /// The leader, according to the node with the latest term.
    pub(super) fn leader(&self, now: Moment) -> Option<u64> {
        let said = self.answering(now).filter_map(|(node, cluster)| {
            let leader = cluster.leader?;
            Some((node.term(), cluster.node_id == Some(leader), leader))
        });
        said.max().map(|(_, _, leader)| leader)
    }

    /// The cluster as the leader reports it, or else the node that answers and knows the most, or else the node that answered last.
    pub(super) fn view(&self, now: Moment) -> Option<&Cluster> {
        let leader = self.leader(now);
        let response = |node: &&Node| {
            let (at, cluster) = node.response.as_ref()?;
            let is_leader = leader.is_some() && cluster.node_id == leader && node.trouble.is_none();
            Some((is_leader, node.trouble.is_none(), cluster.leader.is_some(), cluster.id.is_some(), *at))
        };
        let best = self.nodes.iter().filter(|node| response(node).is_some()).max_by_key(response)?;
        best.response.as_ref().map(|(_, cluster)| cluster)
    }

    /// The answer whose verdict counts: the leader's, or else that of a node which knows the most. No old answer counts.
    pub(super) fn judging(&self, now: Moment) -> Option<&Cluster> {
        let leader = self.leader(now);
        self.answering(now).map(|(_, cluster)| cluster).max_by_key(|cluster| {
            let leads = leader.is_some() && cluster.node_id == leader;
            (cluster.leader == leader, cluster.id.is_some(), leads)
        })
    }

    /// One row for each member and each node that the user named.
    pub(super) fn rows(&self, now: Moment) -> Vec<NodeRow> {
        let view = self.view(now);
        let leader = self.leader(now);
        let members = view.map(|view| view.members.as_slice()).unwrap_or_default();
        let applied = |node: &Node| node.member().map(|member| member.applied_index);
        let known = self.nodes.iter().filter_map(applied);
        let newest = members.iter().map(|member| member.applied_index).chain(known).max().unwrap_or(0);
        let mut rows: Vec<NodeRow> = self
            .nodes
            .iter()
            .map(|node| {
                let member = members.iter().find(|member| Some(member.id) == node.id());
                NodeRow::of(node, member, newest, self.fresh, now)
            })
            .collect();
        for member in members {
            if !rows.iter().any(|row| row.id == Some(member.id)) {
                rows.push(NodeRow::not_asked(member, newest));
            }
        }
        for row in &mut rows {
            // The node may still call itself leader in a response that is older than those of the other nodes.
            if row.role == NodeRole::Leader.as_str() && leader.is_some() && row.id != leader {
                row.role = NodeRole::Follower.as_str().to_owned();
            }
        }
        rows.sort_by_key(|row| row.id.unwrap_or(u64::MAX));
        rows
    }

    /// The cluster's figures, from the nodes that answer.
    pub(super) fn totals(&self, now: Moment) -> Totals {
        let numbers: Vec<_> = self.answering(now).map(|(node, _)| &node.numbers).collect();
        Totals::of(&numbers)
    }

    /// The leases that end soon, with their remaining ms, the first to end first: only those whose renewal is overdue.
    pub(super) fn expiring(&self, now: Moment) -> Vec<(&Lock, u64)> {
        let left = |lock| Some((lock, self.left_ms(&self.next, lock, now)?));
        let is_soon = |(lock, left): &(&Lock, u64)| {
            // A holder renews after a third of the TTL, so a lease with less than half of it left is overdue.
            *left <= SOON_MS && lock.ttl_ms.is_none_or(|ttl| left.saturating_mul(2) <= ttl)
        };
        let mut soon: Vec<_> = self.next.value.iter().filter_map(left).filter(is_soon).collect();
        soon.sort_by_key(|(_, left)| *left);
        soon
    }

    /// The remaining time of a lease, counted down since the answer.
    pub(super) fn left_ms<T>(&self, read: &Read<T>, lock: &Lock, now: Moment) -> Option<u64> {
        let age = u64::try_from(read.age(now)?.as_millis()).unwrap_or(u64::MAX);
        Some(lock.remaining_ms?.saturating_sub(age))
    }

    /// The alarms, most serious first.
    pub(super) fn alarms(&self, now: Moment) -> Vec<String> {
        alarms::of(self, now)
    }

    /// The age of the oldest data on the screen that is read at regular intervals.
    pub(super) fn age(&self, now: Moment) -> Option<Duration> {
        let nodes = self.answering(now).filter_map(|(node, _)| node.age(now)).min();
        nodes.into_iter().chain(self.locks.age(now)).max()
    }
}

#[cfg(test)]
pub(super) mod tests;
