//! Checks the cluster as a whole, and how its clients use it.

use super::finding::time;
use super::observe::{ObservedCluster, ObservedNode};
use crate::cluster::scrape::{Scrape, quantile_ms};
use crate::output::quoted;
use crate::text::duration::human;
use kunci_api::wire::{ClusterBody, VerdictReason, VerdictWarning};
use kunci_types::ReplicationMode;
use std::collections::BTreeMap;

/// The longest time without a backup that isn't reported.
pub(super) const BACKUP_SECONDS_MAX: f64 = 26.0 * 3_600.0;
/// The fewest leases or renewals from which a finding about TTLs is drawn.
pub(super) const SAMPLES_MIN: f64 = 100.0;
/// A TTL up to this is never reported as too long: with a shorter one, pauses and leader changes would end leases.
pub(super) const TTL_MS_SAFE: u64 = 60_000;
/// A queue from this length on makes its last waiter wait for long, however fast the holders are.
pub(super) const QUEUE_LONG: u64 = 16;
/// A TTL is too long if it is more than this many times the longest hold.
pub(super) const TTL_TO_HOLD_MAX: f64 = 10.0;
pub(super) const LEADER_CHANGES_MAX: u64 = 3;
/// One renewal in this many may fail, or come late.
pub(super) const RENEWALS_PER_FAILURE: u64 = 20;
/// Queues are reported as growing only if both this limit and the next are exceeded.
pub(super) const WAITERS_MAX: f64 = 100.0;
pub(super) const WAITERS_ADDED_MAX: u64 = 20;
pub(super) const ENTRIES_UNAPPLIED_MAX: f64 = 1_000.0;
pub(super) const ENTRIES_BEHIND_MAX: f64 = 5_000.0;

/// By how much the nodes' wall clocks may differ. Their readings are taken up to 10 s apart.
pub(super) const WALL_CLOCKS_APART_SECONDS_MAX: f64 = 30.0;

/// The messages of the asked node's warnings of one kind. `None` selects the kinds of a later release.
fn warnings(cluster: &ObservedCluster, kind: Option<VerdictWarning>) -> Vec<String> {
    let of_kind = cluster.verdict.warnings.iter().filter(|warning| warning.warning() == kind);
    of_kind.map(|warning| warning.message.clone()).collect()
}

/// Reports the asked node if it knows no leader, and any other member that has known none for a while, although a member leads.
pub(super) fn cut_off(cluster: &ObservedCluster) -> Vec<String> {
    let views = || cluster.nodes.iter().filter_map(|node| Some((node.id, node.view.as_ref()?)));
    let leads = |(id, view): &(u64, &ClusterBody)| view.leader == Some(*id) && view.verdict.knows_leader();
    let Some((leader, _)) = views().find(leads) else { return Vec::new() };
    let is_asked_cut_off = cluster.status.leader.is_none() && !cluster.verdict.has(VerdictReason::Removed);
    let others = views().filter(|(id, view)| {
        cluster.status.node_id != Some(*id) && view.verdict.has(VerdictReason::NoQuorum)
    });
    let nodes = is_asked_cut_off.then(|| "this node".to_owned());
    let nodes = nodes.into_iter().chain(others.map(|(id, _)| format!("node {id}")));
    nodes.map(|node| format!("{node} knows no leader, although node {leader} leads")).collect()
}

pub(super) fn down_in_quorum(cluster: &ObservedCluster) -> Vec<String> {
    in_mode(cluster, ReplicationMode::Quorum, VerdictWarning::NodeDown)
}

pub(super) fn down_in_priority(cluster: &ObservedCluster) -> Vec<String> {
    in_mode(cluster, ReplicationMode::Priority, VerdictWarning::NodeDown)
}

pub(super) fn of_quorum(cluster: &ObservedCluster) -> Vec<String> {
    in_mode(cluster, ReplicationMode::Quorum, VerdictWarning::Members)
}

pub(super) fn of_priority(cluster: &ObservedCluster) -> Vec<String> {
    in_mode(cluster, ReplicationMode::Priority, VerdictWarning::Members)
}

/// The warnings of one kind, for a condition whose advice fits only one replication mode.
fn in_mode(cluster: &ObservedCluster, mode: ReplicationMode, kind: VerdictWarning) -> Vec<String> {
    let fits = cluster.status.is_best_effort() == (mode == ReplicationMode::Priority);
    if fits { warnings(cluster, Some(kind)) } else { Vec::new() }
}

pub(super) fn tokens_ending(cluster: &ObservedCluster) -> Vec<String> {
    warnings(cluster, Some(VerdictWarning::AccessTokenEnding))
}

pub(super) fn unknown_warnings(cluster: &ObservedCluster) -> Vec<String> {
    warnings(cluster, None)
}

