//! Checks the promises of a priority cluster that hold in any run. `trials.rs` checks those that need specific faults.
//!
//! P1: no token is granted twice. P2: a leader's tokens are larger than any that its predecessor could have granted. P4: within
//! each life, S1 (one holder), S3 (only the lease id renews or releases), S5 (one grant per request) and S6 (queue order) hold.
//! P7: there is one leader 3 s after the last fault.
//!
//! A block is a range of tokens that belongs to one node. In a merge, a leader takes over the holders of another that served at
//! the same time. A life is a stretch of entries within one block, up to the next merge.

use super::{Evidence, Violation};
use crate::simulation::Simulation;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall, RecordedOutcome, check_in_order};
use kunci_replica::Lead;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time within which a surviving node must serve (P6), and all nodes must follow one leader after a partition (P7).
pub(crate) const WITHIN: Duration = Duration::from_secs(3);
/// The size of a block of tokens, as a power of two.
const BLOCK_BITS: u32 = 30;
/// The rules of the oracle that P4 names.
const RULES_OF_ONE_LIFE: [&str; 4] = ["S1", "S3", "S5", "S6"];
/// How long a waiter may stay after its client has gone: the longest waiter grace of any policy in a run, plus the 2 s for which
/// a new leader treats all waiters as connected.
const WAITERS_LEAVE_WITHIN: Duration = Duration::from_secs(12);

/// What was seen of the entries of all leaders.
#[derive(Default)]
pub(super) struct Lineages {
    /// The indexes of the entries that are merges.
    merges: BTreeSet<u64>,
    /// For each entry's index: the index of the entry before it, and the revision and cluster time after that earlier entry.
    #[cfg(kunci_inject)]
    before: BTreeMap<u64, (u64, u64, u64)>,
    /// The last block that each node has begun, also before it lost its data.
    #[cfg(kunci_inject)]
    blocks: BTreeMap<u64, u64>,
}

/// Checks an entry that a node is about to apply. The first node to apply it is the leader that has made it.
#[cfg(kunci_inject)]
pub(super) fn check_entry(sim: &Simulation, entry: &kunci_replica::injected::EntryToApply<'_>) {
    let (index, after) = (entry.index.get(), entry.after.get());
    let (before, block) =
        ((after, entry.table.revision().get(), entry.table.now().as_ms()), index >> BLOCK_BITS);
    let node =
        kunci_process::Process::current().and_then(|process| process.name().get(1..2)?.parse::<u64>().ok());
    let node = node.unwrap_or_default();
    let mut watched = sim.watched();
    let lineages = &mut watched.lineages;
    let broken = if let Some(elsewhere) = lineages.before.insert(index, before) {
        (elsewhere != before).then(|| {
            ("p1_tokens_once", format!("entry {index} follows {before:?}, and followed {elsewhere:?}"))
        })
    } else if block % 8 != node % 8 {
        Some((
            "p1_tokens_once",
            format!("node {node} makes entry {index} of block {block}, which isn't its own"),
        ))
    } else if block != after >> BLOCK_BITS {
        let known = lineages.blocks.insert(node, block).unwrap_or(0).max(after >> BLOCK_BITS);
        (block <= known)
            .then(|| ("p2_tokens_grow", format!("node {node} begins block {block} after block {known}")))
    } else {
        let is_outside = before.1 >> BLOCK_BITS != block;
        is_outside.then(|| {
            ("p2_tokens_grow", format!("entry {index} of block {block} goes on at revision {}", before.1))
        })
    };
    if let [kunci_core::command::Command::Merge(_)] = entry.commands {
        lineages.merges.insert(index);
    }
    drop(watched);
    if let Some((property, what)) = broken {
        sim.broken(property, || what);
    }
}

/// P1 as clients see it: a token belongs to one lease.
pub(super) fn tokens_once(case: &Evidence<'_>) -> Vec<Violation> {
    let mut granted = BTreeMap::new();
    let twice = case.calls().iter().filter_map(|call| {
        let (token, lease) = granted_lease(call)?;
        let (first, first_lease) = granted.entry(token).or_insert((call, lease.clone()));
        (*first_lease != lease)
            .then(|| Violation::new(format!("token {token} is granted twice"), &[first, call]))
    });
    twice.collect()
}

