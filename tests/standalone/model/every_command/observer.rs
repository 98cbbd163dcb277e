//! What must hold from one entry to the next, in whichever cell a name is:
//!
//! - At most one cell serves a name.
//! - No cell serves a key of an unfinished import.
//! - The tokens of a name grow.
//! - A name's holders, waiters, key, znode and runs of a job change only with an event. So a move loses nothing.
//! - Without an event, no lease, key or delay ends earlier than it was shown to, and no holder gets younger. Only a delay may end
//!   earlier by as much as the time of day has stepped ahead.

use super::cluster::ModelCluster;
use super::kinds::CommandKind;
use super::random::NAMES;
use kunci_core::FeatureLevel;
use kunci_core::cell::ClusterId;
use kunci_core::command::{Command, Entry};
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_core::job::EndedRun;
use kunci_core::key::{CHANNEL_SUFFIX, KeyOperation, KeyRange, KeyRequest, KeySelection, Transaction};
use kunci_types::{FencingToken, KeyValue, Owner, ResourceName};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct NameObserver {
    /// Every name that a command or an event has had.
    pub(super) names: BTreeSet<ResourceName>,
    largest_tokens: BTreeMap<ResourceName, FencingToken>,
    /// How each name was last shown, unless it has had an event since.
    shown: BTreeMap<ResourceName, ShownName>,
    has_znode: BTreeMap<ResourceName, bool>,
}

#[derive(Debug)]
struct ShownName {
    /// The cluster that has shown it.
    by: ClusterId,
    contents: NameContents,
    /// For each holder, when it ends on the history's clock, and how long it has held.
    times_ms: Vec<(u64, u64)>,
    closed_until_ms: u64,
    /// How far the time of day has been ahead of the history's clock at most.
    day_ahead_ms: u64,
    /// Whether it is closed because a forced holder may still work.
    awaits_holder: bool,
}

#[derive(Debug, PartialEq)]
struct NameContents {
    holders: Vec<FencingToken>,
    /// Without the waiters of pools, which have no event for each member.
    waiter_count: usize,
    key: Option<(KeyValue, u64)>,
    /// The last success and the last failure of its job. The record of a job with neither may come and go.
    runs: [Option<EndedRun>; 2],
}

impl NameObserver {
    pub(super) fn new() -> Self {
        let names = NAMES.map(ResourceName::from_log).into();
        Self { names, largest_tokens: BTreeMap::new(), shown: BTreeMap::new(), has_znode: BTreeMap::new() }
    }

    /// Keeps only the names that are in use, since each step looks at all names.
    pub(super) fn forget_names(&mut self) {
        let is_used = |name| self.shown.get(name).is_some_and(|shown| !shown.contents.holders.is_empty());
        self.names = self
            .names
            .iter()
            .filter(|name| NAMES.contains(&name.as_str()) || is_used(*name))
            .cloned()
            .collect();
    }

    /// Forgets the runs that were shown, because so much time passes that the records of their jobs are forgotten.
    pub(super) fn forget_runs(&mut self) {
        self.shown.retain(|_, shown| shown.contents.runs == [None, None]);
    }

    /// Forgets what was shown, because a cluster was lost or has a second leader. Tokens must still grow.
    pub(super) fn forget_contents(&mut self) {
        self.shown.clear();
        self.has_znode.clear();
    }

    /// Takes note of the events of an entry.
    pub(super) fn hear(&mut self, entry: &Entry, events: &[Event], cluster: &ModelCluster) {
        let level = cluster.table.feature_level();
        // These bring holders with the tokens that another server has given them.
        let brings_tokens =
            entry.commands.iter().any(|one| matches!(one, Command::Import(_) | Command::Merge(_)));
        // A merge ends delays without an event. At lower levels, a keep with a shorter TTL ends a session's failover grace.
        let has = |is_meant: fn(&Command) -> bool| entry.commands.iter().any(is_meant);
        if has(|one| matches!(one, Command::Merge(_)))
            || (level < FeatureLevel::KEPT_GRACE && has(Command::is_renewal))
        {
            self.shown.clear();
        }
        // A restored delay of several names ends when one of them turns out to have moved, since its lease had ended by then.
        // The start of a job's next period ends the delay of its last success.
        if has(|one| {
            matches!(
                CommandKind::of(one),
                CommandKind::Discard | CommandKind::Receive | CommandKind::StartJob
            )
        }) {
            self.shown
                .values_mut()
                .filter(|shown| shown.by == cluster.id)
                .for_each(|shown| shown.closed_until_ms = 0);
        }
        // The release of a forced holder ends the wait for it, and has no event while its lock-delay is left.
        if has(|one| matches!(one, Command::Release(_))) {
            self.shown
                .values_mut()
                .filter(|shown| shown.awaits_holder)
                .for_each(|shown| shown.closed_until_ms = 0);
        }
        for event in events {
            let changed = match &event.kind {
                EventKind::Resource { resource, change, .. } => {
                    if let (ResourceChange::Granted { token, .. }, false) = (change, brings_tokens) {
                        self.check_token(resource, *token);
                    }
                    resource.clone()
                }
                EventKind::Znode { name, .. } => name.clone(),
                EventKind::Opened { scope, id: None } => ResourceName::from_log(scope.as_str()),
                // A shorter failover grace takes back time that no holder was promised.
                EventKind::PolicyChanged => {
                    self.shown.clear();
                    continue;
                }
                _ => continue,
            };
            // An ephemeral znode is shown as the holder of the names above it.
            let is_above = |name: &ResourceName| changed.as_str().starts_with(name.as_str());
            self.shown.retain(|name, _| !is_above(name));
            self.has_znode.remove(&changed);
            if !changed.as_str().is_empty() && !changed.as_str().ends_with(CHANNEL_SUFFIX) {
                self.names.insert(changed);
            }
        }
    }

