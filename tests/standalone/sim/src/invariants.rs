//! The properties that must hold, one file for each.
//!
//! Each property has the name of its file. The oracle checks the history that clients saw. Here its results are compared with the
//! committed history, which only a simulator sees. Every check reaches a verdict, because answers are replayed in the order of
//! their log positions, with no search that could give up.
//!
//! The checks of running nodes (`s1_one_state`, `s1_one_history`, `l4_serves`, `l4_heals`, `node_lives`) are in
//! `simulation/observations.rs` and `simulation/processes.rs`, those at the moment when a node applies an entry in
//! `invariants/apply_record.rs`, and the check that damage is found in `faults/damage.rs`.

pub(crate) mod apply_record;
mod asked_once;
pub(crate) mod beliefs;
mod caller_limits;
mod closures;
mod committed;
mod every_answer;
mod fence_epoch;
mod imports;
pub(crate) mod job_ledger;
mod key_counters;
mod key_life;
mod key_one_holder;
mod key_reads;
mod key_redlock;
mod key_sessions;
mod key_states;
mod key_tokens;
mod key_watches;
mod l1_hand_over;
mod l2_one_answer;
mod l3_waiters_leave;
mod l4_goes_on_serving;
pub(crate) mod l4_new_leader;
mod lost_wake_up;
#[cfg(kunci_inject)]
mod one_leader;
mod policy;
pub(crate) mod pool_ledger;
pub(crate) mod priority;
pub(crate) mod renewing_holder;
mod replayed;
mod retry_window;
mod s10_access;
mod s1_one_holder;
mod s2_tokens;
mod s3_proof;
mod s4_quorum;
mod s5_one_effect;
mod s6_order;
mod s7_lease_time;
mod s8_reads;
mod s9_fence;
pub(crate) mod session_leaks;
pub(crate) mod session_losses;
mod sessions;
mod time_of_day;
mod znode_history;
mod znode_watches;
mod znodes;

pub(crate) use committed::asked_mode;

use crate::cells;
use crate::plan::Plan;
use crate::report::RarePath;
use crate::simulation::Simulation;
use crate::workload::{AccessRecord, KeyRecord, Write};
use apply_record::ApplyRecord;
use committed::CommittedHistory;
use key_states::KeyStates;
use kunci_oracle::{Breach, RecordedCall, check_in_order};
use std::ops::Range;
use znode_history::ZnodeHistory;

/// Everything that the clients of a run (its load) recorded. The properties are checked against it.
pub(crate) struct LoadRecord {
    /// Every call of the HTTP clients.
    pub(crate) calls: Vec<RecordedCall>,
    /// Every write to the protected store.
    pub(crate) writes: Vec<Write>,
    /// The work of callers whose rights change; empty in a run that doesn't require access.
    pub(crate) access: AccessRecord,
    /// The responses that the Redis, etcd and ZooKeeper clients got. Empty in a run without them.
    pub(crate) keys: KeyRecord,
    /// The time without any fault, in µs of simulated time.
    pub(crate) well: Option<Range<u64>>,
    /// The shortest retry window of all policies.
    pub(crate) retry_window_ms: u64,
    /// When an operator opened the name of the counter although its history was lost, in µs of simulated time.
    pub(crate) counter_resets_us: Vec<u64>,
}

/// The record of a load, with the breaches that the oracle found and the history that the nodes committed.
struct Evidence<'a> {
    gathered: &'a LoadRecord,
    breaches: &'a [Breach],
    committed: &'a CommittedHistory,
    watched: &'a ApplyRecord,
    keys: &'a KeyStates,
    znodes: &'a ZnodeHistory,
    /// Whether the network loses data even without a fault.
    loses_data: bool,
    plan: &'a Plan,
}

/// A violation of a property.
struct Violation {
    text: String,
    /// The numbers of the calls that show it.
    calls: Vec<u64>,
}

impl Violation {
    fn new(text: impl Into<String>, calls: &[&RecordedCall]) -> Self {
        Self { text: text.into(), calls: calls.iter().map(|call| call.number).collect() }
    }
}

impl Evidence<'_> {
    /// The oracle's breaches of one rule.
    fn breaches_of(&self, rule: &str) -> Vec<Violation> {
        let of_rule = self.breaches.iter().filter(|breach| breach.rule == rule);
        of_rule.map(|breach| Violation { text: breach.text.clone(), calls: breach.calls.clone() }).collect()
    }

    /// The revision reached by the entries that any node had applied before a moment of simulated time; `None` if the recorded
    /// events have a gap before that revision.
    fn revision_before(&self, at_us: u64) -> Option<u64> {
        let revision = self.watched.revision_before(at_us)?.unwrap_or(self.committed.last);
        self.committed.is_whole(0, revision).then_some(revision)
    }

    fn calls(&self) -> &[RecordedCall] {
        &self.gathered.calls
    }
}

/// A property and its check.
type Property = (&'static str, fn(&Evidence<'_>) -> Vec<Violation>);

