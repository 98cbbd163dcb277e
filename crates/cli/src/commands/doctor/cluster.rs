//! Checks the cluster as a whole, and how its clients use it.

use super::finding::{DoctorFinding, time};
use crate::duration::human;
use crate::output::quoted;
use crate::scrape::{Scrape, quantile_ms};
use kunci_api::{ClusterBody, ListedBody};

/// The longest time without a backup that isn't reported, as in the alert `KunciBackupOld`.
const BACKUP_SECONDS_MAX: f64 = 26.0 * 3_600.0;
/// The fewest leases or renewals from which a finding about TTLs is drawn.
const SAMPLES_MIN: f64 = 100.0;
/// A TTL up to this is never reported as too long: with a shorter one, pauses and leader changes would end leases.
const TTL_MS_SAFE: u64 = 60_000;
/// A queue from this length on makes its last waiter wait for long, however fast the holders are.
const QUEUE_LONG: u64 = 16;

/// Reports the cluster's own warnings, and members whose failure zone is unknown.
pub(super) fn members(cluster: &ClusterBody) -> Vec<DoctorFinding> {
    let advice = match cluster.is_best_effort() {
        true => {
            "aim at two or more healthy nodes, in different zones and on a steady network; see docs/availability.md"
        }
        false => {
            "aim at three or five healthy voters, each in a zone of its own; `kunci cluster --help` shows how"
        }
    };
    let mut findings: Vec<_> = cluster
        .warnings
        .iter()
        .map(|warning| DoctorFinding::new("members", warning.clone(), advice))
        .collect();
    if cluster.cluster_id.is_none() {
        let found = "this node belongs to no cluster".to_owned();
        findings.push(DoctorFinding::new("members", found, "run `kunci cluster form`"));
    }
    let heard = cluster.nodes.iter().filter(|node| !node.address.is_empty());
    let without_zone = heard.filter(|node| node.zone.is_none() && cluster.nodes.len() > 1);
    findings.extend(without_zone.map(|node| {
        let found = "it names no zone, so nobody is warned if it shares one with another member".to_owned();
        DoctorFinding::new("members", found, "start it with --zone").of_node(node.id)
    }));
    findings
}

/// Reports a missing recent backup. A node knows only the backups since its start, so only that time counts.
pub(super) fn backups(nodes: &[Scrape]) -> Option<DoctorFinding> {
    let without_backup = |node: &Scrape| {
        let started = node.sum("process_start_time_seconds", &[])?;
        let since = node.sum("kunci_backup_time_seconds", &[])?.max(started);
        Some(node.sum("kunci_wall_time_seconds", &[])? - since)
    };
    let least =
        nodes.iter().filter_map(without_backup).reduce(f64::min).filter(|age| *age > BACKUP_SECONDS_MAX)?;
    let found = format!("no backup was saved in the last {}", time(least));
    Some(DoctorFinding::new(
        "backup",
        found,
        "run `kunci backup save` each night; deploy/systemd has a timer",
    ))
}

/// Reports renewals that come just in time or too late.
pub(super) fn short_ttls(nodes: &[Scrape]) -> Option<DoctorFinding> {
    let node = longest_running(nodes)?;
    let count = |outcome| node.sum("kunci_renewals_total", &[("outcome", outcome)]).unwrap_or(0.0);
    let (close_calls, all) = (count("late") + count("lost"), node.sum("kunci_renewals_total", &[])?);
    (all >= SAMPLES_MIN && close_calls > all / 20.0).then(|| {
        let found = format!(
            "{close_calls} of {all} renewals came in the last third of their lease, or after its end"
        );
        DoctorFinding::new("short_ttl", found, "use a longer TTL, or find out what makes the holders pause")
    })
}

/// Reports the current lease with the longest TTL, if no lease was ever held for a tenth of that TTL.
pub(super) fn long_ttls(nodes: &[Scrape], leases: &[ListedBody]) -> Option<DoctorFinding> {
    let holds = longest_running(nodes)?.buckets("kunci_lease_hold_seconds", &[("end", "released")]);
    let held_ms = leases.iter().filter_map(|lease| lease.held_ms).max()?;
    let longest_ms = quantile_ms(1.0, &holds)?.max(held_ms as f64);
    let (ttl_ms, lease) =
        leases.iter().filter_map(|lease| Some((lease.ttl_ms?, lease))).max_by_key(|(ttl_ms, _)| *ttl_ms)?;
    (holds.last()?.1 >= SAMPLES_MIN && ttl_ms > TTL_MS_SAFE && ttl_ms as f64 > 10.0 * longest_ms).then(|| {
        let found = format!(
            "{} has a TTL of {}, for which others wait if its holder dies; no released lease has lasted more than {}",
            quoted(&lease.resource),
            human(ttl_ms),
            time(longest_ms / 1_000.0)
        );
        DoctorFinding::new("long_ttl", found, "use a shorter TTL; the libraries and `kunci exec` renew a lease for as long as it is needed")
    })
}

pub(super) fn hot_resource(lock: &ListedBody) -> Option<DoctorFinding> {
    (lock.queue_length >= QUEUE_LONG).then(|| {
        let found = format!("{} requests wait for {}", lock.queue_length, quoted(&lock.resource));
        let advice = "see with `kunci status` whether its holder hangs; if not, lock smaller parts, or let readers share it";
        DoctorFinding::new("hot_resource", found, advice)
    })
}

/// The metrics of the node that started first. Every node counts the same leases, so this one has counted the most.
fn longest_running(nodes: &[Scrape]) -> Option<&Scrape> {
    let started = |node: &Scrape| node.sum("process_start_time_seconds", &[]).unwrap_or(f64::INFINITY);
    nodes.iter().min_by(|one, other| started(one).total_cmp(&started(other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_old_only_if_no_node_can_have_sent_one_lately() {
        let node = |(started_hour, backup_hour): (u64, u64)| {
            let [now, started, backup] = [100, started_hour, backup_hour].map(|hour| hour * 3_600);
            Scrape::read(&format!(
                "kunci_wall_time_seconds {now}\nprocess_start_time_seconds {started}\nkunci_backup_time_seconds {backup}"
            ))
        };
        let found = |nodes: [(u64, u64); 2]| backups(&nodes.map(node)).map(|finding| finding.found);

        assert_eq!(found([(1, 0), (1, 73)]).unwrap(), "no backup was saved in the last 27h00m");
        assert_eq!(found([(1, 0), (1, 74)]), None);
        assert_eq!(found([(1, 0), (90, 0)]), None, "it may have sent one before its restart");
    }

    #[test]
    fn ttls_are_short_when_more_than_one_renewal_in_twenty_is_late_or_lost() {
        let found = |counts: [u64; 3]| {
            let lines = ["renewed", "late", "lost"].into_iter().zip(counts);
            let text: String = lines
                .map(|(outcome, count)| format!("kunci_renewals_total{{outcome=\"{outcome}\"}} {count}\n"))
                .collect();
            short_ttls(&[Scrape::read(&text)]).map(|finding| finding.found)
        };

        assert!(found([94, 5, 1]).unwrap().starts_with("6 of 100 renewals"));
        assert_eq!((found([95, 5, 0]), found([50, 49, 0])), (None, None));
    }
}