    /// Each cell has its own Redis channels.
    fn check_token(&mut self, name: &ResourceName, token: FencingToken) {
        if !name.as_str().ends_with(CHANNEL_SUFFIX) {
            let before = self.largest_tokens.insert(name.clone(), token);
            assert!(before < Some(token), "{name} has got the token {token} after {before:?}");
        }
    }

    /// Looks at all names right after an entry of the cluster at `at`.
    pub(super) fn look(&mut self, clusters: &[ModelCluster], at: usize, now_ms: u64) {
        let (cluster, view) = (&clusters[at], clusters[at].table.view());
        for name in &self.names {
            let servers: Vec<_> =
                clusters.iter().filter(|one| one.serves(name)).map(|one| &one.name).collect();
            assert!(servers.len() <= 1, "{name} is served by {servers:?}");
            if let Some(shown) = self.shown.get_mut(name) {
                let step_ms = day_ahead_ms(cluster, now_ms).saturating_sub(shown.day_ahead_ms);
                shown.day_ahead_ms += step_ms;
                shown.closed_until_ms = shown.closed_until_ms.saturating_sub(step_ms);
            }
            if cluster.table.is_behind() {
                continue;
            }
            if cluster.serves(name) {
                let is_imported = |one: &ModelCluster| {
                    !one.is_candidate && one.table.awaited_import(&read_of(name)).is_some()
                };
                let is_hidden =
                    is_imported(cluster) || view.key(name).is_none() || !clusters.iter().any(is_imported);
                assert!(is_hidden, "{name} of an unfinished import is served by another cell");
                let now = ShownName::of(cluster, name, now_ms);
                if let Some(before) = self.shown.get(name) {
                    now.check_after(before, name, now_ms, view.feature_level() >= FeatureLevel::RECOVERY);
                }
                self.shown.insert(name.clone(), now);
            }
            // A cell shows znodes only while it serves their whole namespace.
            let namespace = KeySelection::OfEtcd(format!("{}/", name.namespace_str()).into());
            if view.check_cell_of_selection(&namespace).is_ok() {
                let has_znode = view.child_listing(name).is_some();
                let before = self.has_znode.insert(name.clone(), has_znode);
                assert!(
                    before.is_none_or(|before| before == has_znode),
                    "the znode {name} has changed without an event"
                );
            }
        }
    }
}

impl ShownName {
    fn of(cluster: &ModelCluster, name: &ResourceName, now_ms: u64) -> Self {
        let view = cluster.table.view();
        let (holders, status) = (view.holders(name, usize::MAX), view.status(name));
        let contents = NameContents {
            holders: holders.iter().map(|holder| holder.token).collect(),
            waiter_count: view.queue(name).iter().filter(|waiter| waiter.pool.is_none()).count(),
            key: view.key(name).map(|key| (key.value, key.version)),
            runs: view.job(name, 0).map(|job| [job.last_success, job.last_failure]).unwrap_or_default(),
        };
        let times_ms = holders.iter().map(|holder| (now_ms + holder.remaining_ms, holder.held_ms)).collect();
        Self {
            by: cluster.id,
            contents,
            times_ms,
            closed_until_ms: now_ms + status.lock_delay_ms.unwrap_or(0),
            day_ahead_ms: day_ahead_ms(cluster, now_ms),
            awaits_holder: !status.forced.is_empty(),
        }
    }

    fn check_after(&self, before: &Self, name: &ResourceName, now_ms: u64, keeps_ages: bool) {
        assert_eq!(self.contents, before.contents, "{name} has changed without an event");
        assert!(
            self.closed_until_ms >= before.closed_until_ms,
            "{name} opens early: {before:?}, {self:?} at {now_ms}"
        );
        for ((end, age), (end_before, age_before)) in self.times_ms.iter().zip(&before.times_ms) {
            assert!(end >= end_before, "a holder of {name} ends early: {before:?}, {self:?}");
            assert!(
                age >= age_before || !keeps_ages,
                "a holder of {name} has got younger: {before:?}, {self:?}"
            );
        }
    }
}

fn day_ahead_ms(cluster: &ModelCluster, now_ms: u64) -> u64 {
    cluster.table.view().time_of_day_ms().map_or(0, |ms| ms - now_ms)
}

fn read_of(name: &ResourceName) -> KeyRequest {
    let then = vec![KeyOperation::Range(KeyRange::of(KeySelection::One(name.clone())))];
    KeyRequest::Transact(Transaction {
        owner: Owner::from_log("o"),
        compares: Vec::new(),
        then,
        otherwise: Vec::new(),
    })
}
