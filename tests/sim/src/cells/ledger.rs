//! Follows the owners, leases and requests of all cells, and checks each entry when the first node has applied it.
//!
//! That instant is before any client or other cell can know of the entry, so simulated time orders the entries of all logs.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

mod contents;

use super::units::{PROBES, Quarter, quarter_of};
use crate::invariants::asked_mode;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use crate::workload::now_us;
use kunci_core::cell::CellStanding;
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_core::{LockTable, RequestKey};
use kunci_oracle::AskedMode;
use kunci_types::{LogIndex, Policy};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::broadcast;

/// The longest TTL of the load.
pub(super) const TTL_MS_MAX: u64 = 12_000;

/// How long after its time stamp an entry may be applied.
const APPLIED_WITHIN_MS: u64 = 1_000;

/// The place of a cluster that has gained or lost names, and their namespace.
type OwnerChange = (usize, &'static str);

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
    policy: Policy,
    /// Since when it has had each revision of the policy, in µs.
    pub(super) policies_us: BTreeMap<u64, u64>,
    pub(super) lost_us: Option<u64>,
    pub(super) removed_us: Option<u64>,
    awaits_confirmation: bool,
    /// In a restored cell: until when a lease can last that the lost cell granted just before the confirmation, in µs.
    closed_until_us: u64,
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

    pub(super) fn policy(&self, cluster: &Simulation) -> Policy {
        self.clusters.get(&cluster.place()).map(|record| record.policy.clone()).unwrap_or_default()
    }

    /// Reports the seals and takeovers from now on, before another cell can hear of them.
    pub(super) fn owner_changes(&mut self) -> broadcast::Receiver<OwnerChange> {
        self.changes.get_or_insert_with(|| broadcast::Sender::new(64)).subscribe()
    }

    /// Ends all that a lost cluster served. What it had sealed may still arrive.
    pub(super) fn lose(&mut self, sim: &Simulation) {
        self.clusters.entry(sim.place()).or_default().lost_us = Some(now_us(sim));
        for quarter in self.served_by(sim) {
            self.give_up(sim, quarter);
            self.forget_contents(quarter, now_us(sim));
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
        // The second and third cluster have no clients until they have joined.
        if index <= record.applied || (matches!(sim.place(), 1 | 2) && table.federation().is_none()) {
            return;
        }
        (record.applied, record.now_ms) = (index, table.now().as_ms());
        if std::mem::replace(&mut record.awaits_confirmation, table.awaits_confirmation()) {
            record.closed_until_us = now_us(sim) + TTL_MS_MAX * 1_000;
        }
        if table.federation().is_some_and(|view| view.standing_of(view.me) == CellStanding::Removed) {
            record.removed_us.get_or_insert(now_us(sim));
        }
        record.policy.clone_from(table.policy());
        record.policies_us.entry(table.policy_revision().get()).or_insert(now_us(sim));
        let (mut gained, mut given_up, mut steps) = (Vec::new(), Vec::new(), BTreeSet::new());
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
                steps.insert((quarter.0, FederationStep::AbortBeforeSeal));
            }
        }
        for quarter in &gained {
            self.arrive(sim, *quarter, table);
            let is_whole = gained.iter().filter(|other| other.0 == quarter.0).count() == 4;
            steps.extend(self.gain(sim, *quarter, is_whole).map(|step| (quarter.0, step)));
        }
        steps.into_iter().for_each(|(_, step)| sim.counts().add_cell_step(step));
        results.events.iter().for_each(|event| self.happened(sim, event));
        if results.replies.iter().any(|reply| matches!(reply.value, Reply::Cell(_))) {
            self.check_contents(sim, table);
        }
        given_up.iter().for_each(|quarter| self.give_up(sim, *quarter));
        if let Some((namespace, _)) = gained.first().or(given_up.first()) {
            sim.tell(|| format!("cluster {} gains {gained:?}, and gives up {given_up:?}", sim.letter()));
            // Mostly nobody listens.
            let _ = self.changes.as_ref().map(|changes| changes.send((sim.place(), namespace)));
        }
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
        if let ResourceChange::Expired { token } = change {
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
        let broken = |property, why: &str| {
            sim.broken(property, || {
                format!("cluster {} grants {resource} with token {token}, {why}", sim.place())
            });
        };
        if !self.owners.entry(quarter_of(resource)).or_default().iter().any(|tenure| tenure.lasts_in(sim)) {
            broken("cell_one_owner", "and doesn't own it");
        }
        if now_us(sim) < self.clusters[&sim.place()].closed_until_us {
            broken("cell_restore_closed", "less than a TTL after its restore was confirmed");
        }
        let leases = self.leases.entry(resource.to_owned()).or_default();
        if !mode.fits(leases.values().filter(|(_, tenure)| tenure.until_us.is_none()).map(|(mode, _)| *mode))
        {
            broken("cell_one_holder", "beside a conflicting lease");
        }
        match leases.last_key_value() {
            Some((last, _)) if *last >= token => broken("cell_tokens", &format!("after token {last}")),
            Some((_, (_, last))) if last.place != sim.place() => {
                sim.counts().add_cell_step(FederationStep::GrantAfterMove);
            }
            _ => {}
        }
        leases.insert(token, (mode, CellTenure::begin(sim)));
        let grant = (sim.place(), request.clone());
        if let Some(other) = self.tokens.insert(token, grant.clone()).filter(|other| *other != grant) {
            broken("cell_tokens", &format!("which {other:?} had too"));
        }
    }
}