/// Every property of a load.
const ALL: [Property; 41] = [
    ("s1_one_holder", s1_one_holder::check),
    ("s2_tokens", s2_tokens::check),
    ("s3_proof", s3_proof::check),
    ("s4_quorum", s4_quorum::check),
    ("s5_one_effect", s5_one_effect::check),
    ("retry_window", retry_window::check),
    ("s6_order", s6_order::check),
    ("s7_lease_time", s7_lease_time::check),
    ("s8_reads", s8_reads::check),
    ("s9_fence", s9_fence::check),
    ("s10_access", s10_access::check),
    ("fence_epoch", fence_epoch::check),
    ("closures", closures::check),
    ("every_answer", every_answer::check),
    ("l1_hand_over", l1_hand_over::check),
    ("l2_one_answer", l2_one_answer::check),
    ("l3_waiters_leave", l3_waiters_leave::check),
    ("l4_goes_on_serving", l4_goes_on_serving::check),
    ("lost_wake_up", lost_wake_up::check),
    ("policy", policy::check),
    ("caller_limits", caller_limits::check),
    ("key_one_holder", key_one_holder::check),
    ("key_tokens", key_tokens::check),
    ("key_life", key_life::check),
    ("key_sessions", key_sessions::check),
    ("key_reads", key_reads::check),
    ("key_watches", key_watches::check),
    ("key_counters", key_counters::check),
    ("key_redlock", key_redlock::check),
    ("znode_one_holder", znodes::one_holder),
    ("znode_closures", znodes::closures),
    ("znode_doubts_first", znodes::doubts_first),
    ("znode_writes", znodes::writes),
    ("znode_reads", znodes::reads),
    ("znode_order", znodes::order),
    ("znode_watches", znode_watches::check),
    ("import_unseen", imports::unseen),
    ("import_whole", imports::whole),
    ("import_one_holder", imports::one_holder),
    ("import_counts_on", imports::counts_on),
    ("token_floor", imports::token_floor),
];

/// The properties of a load on a priority cluster. Its other properties are checked in `invariants/priority.rs` and `trials.rs`.
const OF_PRIORITY: [Property; 6] = [
    ("p1_tokens_once", priority::tokens_once),
    ("p3_fence", s9_fence::check),
    ("p3_fence", s2_tokens::written_under_grants),
    ("p4_one_life", priority::one_life),
    ("l2_one_answer", l2_one_answer::check),
    ("l4_goes_on_serving", l4_goes_on_serving::check),
];

/// The properties of a load on a federation that need only what clients saw. Its other properties are checked in `cells/`.
const OF_CELLS: [Property; 3] = [
    ("key_one_holder", key_one_holder::check),
    ("key_counters", key_counters::check),
    ("znode_one_holder", znodes::one_holder),
];

/// The most violations of one property that are shown.
const REPORTED_MAX: usize = 5;

/// Checks all properties against the record of a load.
pub(crate) fn check_all(sim: &Simulation, gathered: &LoadRecord) {
    let properties: &[Property] = match (sim.plan().cells, sim.plan().priority) {
        (Some(_), _) => &OF_CELLS,
        (_, Some(_)) => &OF_PRIORITY,
        _ => &ALL,
    };
    if sim.plan().cells.is_some() {
        check_against_cells(sim, gathered);
    }
    let is_quorum = sim.plan().cells.is_none() && sim.plan().priority.is_none();
    let calls = if is_quorum { &gathered.calls[..] } else { &[] };
    let (summary, breaches) = check_in_order(
        &retry_window::within_window(calls, gathered.retry_window_ms),
        &sim.watched().time_of_day.steps,
    );
    let committed = CommittedHistory::of(sim);
    if is_quorum {
        sim.counts().add_path(RarePath::WindowOver, retry_window::new_beginnings(&committed).len() as u64);
    }
    let watched = sim.watched();
    let keys = if (sim.plan().has_keys || sim.plan().has_znodes) && is_quorum {
        KeyStates::of(&committed)
    } else {
        KeyStates::default()
    };
    let case = Evidence {
        gathered,
        breaches: &breaches,
        committed: &committed,
        watched: &watched,
        keys: &keys,
        znodes: &ZnodeHistory::of(sim),
        plan: sim.plan(),
        loses_data: sim.plan().quality.loss_ppm > 0,
    };
    sim.counts().add_path(RarePath::GrantAfterImport, imports::later_grants(&case));
    sim.tell(|| format!("checked: {summary}; {} writes", gathered.writes.len()));
    for &(property, check) in properties {
        for found in check(&case).iter().take(REPORTED_MAX) {
            sim.broken(property, || describe(found, &gathered.calls));
        }
    }
}

/// Compares the answers of all clients with the history of a federation.
fn check_against_cells(sim: &Simulation, gathered: &LoadRecord) {
    for (property, text, call) in cells::wrong_answers(sim, &gathered.calls) {
        sim.broken(property, || describe(&Violation::new(text, &[call]), &gathered.calls));
    }
    let ledger = sim.ledger();
    let of_access =
        cells::wrong_verdicts(&ledger, &gathered.access).into_iter().map(|text| ("cell_access", text));
    for (property, text) in cells::wrong_key_answers(&ledger, &gathered.keys).into_iter().chain(of_access) {
        sim.broken(property, || text);
    }
}

/// A violation with the calls that show it, as text.
fn describe(found: &Violation, calls: &[RecordedCall]) -> String {
    let mut text = found.text.clone();
    for number in &found.calls {
        let Some(call) = usize::try_from(*number).ok().and_then(|number| calls.get(number)) else { continue };
        let position = call.answer().and_then(|answer| answer.position).map(|at| format!(" at {at}"));
        text.push_str(&format!(
            "\n    {:.3} to {:.3} s: client {} asks n{}: {:?}: {:?}{}",
            seconds(call.began_us),
            seconds(call.ended_us),
            call.client,
            call.node,
            call.op,
            call.outcome,
            position.unwrap_or_default(),
        ));
    }
    text
}

fn seconds(us: u64) -> f64 {
    std::time::Duration::from_micros(us).as_secs_f64()
}
