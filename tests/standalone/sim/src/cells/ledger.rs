//! Follows the owners, leases, requests, keys and znodes of all cells, and checks each entry when the first node has applied it.
//!
//! That instant is before any client or other cell can know of the entry, so simulated time orders the entries of all logs.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

mod ages;
mod closed;
mod contents;
mod keys;
mod timeline;

use super::units::{PROBES, Quarter, quarter_of, quarters_of};
use crate::invariants::asked_mode;
use crate::plan::CellRecovery;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use crate::workload::{JOBS, SeenKey, now_us};
use kunci_core::access::AccessState;
use kunci_core::cell::{CellNumber, CellStanding, CellStep};
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_core::{LockTable, RequestKey};
use kunci_oracle::AskedMode;
use kunci_types::{ClusterPolicy, LogIndex};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use timeline::Timeline;
use tokio::sync::broadcast;

/// The longest TTL of the load.
pub(super) const TTL_MS_MAX: u64 = 12_000;

/// How long after its time stamp an entry may be applied.
const APPLIED_WITHIN_MS: u64 = 1_000;

/// The place of a cluster that has gained or lost names, and their namespace.
pub(crate) type OwnerChange = (usize, &'static str);

/// The history of a federation. It knows clusters by their place in the run.
#[derive(Default)]
pub(crate) struct CellLedger {
    pub(super) clusters: BTreeMap<usize, ClusterRecord>,
    pub(super) owners: BTreeMap<Quarter, Vec<CellTenure>>,
    /// The leases of each resource, by token.
    pub(super) leases: BTreeMap<String, BTreeMap<u64, (AskedMode, CellTenure)>>,
    /// The cluster and the request of each token.
    tokens: BTreeMap<u64, (usize, RequestKey)>,
    /// The tokens of the leases that have moved, with each cluster that took them over.
    moved: BTreeSet<(u64, usize)>,
    /// The leases that didn't arrive, because a cell was lost during their move.
    ended_by_loss: BTreeSet<u64>,
    /// When each expired lease ended, in µs.
    pub(super) expired_us: BTreeMap<u64, u64>,
    /// The quarter of each request that waits.
    waiting: BTreeMap<RequestKey, Quarter>,
    ended: BTreeMap<RequestKey, EndedRequest>,
    /// The Redis and etcd keys.
    pub(super) keys: Timeline<SeenKey>,
    /// The `czxid` and `mzxid` of each znode, by path.
    pub(super) znodes: Timeline<(u64, u64)>,
    /// The cluster that last wrote a key or znode of each namespace.
    writers: BTreeMap<&'static str, usize>,
    /// The age of each lease and key at its last seal, in ms, by token.
    sealed_ages_ms: BTreeMap<u64, u64>,
    /// The times in which a quarter had to be closed, because its owner lacked its history.
    closed: BTreeMap<Quarter, Vec<CellTenure>>,
    /// When each quarter last lost its history, or came back without it, in µs.
    history_lost_us: BTreeMap<Quarter, u64>,
    /// When the operator accepted that the counter may begin again, in µs.
    pub(crate) counter_resets_us: Vec<u64>,
    changes: Option<broadcast::Sender<OwnerChange>>,
}

struct EndedRequest {
    quarter: Quarter,
    place: usize,
    /// By that cluster's time.
    at_ms: u64,
    at_us: u64,
}

/// The newest state of a cluster.
#[derive(Default)]
pub(super) struct ClusterRecord {
    applied: LogIndex,
    now_ms: u64,
    /// The quarters that it is moving away.
    draining: BTreeSet<Quarter>,
    policy: ClusterPolicy,
    /// Since when it has had each revision of the policy, in µs.
    pub(super) policies_us: BTreeMap<u64, u64>,
    pub(super) lost_us: Option<u64>,
    pub(super) removed_us: Option<u64>,
    awaits_confirmation: bool,
    /// In a cluster that replaces a lost one: when the other cells had confirmed it, in µs.
    confirmed_us: u64,
    /// In a restored cell: until when a lease can last that the lost cell granted just before the confirmation, in µs.
    closed_until_us: u64,
    /// Whether the operator has seen that the closure of its restore has no end. A backup of an empty replacement has that closure.
    has_endless_closure: bool,
    /// The quarters that the operator has opened since their last closure. In a restored cell that can precede the last
    /// confirmation, with which it gains them.
    opened: BTreeSet<Quarter>,
    /// When the operator had received its backup, in µs.
    backup_us: Option<u64>,
    /// The place of the lost cluster that it replaces, and how it does so.
    replaces: Option<(usize, CellRecovery)>,
    /// In a restored cell: what it has brought back from its backup.
    pub(super) restored_access: Option<RestoredAccess>,
}

/// The access rules with which a restored cell has begun.
pub(super) struct RestoredAccess {
    pub(super) at_us: u64,
    pub(super) is_root: bool,
    pub(super) rules: AccessState,
}

/// The time in which a cluster had a quarter or a lease, in µs of simulated time.
#[derive(Clone, Copy, Debug)]
pub(super) struct CellTenure {
    pub(super) place: usize,
    pub(super) from_us: u64,
    pub(super) until_us: Option<u64>,
}

impl CellTenure {
    fn begin(sim: &Simulation) -> Self {
        Self { place: sim.place(), from_us: now_us(sim), until_us: None }
    }

    fn lasts_in(&self, sim: &Simulation) -> bool {
        self.place == sim.place() && self.until_us.is_none()
    }

    /// Whether it has an instant in common with a call.
    pub(super) fn meets(&self, during_us: &Range<u64>) -> bool {
        self.from_us <= during_us.end && self.until_us.is_none_or(|until_us| during_us.start <= until_us)
    }

    /// Whether it lasts throughout a call.
    pub(super) fn covers(&self, during_us: &Range<u64>) -> bool {
        self.from_us < during_us.start && self.until_us.is_none_or(|until_us| during_us.end < until_us)
    }
}

impl CellLedger {
    /// The place of the cluster that has granted a token.
    pub(crate) fn granter(&self, token: u64) -> Option<usize> {
        self.tokens.get(&token).map(|(place, _)| *place)
    }

    /// Whether that cluster was lost, or one that the lease was to move to.
    pub(crate) fn was_lost(&self, token: u64) -> bool {
        let later = self.moved.range((token, 0)..(token + 1, 0)).map(|(_, place)| *place);
        self.ended_by_loss.contains(&token)
            || later.chain(self.granter(token)).any(|place| self.clusters[&place].lost_us.is_some())
    }

    pub(super) fn policy(&self, cluster: &Simulation) -> ClusterPolicy {
        self.clusters.get(&cluster.place()).map(|record| record.policy.clone()).unwrap_or_default()
    }

    /// Reports the seals and takeovers from now on, before another cell can hear of them.
    pub(crate) fn owner_changes(&mut self) -> broadcast::Receiver<OwnerChange> {
        self.changes.get_or_insert_with(|| broadcast::Sender::new(64)).subscribe()
    }

    /// The place of the cluster that has a name, or that last had it.
    pub(crate) fn last_owner(&self, name: &str) -> Option<usize> {
        Some(self.owners.get(&quarter_of(name))?.last()?.place)
    }

    /// Whether no cluster serves a name now.
    pub(crate) fn is_sealed(&self, name: &str) -> bool {
        self.owners
            .get(&quarter_of(name))
            .and_then(|owners| owners.last())
            .is_some_and(|last| last.until_us.is_some())
    }

    /// When the history of a name was last lost with a cell, in µs.
    pub(crate) fn history_lost_us(&self, name: &str) -> Option<u64> {
        self.history_lost_us.get(&quarter_of(name)).copied()
    }

    pub(super) fn last_loss_us(&self) -> Option<u64> {
        self.clusters.values().filter_map(|cluster| cluster.lost_us).max()
    }

    /// Notes that the operator has just received a backup of a cluster.
    pub(super) fn note_backup(&mut self, sim: &Simulation) {
        self.clusters.entry(sim.place()).or_default().backup_us = Some(now_us(sim));
    }

    pub(super) fn note_replacement(&mut self, new: &Simulation, lost: &Simulation, recovery: CellRecovery) {
        let record = self.clusters.entry(new.place()).or_default();
        // It is closed at least until its confirmation, or without a backup until the operator opens it.
        (record.replaces, record.closed_until_us) = (Some((lost.place(), recovery)), u64::MAX);
    }

    pub(super) fn note_endless_closure(&mut self, sim: &Simulation) {
        self.clusters.entry(sim.place()).or_default().has_endless_closure = true;
    }

    /// Ends all that a lost cluster served. What it had sealed may still arrive.
    pub(super) fn lose(&mut self, sim: &Simulation) {
        self.clusters.entry(sim.place()).or_default().lost_us = Some(now_us(sim));
        for quarter in self.served_by(sim) {
            self.give_up(sim, quarter);
            self.end_closure(sim, quarter);
            self.forget_contents(quarter, now_us(sim));
            self.history_lost_us.insert(quarter, now_us(sim));
        }
    }

    fn served_by(&self, sim: &Simulation) -> Vec<Quarter> {
        let served =
            self.owners.iter().filter(|(_, tenures)| tenures.iter().any(|tenure| tenure.lasts_in(sim)));
        served.map(|(quarter, _)| *quarter).collect()
    }

    pub(crate) fn check_entry(
        &mut self,
        sim: &Simulation,
        index: LogIndex,
        results: &AppliedEntry,
        table: &LockTable,
    ) {
        let record = self.clusters.entry(sim.place()).or_default();
        // Every cluster but the first is unknown to clients while it belongs to no federation.
        if index <= record.applied || (sim.place() > 0 && table.federation().is_none()) {
            return;
        }
        let (is_first, was_waiting) = (record.applied == LogIndex::default(), record.awaits_confirmation);
        record.take_note(sim, index, table);
        let is_of_cells = results.replies.iter().any(|reply| matches!(reply.value, Reply::Cell(_)));
        // Only a command about the federation changes what a cell owns.
        let (gained, given_up) =
            if is_first || is_of_cells { self.new_owners(sim, table) } else { Default::default() };
        let (mut steps, mut after_loss) = (BTreeSet::new(), BTreeSet::new());
        for quarter in &gained {
            let is_inherited = has_step(&results.events, CellStep::Inherited, *quarter);
            let is_from_backup = was_waiting && !has_step(&results.events, CellStep::TookOver, *quarter);
            let is_opened = self.clusters[&sim.place()].opened.contains(quarter);
            if is_inherited || (is_from_backup && !is_opened && self.is_newer_than_backup(sim, *quarter)) {
                self.begin_closure(sim, *quarter);
            }
            if self.arrive(sim, *quarter, table, is_inherited) {
                self.forget_keys(sim, *quarter);
                after_loss.insert(*quarter);
                self.history_lost_us.insert(*quarter, now_us(sim));
            }
            let is_whole = gained.iter().filter(|other| other.0 == quarter.0).count() == 4;
            steps.extend(self.gain(sim, *quarter, is_whole).map(|step| (quarter.0, step)));
        }
        steps.into_iter().for_each(|(_, step)| sim.counts().add_cell_step(step));
        for (at, event) in results.events.iter().enumerate() {
            self.happened(sim, event);
            self.wrote(sim, event, &results.events[at..]);
            self.opened(sim, event);
        }
        for quarter in &gained {
            if after_loss.contains(quarter) {
                self.adopt_keys(sim, *quarter, table);
            } else {
                self.check_keys(sim, *quarter, table);
                self.check_ages(sim, *quarter, table);
            }
        }
        if is_of_cells {
            self.check_contents(sim, table);
        }
        for quarter in &given_up {
            self.give_up(sim, *quarter);
            self.note_ages(*quarter, table);
        }
        if let Some((namespace, _)) = gained.first().or(given_up.first()) {
            sim.tell(|| format!("cluster {} gains {gained:?}, and gives up {given_up:?}", sim.letter()));
            // Mostly nobody listens.
            let _ = self.changes.as_ref().map(|changes| changes.send((sim.place(), namespace)));
        }
    }

    /// The quarters that a cluster has just gained, and those that it has just given up.
    fn new_owners(&mut self, sim: &Simulation, table: &LockTable) -> (Vec<Quarter>, Vec<Quarter>) {
        let record = self.clusters.entry(sim.place()).or_default();
        let (mut gained, mut given_up, mut aborted) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (quarter, name) in PROBES.iter() {
            let had = self.owners.entry(*quarter).or_default().iter().any(|tenure| tenure.lasts_in(sim));
            let has = table.misplaced(name).is_none();
            if had != has {
                if has { &mut gained } else { &mut given_up }.push(*quarter);
            }
            if has
                && table
                    .federation()
                    .is_some_and(|view| view.moves.iter().any(|one| one.shard.contains(name)))
            {
                record.draining.insert(*quarter);
            } else if record.draining.remove(quarter) && has {
                aborted.insert(quarter.0);
            }
        }
        aborted.iter().for_each(|_| sim.counts().add_cell_step(FederationStep::AbortBeforeSeal));
        (gained, given_up)
    }

    fn gain(&mut self, sim: &Simulation, quarter: Quarter, is_whole: bool) -> Option<FederationStep> {
        let owners = self.owners.entry(quarter).or_default();
        if let Some(other) = owners.iter().find(|tenure| tenure.until_us.is_none()) {
            sim.broken("cell_one_owner", || {
                format!("cluster {} owns {quarter:?} beside {other:?}", sim.place())
            });
        }
        let before = owners.last().map(|tenure| tenure.place);
        owners.push(CellTenure::begin(sim));
        match before.filter(|place| self.clusters[place].lost_us.is_none())? {
            place if place == sim.place() => Some(FederationStep::AbortAfterSeal),
            _ if is_whole => Some(FederationStep::HomeMoved),
            _ => Some(FederationStep::SlotsMoved),
        }
    }

    fn give_up(&mut self, sim: &Simulation, quarter: Quarter) {
        for tenure in self.owners.entry(quarter).or_default().iter_mut().filter(|tenure| tenure.lasts_in(sim))
        {
            tenure.until_us = Some(now_us(sim));
        }
    }

    fn happened(&mut self, sim: &Simulation, event: &Event) {
        let EventKind::Resource { resource, owner, mode, change, requester, .. } = &event.kind else {
            return;
        };
        let Requester::Request { request, .. } = requester else { return };
        let quarter = quarter_of(resource.as_str());
        self.waiting.remove(request);
        if let ResourceChange::Expired { token, .. } = change {
            self.expired_us.insert(token.get(), now_us(sim));
        }
        match change {
            ResourceChange::Queued => {
                self.begin(sim, request);
                self.waiting.insert(request.clone(), quarter);
            }
            ResourceChange::Granted { token, .. } => {
                self.begin(sim, request);
                self.grant(sim, resource.as_str(), (token.get(), asked_mode(*mode)), request);
                // Only the programs with the product's own client have such owners.
                if sim.place() > 0
                    && owner.as_str().starts_with(['h', 's'])
                    && !owner.as_str().starts_with("heir")
                {
                    sim.counts().add_cell_step(FederationStep::NativeGrantElsewhere);
                }
            }
            // A waiter that a drain sends away is forgotten.
            ResourceChange::Dropped => {}
            // So is a standby that has nothing left to do.
            ResourceChange::Cancelled if resource.as_str().starts_with(JOBS) => {}
            _ => {
                self.ended.insert(
                    request.clone(),
                    EndedRequest { quarter, place: sim.place(), at_ms: event.at.as_ms(), at_us: now_us(sim) },
                );
                let leases = self.leases.entry(resource.to_string()).or_default();
                if let Some((_, tenure)) = change.token().and_then(|token| leases.get_mut(&token.get())) {
                    tenure.until_us = Some(now_us(sim));
                }
            }
        }
    }

    fn begin(&mut self, sim: &Simulation, request: &RequestKey) {
        let Some(EndedRequest { quarter, place, at_ms, at_us }) = self.ended.remove(request) else { return };
        let mut after_ms = self.clusters[&place].now_ms - at_ms;
        // After a move the window has run on in other clusters, none of whose times is ahead of simulated time.
        if self.owners[&quarter].last().is_some_and(|owner| owner.from_us > at_us) {
            after_ms = after_ms.max((now_us(sim) - at_us) / 1_000 + APPLIED_WITHIN_MS);
        }
        if after_ms < sim.plan().constants.retry_window_ms {
            sim.broken("cell_one_effect", || {
                format!("{request:?} begins again {after_ms} ms after its end in cluster {place}")
            });
        } else if place != sim.place() {
            sim.counts().add_cell_step(FederationStep::RetryAfterMove);
        }
    }

    fn grant(
        &mut self,
        sim: &Simulation,
        resource: &str,
        (token, mode): (u64, AskedMode),
        request: &RequestKey,
    ) {
        if self.check_grant(sim, resource, token, mode).is_some_and(|place| place != sim.place()) {
            sim.counts().add_cell_step(FederationStep::GrantAfterMove);
        }
        self.leases.entry(resource.to_owned()).or_default().insert(token, (mode, CellTenure::begin(sim)));
        let grant = (sim.place(), request.clone());
        if let Some(other) = self.tokens.insert(token, grant.clone()).filter(|other| *other != grant) {
            sim.broken("cell_tokens", || {
                format!("{resource} is granted with token {token}, which {other:?} had too")
            });
        }
    }

    /// Checks the beginning of a lease or a key. Returns the place of the cluster that granted the name's last lease.
    fn check_grant(&self, sim: &Simulation, resource: &str, token: u64, mode: AskedMode) -> Option<usize> {
        let broken = |property, why: &str| {
            sim.broken(property, || {
                format!("cluster {} grants {resource} with token {token}, {why}", sim.place())
            });
        };
        self.check_may_change(sim, quarter_of(resource), resource);
        if now_us(sim) < self.clusters[&sim.place()].closed_until_us {
            broken("cell_restore_closed", "while the holders of the lost cell may still work");
        }
        let leases = self.leases.get(resource);
        let current =
            leases.into_iter().flat_map(BTreeMap::values).filter(|(_, tenure)| tenure.until_us.is_none());
        if !mode.fits(current.map(|(mode, _)| *mode)) || self.has_key(resource) {
            broken("cell_one_holder", "beside a conflicting lease or a key");
        }
        let last_lease = leases.and_then(BTreeMap::last_key_value);
        let last_key = self.keys.history(resource).filter_map(|key| key.token).max();
        if let Some(last) = last_lease.map(|(last, _)| *last).max(last_key).filter(|last| *last >= token) {
            broken("cell_tokens", &format!("after token {last}"));
        }
        last_lease.map(|(_, (_, tenure))| tenure.place)
    }

    /// Checks that a cluster may grant or write a name of this quarter.
    fn check_may_change(&self, sim: &Simulation, quarter: Quarter, name: &str) {
        let lasts = |all: &BTreeMap<Quarter, Vec<CellTenure>>| {
            all.get(&quarter).is_some_and(|tenures| tenures.iter().any(|tenure| tenure.lasts_in(sim)))
        };
        if !lasts(&self.owners) {
            sim.broken("cell_one_owner", || {
                format!("cluster {} changes {name}, and doesn't own it", sim.place())
            });
        }
        if lasts(&self.closed) {
            sim.broken("cell_lost_history", || {
                format!(
                    "cluster {} changes {name} without its history, and no operator has opened it",
                    sim.place()
                )
            });
        }
    }
}

impl ClusterRecord {
    fn take_note(&mut self, sim: &Simulation, index: LogIndex, table: &LockTable) {
        (self.applied, self.now_ms) = (index, table.now().as_ms());
        let is_restored = matches!(self.replaces, Some((_, CellRecovery::Restore)));
        if std::mem::replace(&mut self.awaits_confirmation, table.awaits_confirmation()) {
            self.confirmed_us = now_us(sim);
            if is_restored {
                self.closed_until_us = now_us(sim) + TTL_MS_MAX * 1_000;
            }
        }
        let view = table.federation();
        if view.is_some_and(|view| view.standing_of(view.me) == CellStanding::Removed) {
            self.removed_us.get_or_insert(now_us(sim));
        }
        if is_restored && self.restored_access.is_none() {
            let is_root = view.is_some_and(|view| view.me == CellNumber::ROOT);
            self.restored_access =
                Some(RestoredAccess { at_us: now_us(sim), is_root, rules: table.access().clone() });
        }
        self.policy.clone_from(table.policy());
        self.policies_us.entry(table.policy_revision().get()).or_insert(now_us(sim));
    }
}

/// Whether one of these events is this step of a shard that has the quarter.
fn has_step(events: &[Event], step: CellStep, quarter: Quarter) -> bool {
    events.iter().any(|event| quarters_in_step(event, step).any(|own| own == quarter))
}

/// The quarters of an event's shard, if the event is this step of a cell.
fn quarters_in_step(event: &Event, step: CellStep) -> impl Iterator<Item = Quarter> {
    let shard = match &event.kind {
        EventKind::Cell(event) if event.step == step => event.shard.as_ref(),
        _ => None,
    };
    shard.into_iter().flat_map(quarters_of)
}
