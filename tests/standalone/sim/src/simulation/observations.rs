//! Observes the nodes from outside: records the committed history, and checks that no two nodes differ at the same log index.

use super::Simulation;
use crate::report::{RarePath, SimulationCounts};
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_replica::{Lead, Replica, Watch};
use kunci_types::{LogIndex, Revision};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// The interval at which all nodes are compared.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The most states that are remembered.
const STATES_MAX: usize = 4_096;
/// How long the nodes may take to be equal after the last event.
const EQUAL_WITHIN: Duration = Duration::from_secs(10);

/// The observations so far.
#[derive(Default)]
pub struct Observations {
    /// The digest of the state after an index, and the node that had it first.
    states: BTreeMap<LogIndex, (u128, String)>,
    /// All events, by revision.
    events: BTreeMap<u64, Event>,
    /// Each process's own counts of rare code paths, by the name of its machine and its number there.
    paths: BTreeMap<(String, u64), Vec<(RarePath, u64)>>,
}

impl Observations {
    pub(super) fn add_paths(&self, counts: &mut SimulationCounts) {
        self.paths.values().flatten().for_each(|(path, count)| counts.add_path(*path, *count));
    }
}

fn paths_of(replica: &Replica) -> Vec<(RarePath, u64)> {
    let measures = replica.measures();
    let counters = [
        (RarePath::SnapshotInstalled, &measures.snapshots_received),
        (RarePath::Merge, &measures.merges),
        (RarePath::FullQueue, &measures.batcher_full),
        (RarePath::PutOffWrite, &measures.entries_put_off),
        (RarePath::EntryFromDisk, &*measures.entries_read),
        (RarePath::DigestCompared, &measures.digests_compared),
    ];
    counters.map(|(path, counter)| (path, counter.get())).into()
}

impl Simulation {
    /// Begins to observe a new member of the cluster.
    pub(super) fn entered(&self, name: &str, replica: Replica) {
        let (sim, name) = (self.clone(), name.to_owned());
        self.trace().tell(&name, || format!("is node {}", replica.node_id()));
        #[cfg(kunci_inject)]
        crate::invariants::apply_record::entered(&sim, &name, replica.node_id());
        let watch = replica.watch(None);
        let leads = replica.lead_changes();
        drop(replica);
        let (leading, leading_name) = (self.clone(), name.clone());
        // Neither task keeps the replica alive, so both end with it.
        tokio::spawn(async move { leading.watch_lead(&leading_name, leads).await });
        tokio::spawn(async move {
            let Ok(mut watch) = watch else { return };
            while let Some(next) = watch.next().await {
                match next {
                    Ok(event) => sim.happened(&name, &event),
                    // The node has installed a snapshot, so the events continue after it.
                    Err(skipped) => match sim.watch_again(&name, skipped.oldest) {
                        Some(again) => watch = again,
                        None => return,
                    },
                }
            }
        });
    }

    fn watch_again(&self, name: &str, after: Revision) -> Option<Watch> {
        self.replica(name)?.watch(Some(after)).ok()
    }

    async fn watch_lead(&self, name: &str, mut leads: tokio::sync::watch::Receiver<Lead>) {
        loop {
            let lead = leads.borrow_and_update().clone();
            if lead == Lead::Here {
                self.counts().leader_changes += 1;
                self.trace().tell(name, || "leads".to_owned());
            } else {
                self.trace().tell(name, || match lead {
                    Lead::At { node_id, .. } => format!("follows node {node_id}"),
                    Lead::Nobody { why, .. } => format!("knows no leader: {why:?}"),
                    Lead::Here => String::new(),
                });
            }
            if leads.changed().await.is_err() {
                return;
            }
        }
    }

