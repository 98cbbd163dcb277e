//! Checks one node. A number that the node doesn't have leads to no finding.

use super::finding::time;
use super::observe::ObservedNode;
use crate::cluster::scrape::quantile_ms;
use crate::text::duration::human;

/// How long a node's clocks may run at different speeds. A time daemon that corrects the clock needs less.
pub(super) const CLOCKS_DISAGREE_SECONDS_MAX: f64 = 1_200.0;
/// The limit for the 99th percentile of disk syncs: the interval of a leader's heartbeats.
pub(super) const SYNC_MS_MAX: f64 = 50.0;
/// Fewer samples give no meaningful p99.
pub(super) const SYNCS_MIN: f64 = 100.0;
/// Open files beside the connections of clients: the log, snapshots, the audit log and other members.
pub(super) const OWN_FILES: f64 = 256.0;
const MIB: f64 = 1_048_576.0;
pub(super) const CERTIFICATE_SECONDS_MIN: f64 = 14.0 * 86_400.0;
/// A disk is filling if it has less free space than this many times its reserve.
pub(super) const FREE_RESERVES_MIN: f64 = 8.0;
/// With this many times its reserve free, a disk may fill at any pace.
pub(super) const FREE_RESERVES_AMPLE: f64 = 256.0;
/// One sync in this many may be slow.
pub(super) const SYNCS_PER_SLOW_ONE: u64 = 100;

impl ObservedNode {
    pub(super) fn metric(&self, name: &str) -> Option<f64> {
        self.metrics.sum(name, &[])
    }

    /// Whether the cluster lists its disk in this state, which is known also of a node that can't be asked.
    fn has_disk(&self, state: &str) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.disk.as_deref() == Some(state))
    }

    /// The free bytes of its disk, and the least with which it grants.
    fn room(&self) -> Option<(f64, f64)> {
        self.metric("kunci_disk_free_bytes").zip(self.metric("kunci_disk_reserve_bytes"))
    }
}

pub(super) fn unreached(node: &ObservedNode) -> Option<String> {
    Some(format!("its machine can't be looked at: {}", node.unreached.as_ref()?))
}

/// Reports a voter without data. A learner has no data either while it joins, and the cluster's own warnings name it. A node of a
/// priority cluster joins again by itself.
pub(super) fn data_lost(node: &ObservedNode) -> Option<String> {
    let view = node.view.as_ref().filter(|view| !view.is_best_effort())?;
    (node.id != 0 && node.listed.as_ref()?.role != "learner" && view.cluster_id.is_none())
        .then(|| "it runs with an empty data directory".to_owned())
}

pub(super) fn without_zone(node: &ObservedNode) -> Option<String> {
    (node.listed.as_ref()?.zone.is_none() && node.view.as_ref()?.nodes.len() > 1)
        .then(|| "it names no zone, so nobody is warned if it shares one with another member".to_owned())
}

pub(super) fn state_differs(node: &ObservedNode) -> Option<String> {
    (node.recent.as_ref()?.digests_differed > 0)
        .then(|| "its state differs from another member's, so one of them may grant a held lock".to_owned())
}

pub(super) fn clock(node: &ObservedNode) -> Option<String> {
    let lately = node.recent.as_ref().map_or(0, |recent| recent.clocks_disagreed_ms);
    let disagreed = node.metric("kunci_clocks_disagree_seconds_total")?;
    let running = node.metric("kunci_wall_time_seconds")? - node.metric("process_start_time_seconds")?;
    let share = if lately as f64 > CLOCKS_DISAGREE_SECONDS_MAX * 1_000.0 {
        format!("{} of the last 30 minutes", human(lately))
    } else if disagreed > CLOCKS_DISAGREE_SECONDS_MAX.max(running / 10.0) {
        // This limit grows with uptime, because the small corrections of a healthy clock add up over months.
        format!("{} of {}", time(disagreed), time(running))
    } else {
        return None;
    };
    Some(format!(
        "its clocks ran at different speeds for {share}, so leases may end too early while it leads"
    ))
}

pub(super) fn disk_full(node: &ObservedNode) -> Option<String> {
    let state = match node.room() {
        Some((free, reserve)) if free < reserve => {
            format!("has {:.0} MiB free, less than {:.0} MiB", free / MIB, reserve / MIB)
        }
        None if node.has_disk("low") => "is nearly full".to_owned(),
        _ => return None,
    };
    Some(format!("its disk {state}, so acquires are refused while it leads"))
}

pub(super) fn disk_filling(node: &ObservedNode) -> Option<String> {
    let (free, reserve) = node.room().filter(|(free, reserve)| free >= reserve)?;
    let filled = node.recent.as_ref().map_or(0, |recent| recent.disk_bytes_filled) as f64;
    let is_full_in_four_hours = free - 8.0 * filled < reserve && free < FREE_RESERVES_AMPLE * reserve;
    let pace = if is_full_in_four_hours { ", and will be full within four hours" } else { "" };
    (free < FREE_RESERVES_MIN * reserve || is_full_in_four_hours)
        .then(|| format!("its disk has only {:.0} MiB free{pace}", free / MIB))
}

pub(super) fn syncs_slow(node: &ObservedNode) -> Option<String> {
    if node.metric("kunci_disk_stuck").map_or(node.has_disk("stuck"), |stuck| stuck > 0.0) {
        return Some("its disk hasn't finished a sync for over a second".to_owned());
    }
    let recent =
        node.recent.as_ref().filter(|recent| recent.slow_syncs > recent.syncs / SYNCS_PER_SLOW_ONE)?;
    Some(format!("{} of {} syncs in the last minute took more than 100 ms", recent.slow_syncs, recent.syncs))
}

pub(super) fn disk_slow(node: &ObservedNode) -> Option<String> {
    let syncs = node.metrics.buckets("kunci_fsync_duration_seconds", &[]);
    let p99_ms = quantile_ms(0.99, &syncs)?;
    (syncs.last()?.1 >= SYNCS_MIN && p99_ms > SYNC_MS_MAX).then(|| {
        format!(
            "one sync in a hundred takes {p99_ms:.0} ms or more, expected at most the {SYNC_MS_MAX} ms between two heartbeats"
        )
    })
}

pub(super) fn open_files(node: &ObservedNode) -> Option<String> {
    let (allowed, connections) = (node.metric("process_max_fds")?, node.metric("kunci_connections_max")?);
    (allowed < connections + OWN_FILES).then(|| {
        format!("it may open {allowed} files and accepts {connections} connections, so clients can leave none for its log")
    })
}

pub(super) fn swap(node: &ObservedNode) -> Option<String> {
    let swapped = node.metric("kunci_swapped_bytes").filter(|bytes| *bytes >= MIB)?;
    Some(format!("{:.0} MiB of its memory are swapped out, and it stalls when it needs them", swapped / MIB))
}

pub(super) fn certificate(node: &ObservedNode) -> Option<String> {
    let ends = ["clients", "members"].map(|whom| {
        let left = node.metrics.sum("kunci_certificate_ends_seconds", &[("for", whom)])?;
        let end = if left > 0.0 { format!("ends in {}", time(left)) } else { "has ended".to_owned() };
        (left < CERTIFICATE_SECONDS_MIN).then(|| format!("its certificate for {whom} {end}"))
    });
    ends.into_iter().flatten().reduce(|one, other| format!("{one}, and {other}"))
}