pub(super) fn locks_unread(cluster: &ObservedCluster) -> Option<String> {
    Some(format!("leases and queues can't be looked at: {}", cluster.locks.as_ref().err()?))
}

/// Reports members that are at different steps of a change of the authority. Nothing shows which of them are behind.
pub(super) fn authorities_differ(cluster: &ObservedCluster) -> Option<String> {
    let nodes: Vec<_> = cluster.nodes.iter().filter(|node| !node.peer_authorities.is_empty()).collect();
    let first = nodes.first()?;
    if nodes.iter().any(|node| node.peer_authorities != first.peer_authorities) {
        let each = grouped(&nodes, |node| node.peer_authorities.join(" and "));
        return Some(format!("the members trust different authorities: {each}"));
    }
    let has_signed_all =
        |authority: &String| nodes.iter().all(|node| node.own_peer_authorities.contains(authority));
    if first.peer_authorities.iter().any(has_signed_all) {
        return None;
    }
    let each = grouped(&nodes, |node| node.own_peer_authorities.join(" and "));
    Some(format!("the members' certificates are from different authorities: {each}"))
}

/// Lists each value with the nodes that have it, as in "a on node 1 and node 2, b on node 3".
fn grouped(nodes: &[&ObservedNode], value: fn(&ObservedNode) -> String) -> String {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in nodes {
        groups.entry(value(node)).or_default().push(format!("node {}", node.id));
    }
    let each: Vec<_> = groups.iter().map(|(text, ids)| format!("{text} on {}", ids.join(" and "))).collect();
    each.join(", ")
}

/// Reports the two members whose wall clocks differ most. With only two answers, nothing shows which of them is wrong.
pub(super) fn wall_clocks_differ(cluster: &ObservedCluster) -> Option<String> {
    let clocks =
        cluster.nodes.iter().filter_map(|node| Some((node.id, node.metric("kunci_wall_time_seconds")?)));
    let (slow, earliest) = clocks.clone().min_by(|one, other| one.1.total_cmp(&other.1))?;
    let (fast, latest) = clocks.max_by(|one, other| one.1.total_cmp(&other.1))?;
    (latest - earliest > WALL_CLOCKS_APART_SECONDS_MAX).then(|| {
        format!("the wall clock of node {slow} is {} behind that of node {fast}", time(latest - earliest))
    })
}

pub(super) fn two_leaders(cluster: &ObservedCluster) -> Option<String> {
    (cluster.recent(|node| node.merges).max()? > 0).then(|| {
        "two nodes led at once in the last 10 minutes, so a lock may have had two holders".to_owned()
    })
}

pub(super) fn leader_changes(cluster: &ObservedCluster) -> Option<String> {
    let changes = cluster.recent(|node| node.leader_changes).max()?;
    (changes > LEADER_CHANGES_MAX)
        .then(|| format!("the leader changed {changes} times in the last 10 minutes"))
}

pub(super) fn renewals_failing(cluster: &ObservedCluster) -> Option<String> {
    // Each node counts its own requests, and all renewals of the log.
    let requests = (
        cluster.recent(|node| node.renew_requests_failed).sum(),
        cluster.recent(|node| node.renew_requests).sum(),
    );
    let decided =
        (cluster.recent(|node| node.renewals_lost).max()?, cluster.recent(|node| node.renewals).max()?);
    let (failed, all) =
        [requests, decided].into_iter().find(|(failed, all)| *failed > all / RENEWALS_PER_FAILURE)?;
    Some(format!("{failed} of {all} renewals failed in the last minute, so jobs lose their locks"))
}

pub(super) fn leases_expiring(cluster: &ObservedCluster) -> Option<String> {
    let count = cluster.recent(|node| node.expiries).max()?;
    let leases = if count == 1 { "lease" } else { "leases" };
    (count > 0).then(|| format!("{count} {leases} expired in the last minute"))
}

pub(super) fn queues_growing(cluster: &ObservedCluster) -> Option<String> {
    let (waiters, added) =
        (largest(cluster, "kunci_waiters")?, cluster.recent(|node| node.waiters_added).max()?);
    let standbys = largest(cluster, "kunci_job_standbys").unwrap_or_default();
    (waiters - standbys > WAITERS_MAX && added > WAITERS_ADDED_MAX)
        .then(|| format!("{waiters} requests wait, {added} more than 30 s ago"))
}

/// Reports the leader's count, because a node that is cut off sees no starts.
pub(super) fn jobs_need_attention(cluster: &ObservedCluster) -> Option<String> {
    let leader = cluster.nodes.iter().find(|node| node.metric("kunci_leads") == Some(1.0))?;
    let count = |state| {
        let count = leader.metrics.sum("kunci_jobs", &[("state", state)]).filter(|count| *count > 0.0)?;
        Some(format!("{count} {state}"))
    };
    let counts: Vec<_> = ["failed", "hanging", "overdue"].into_iter().filter_map(count).collect();
    (!counts.is_empty()).then(|| format!("jobs need attention: {}", counts.join(", ")))
}

