//! Checks one node's machine by its metrics. A metric that the node doesn't have leads to no finding.

use super::finding::{DoctorFinding, time};
use crate::scrape::{Scrape, quantile_ms};

/// How long a node's clocks may run at different speeds, as in the alert `KunciClocksDisagree`. A time daemon that corrects the
/// clock needs less.
const CLOCKS_DISAGREE_SECONDS_MAX: f64 = 1_200.0;
/// The limit for the 99th percentile of disk syncs: the interval of a leader's heartbeats.
const SYNC_MS_MAX: f64 = 50.0;
/// Fewer samples give no meaningful p99.
const SYNCS_MIN: f64 = 100.0;
/// Open files beside the connections of clients: the log, snapshots, the audit log and other members.
const OWN_FILES: f64 = 256.0;
const MIB: f64 = 1_048_576.0;
/// A certificate that expires sooner than this is reported, as in the alert `KunciCertificateEnding`.
const CERTIFICATE_SECONDS_MIN: f64 = 14.0 * 86_400.0;

/// All findings about a node.
pub(super) fn findings(node_id: u64, node: &Scrape) -> impl Iterator<Item = DoctorFinding> {
    let all = [clock(node), disk(node), open_files(node), swap(node)];
    let certificates = ["clients", "members"].map(|whom| certificate(node, whom));
    all.into_iter().chain(certificates).flatten().map(move |finding| finding.of_node(node_id))
}

fn clock(node: &Scrape) -> Option<DoctorFinding> {
    let disagreed = node.sum("kunci_clocks_disagree_seconds_total", &[])?;
    let running = node.sum("kunci_wall_time_seconds", &[])? - node.sum("process_start_time_seconds", &[])?;
    // The limit grows with uptime, because the small corrections of a healthy clock add up over months.
    (disagreed > CLOCKS_DISAGREE_SECONDS_MAX.max(running / 10.0)).then(|| {
        let found = format!(
            "its clocks ran at different speeds for {} of {}, so leases may end too early while it leads",
            time(disagreed),
            time(running)
        );
        DoctorFinding::new(
            "clock",
            found,
            "look at `chronyc tracking`; restart or move a virtual machine whose frequency is far off",
        )
    })
}

fn disk(node: &Scrape) -> Option<DoctorFinding> {
    let syncs = node.buckets("kunci_fsync_duration_seconds", &[]);
    let p99_ms = quantile_ms(0.99, &syncs)?;
    (syncs.last()?.1 >= SYNCS_MIN && p99_ms > SYNC_MS_MAX).then(|| {
        let found = format!(
            "one sync in a hundred takes {p99_ms:.0} ms or more, expected at most the {SYNC_MS_MAX} ms between two heartbeats"
        );
        DoctorFinding::new("disk", found, "give the data directory a faster disk, or one that nothing else writes to")
    })
}

fn open_files(node: &Scrape) -> Option<DoctorFinding> {
    let (allowed, connections) = (node.sum("process_max_fds", &[])?, node.sum("kunci_connections_max", &[])?);
    (allowed < connections + OWN_FILES).then(|| {
        let found = format!(
            "it may open {allowed} files and accepts {connections} connections, so clients can leave none for its log"
        );
        let advice = "raise the hard limit (LimitNOFILE= of systemd, --ulimit nofile= of a container), or lower the settings that \
                      end in connections_max";
        DoctorFinding::new("open_files", found, advice)
    })
}

fn swap(node: &Scrape) -> Option<DoctorFinding> {
    let swapped = node.sum("kunci_swapped_bytes", &[]).filter(|bytes| *bytes >= MIB)?;
    let found =
        format!("{:.0} MiB of its memory are swapped out, and it stalls when it needs them", swapped / MIB);
    Some(DoctorFinding::new(
        "swap",
        found,
        "keep it out of swap (MemorySwapMax=0 of systemd), or give the machine more memory",
    ))
}

fn certificate(node: &Scrape, whom: &str) -> Option<DoctorFinding> {
    let left = node.sum("kunci_certificate_ends_seconds", &[("for", whom)])?;
    (left < CERTIFICATE_SECONDS_MIN).then(|| {
        let end = if left > 0.0 { format!("ends in {}", time(left)) } else { "has ended".to_owned() };
        let advice = "make a new one (`kunci cert node ID --replace`) and copy both files to the node, which takes them up";
        DoctorFinding::new("certificate", format!("its certificate for {whom} {end}"), advice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that has run for a day, and is just within every limit.
    const SOUND: &str = r#"
kunci_wall_time_seconds 87400
process_start_time_seconds 1000
kunci_clocks_disagree_seconds_total 8640
kunci_fsync_duration_seconds_bucket{le="0.05"} 990
kunci_fsync_duration_seconds_bucket{le="0.1"} 1000
kunci_fsync_duration_seconds_bucket{le="+Inf"} 1000
process_max_fds 20256
kunci_connections_max{protocol="http"} 10000
kunci_connections_max{protocol="native"} 10000
kunci_swapped_bytes 4096
kunci_certificate_ends_seconds{for="clients"} 1209600
kunci_certificate_ends_seconds{for="members"} +Inf
"#;

    #[test]
    fn each_limit_that_is_passed_is_one_finding() {
        let with = |old: &str, new: &str| {
            let found = findings(1, &Scrape::read(&SOUND.replace(old, new))).collect::<Vec<_>>();
            found.iter().map(|finding| format!("{}: {}", finding.kind, finding.found)).collect::<Vec<_>>()
        };
        assert_eq!(with("nothing", ""), [""; 0]);
        assert_eq!(with(SOUND, ""), [""; 0]);
        for (old, new, wanted) in [
            (" 8640\n", " 8700\n", "clock: its clocks ran at different speeds for 2h25m of 24h00m"),
            (" 990", " 980", "disk: one sync in a hundred takes 75 ms or more"),
            (" 20256", " 20255", "open_files: it may open 20255 files and accepts 20000 connections"),
            (" 4096", " 3145728", "swap: 3 MiB of its memory"),
            (" 1209600", " 7200", "certificate: its certificate for clients ends in 2h00m"),
            ("} +Inf", "} 0", "certificate: its certificate for members has ended"),
        ] {
            let found = with(old, new);
            assert!(found.len() == 1 && found[0].starts_with(wanted), "{wanted}: {found:?}");
        }
    }
}