/// The token and the lease id that a call was granted.
fn granted_lease(call: &RecordedCall) -> Option<(u64, String)> {
    match ParsedAnswer::read(&call.op, call.answer()?).ok()? {
        ParsedAnswer::Granted { token, lease, .. } => Some((token, lease)),
        _ => None,
    }
}

/// Checks P4 for each life. The oracle gets the calls that were answered in another life as calls without an answer.
pub(super) fn one_life(case: &Evidence<'_>) -> Vec<Violation> {
    let life_of = |call: &RecordedCall| {
        let index = call.answer()?.position?.index;
        let block = index >> BLOCK_BITS;
        Some((block, case.watched.lineages.merges.range(block << BLOCK_BITS..=index).count()))
    };
    let ends_us: BTreeMap<_, u64> = case.calls().iter().fold(BTreeMap::new(), |mut ends_us, call| {
        let end_us = ends_us.entry(life_of(call)).or_default();
        *end_us = call.ended_us.max(*end_us);
        ends_us
    });
    let checked = super::retry_window::within_window(case.calls(), case.gathered.retry_window_ms);
    let mut found = Vec::new();
    for (life, end_us) in ends_us.into_iter().filter(|(life, _)| life.is_some()) {
        let mut leases = BTreeSet::new();
        let seen_from_life = |call: &RecordedCall| {
            // Hide a transfer if the old lease's grant is hidden: the oracle takes the mode and resources from that grant.
            let has_terms = !matches!(&call.op, Operation::Transfer { lease, .. } if !leases.contains(lease));
            if life_of(call) == life && has_terms {
                leases.extend(granted_lease(call).map(|(_, lease)| lease));
                return call.clone();
            }
            RecordedCall { outcome: RecordedOutcome::Unknown(String::new()), op: call.op.clone(), ..*call }
        };
        let calls: Vec<_> =
            checked.iter().filter(|call| call.began_us <= end_us).map(seen_from_life).collect();
        let breaches = check_in_order(&calls, &[])
            .1
            .into_iter()
            .filter(|breach| RULES_OF_ONE_LIFE.contains(&breach.rule));
        found.extend(breaches.map(|breach| Violation {
            text: format!("{}: {}", breach.rule, breach.text),
            calls: breach.calls,
        }));
    }
    found
}

/// P7: waits until one node leads, and all others follow it and have entries of its block. The time counts from now, or from
/// the arrival of data that a fault has delayed.
pub(crate) async fn check_heals(sim: &Simulation) {
    let now = Instant::now();
    let until = sim.network().last_arrival().map_or(now, |late| late.max(now)) + WITHIN;
    loop {
        let of_node = |name: &String| {
            let replica = sim.replica(name)?;
            let leader = match replica.lead() {
                Lead::Here => replica.node_id(),
                Lead::At { node_id, .. } => node_id,
                Lead::Nobody { .. } => return None,
            };
            Some((leader.get(), replica.local_view(|_| ()).position.index.get() >> BLOCK_BITS))
        };
        let seen: Vec<_> = sim.names().iter().map(of_node).collect();
        if seen.iter().all(|one| one.is_some() && Some(one) == seen.first()) {
            return sim.tell(|| format!("one leader again after {:?}", now.elapsed()));
        }
        if Instant::now() >= until {
            return sim.broken("p7_one_leader", || {
                format!("{WITHIN:?} after the last fault the leaders and blocks are {seen:?}")
            });
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// L3: once all clients have gone, all waiters leave.
pub(crate) async fn check_waiters_leave(sim: &Simulation) {
    let waiters =
        || sim.leader().map(|(_, _, replica)| replica.local_view(kunci_core::LockTable::waiter_count).value);
    let until = Instant::now() + WAITERS_LEAVE_WITHIN;
    while waiters() != Some(0) {
        if Instant::now() >= until {
            return sim.broken("l3_waiters_leave", || {
                format!("{:?} wait although all clients have gone", waiters())
            });
        }
        sleep(Duration::from_millis(100)).await;
    }
}