pub(super) fn apply_lag(cluster: &ObservedCluster) -> Vec<String> {
    // These indexes were read before any metric, so the time between two answers can't look like lag.
    let newest = cluster.status.nodes.iter().map(|node| node.applied_index).max().unwrap_or_default() as f64;
    let lag = |node: &ObservedNode| {
        let (unapplied, behind) =
            (node.metric("kunci_apply_lag_entries")?, newest - node.metric("kunci_applied_index")?);
        (unapplied > ENTRIES_UNAPPLIED_MAX || behind > ENTRIES_BEHIND_MAX)
            .then(|| format!("node {} is {} log entries behind", node.id, unapplied.max(behind)))
    };
    cluster.nodes.iter().filter_map(lag).collect()
}

pub(super) fn fencing_rejections(cluster: &ObservedCluster) -> Option<String> {
    let count: u64 = cluster.recent(|node| node.fencing_rejections).sum();
    (count > 0).then(|| {
        format!("holders wrote after their leases had ended: fences refused {count} in the last 5 minutes")
    })
}

/// Reports a missing recent backup. A node knows only the backups since its start, so only that time counts.
pub(super) fn backups(cluster: &ObservedCluster) -> Option<String> {
    let without_backup = |node: &ObservedNode| {
        let since = node.metric("kunci_backup_time_seconds")?.max(node.metric("process_start_time_seconds")?);
        Some(node.metric("kunci_wall_time_seconds")? - since)
    };
    let least = cluster.nodes.iter().filter_map(without_backup).reduce(f64::min)?;
    (least > BACKUP_SECONDS_MAX).then(|| format!("no backup was saved in the last {}", time(least)))
}

/// Reports renewals that come just in time or too late.
pub(super) fn short_ttls(cluster: &ObservedCluster) -> Option<String> {
    let node = longest_running(cluster)?;
    let count = |outcome| node.sum("kunci_renewals_total", &[("outcome", outcome)]).unwrap_or(0.0);
    let (close_calls, all) = (count("late") + count("lost"), node.sum("kunci_renewals_total", &[])?);
    (all >= SAMPLES_MIN && close_calls > all / RENEWALS_PER_FAILURE as f64).then(|| {
        format!("{close_calls} of {all} renewals came in the last third of their lease, or after its end")
    })
}

/// Reports the current lease with the longest TTL, if no lease was ever held for a tenth of that TTL.
pub(super) fn long_ttls(cluster: &ObservedCluster) -> Option<String> {
    let [leases, _] = cluster.locks.as_ref().ok()?;
    let leases: Vec<_> = leases
        .iter()
        .filter(|lease| lease.key.is_none() || lease.ttl_ms != Some(kunci_api::wire::WITHOUT_END_MS))
        .collect();
    let holds = longest_running(cluster)?.buckets("kunci_lease_hold_seconds", &[("end", "released")]);
    let held_ms = leases.iter().filter_map(|lease| lease.held_ms).max()?;
    let longest_ms = quantile_ms(1.0, &holds)?.max(held_ms as f64);
    let (ttl_ms, lease) =
        leases.iter().filter_map(|lease| Some((lease.ttl_ms?, lease))).max_by_key(|(ttl_ms, _)| *ttl_ms)?;
    let is_long = ttl_ms > TTL_MS_SAFE && ttl_ms as f64 > TTL_TO_HOLD_MAX * longest_ms;
    (holds.last()?.1 >= SAMPLES_MIN && is_long).then(|| {
        format!(
            "{} has a TTL of {}, for which others wait if its holder dies; no released lease has lasted more than {}",
            quoted(&lease.resource),
            human(ttl_ms),
            time(longest_ms / 1_000.0)
        )
    })
}

pub(super) fn hot_resources(cluster: &ObservedCluster) -> Vec<String> {
    let long =
        cluster.locks.iter().flat_map(|[_, queues]| queues).filter(|lock| lock.queue_length >= QUEUE_LONG);
    long.map(|lock| format!("{} requests wait for {}", lock.queue_length, quoted(&lock.resource))).collect()
}

fn largest(cluster: &ObservedCluster, metric: &str) -> Option<f64> {
    cluster.nodes.iter().filter_map(|node| node.metric(metric)).reduce(f64::max)
}

/// The metrics of the node that started first. Every node counts the same leases, so this one has counted the most.
fn longest_running(cluster: &ObservedCluster) -> Option<&Scrape> {
    let started = |node: &Scrape| node.sum("process_start_time_seconds", &[]).unwrap_or(f64::INFINITY);
    cluster.metrics().min_by(|one, other| started(one).total_cmp(&started(other)))
}