    /// Records an event that a node has applied.
    fn happened(&self, name: &str, event: &Event) {
        let mut observed = self.observed();
        let revision = event.revision.get();
        if let Some(before) = observed.events.get(&revision) {
            if before != event {
                let what =
                    format!("revision {revision} is {event:?} at {name}, and was {before:?} elsewhere");
                drop(observed);
                self.broken(
                    if self.plan().priority.is_some() { "p1_tokens_once" } else { "s1_one_history" },
                    || what,
                );
            }
            return;
        }
        observed.events.insert(revision, event.clone());
        drop(observed);
        if let EventKind::Resource { resource, owner, mode, change, .. } = &event.kind {
            match change {
                ResourceChange::Granted { .. } => self.counts().grants += 1,
                ResourceChange::Expired { .. } => self.counts().expiries += 1,
                ResourceChange::Abandoned { .. } => self.counts().add_path(RarePath::AbandonedGrant, 1),
                _ => {}
            }
            let at = event.at;
            self.trace().tell(name, || {
                format!("{resource}: {owner} ({mode}) {change:?}, revision {revision}, cluster time {at:?}")
            });
        } else {
            self.trace().tell(name, || format!("{:?}, revision {revision}", event.kind));
        }
    }

    /// Calls `look` with all committed events, by revision.
    pub fn committed<R>(&self, look: impl FnOnce(&BTreeMap<u64, Event>) -> R) -> R {
        look(&self.observed().events)
    }

    /// Compares all nodes at each interval.
    pub(super) async fn observe(self) {
        loop {
            sleep(LOOK_EVERY).await;
            for (name, node) in self.running() {
                if node.process.is_killed() {
                    self.ended_by_panic(&name, node.number);
                } else if let Some(replica) = node.replica() {
                    self.look_at(&name, &replica);
                    if replica.measures().digests_differed.get() > 0 {
                        self.broken("s1_one_state", || {
                            format!("{name} says that its digest differs from another's")
                        });
                    }
                    self.observed().paths.insert((name, node.number), paths_of(&replica));
                }
            }
        }
    }

    fn ended_by_panic(&self, name: &str, number: u64) {
        let (sim, name) = (self.clone(), name.to_owned());
        tokio::spawn(async move { sim.ended(&name, number, None).await });
    }

    /// Compares a node's state with the states of others at the same place of the log. Returns that place.
    fn look_at(&self, name: &str, replica: &Replica) -> (LogIndex, u128) {
        let seen = replica.local_view(kunci_core::LockTable::digest);
        let (index, digest) = (seen.position.index, seen.value);
        let mut observed = self.observed();
        let before = observed.states.get(&index).cloned();
        match before {
            None => {
                observed.states.insert(index, (digest, name.to_owned()));
                if observed.states.len() > STATES_MAX {
                    observed.states.pop_first();
                }
            }
            Some((before, whose)) if whose != name => {
                drop(observed);
                self.counts().digests_compared += 1;
                if before != digest {
                    self.broken("s1_one_state", || {
                        format!("after entry {index} the state of {name} is {digest:032x}, and that of {whose} {before:032x}")
                    });
                }
            }
            Some(_) => {}
        }
        (index, digest)
    }

    /// Checks that after all faults every node serves, and all are equal.
    pub(crate) async fn check_at_the_end(&self) {
        let begun = tokio::time::Instant::now();
        let mut why = String::new();
        while begun.elapsed() < EQUAL_WITHIN {
            match self.are_well() {
                Ok(()) => return self.tell(|| "all nodes are equal and serve".to_owned()),
                Err(not) => why = not,
            }
            sleep(Duration::from_millis(100)).await;
        }
        self.broken("l4_heals", || format!("{EQUAL_WITHIN:?} after the load came to its end: {why}"));
    }

    fn are_well(&self) -> Result<(), String> {
        let names = self.names();
        let mut states = BTreeMap::new();
        let mut leaders = Vec::new();
        for name in &names {
            let node = self.with_machine(name, |machine| machine.process.clone()).flatten();
            let Some(node) = node else { return Err(format!("{name} is dead")) };
            let Some(replica) = node.replica() else { return Err(format!("{name} belongs to no cluster")) };
            match replica.lead() {
                Lead::Nobody { why, .. } => return Err(format!("{name} knows no leader: {why:?}")),
                Lead::Here => leaders.push(name.clone()),
                Lead::At { .. } => {}
            }
            states.insert(name, self.look_at(name, &replica));
        }
        if leaders.len() != 1 {
            return Err(format!("leaders: {leaders:?}"));
        }
        let mut places = states.values();
        let first = places.next();
        if places.all(|place| Some(place) == first) {
            Ok(())
        } else {
            Err(format!("they differ: {states:x?}"))
        }
    }
}
