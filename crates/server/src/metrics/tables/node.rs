//! Metrics of the node's identity, certificates and process.

use crate::certificates::Certificates;
use crate::metrics::row::{Row, Section, Unit, label};

pub(super) const SECTION: Section = Section { title: "The node", rows: ROWS, below: "" };

const ROWS: &[Row] = &[
    Row::gauge("kunci_build_info", &[label("version", "")], "Always 1.", |_, out| {
        out.under(&[("version", env!("CARGO_PKG_VERSION"))], 1);
    }),
    Row::gauge(
        "kunci_node_info",
        &[label("cluster", ""), label("node", "")],
        "Always 1, once the node belongs to a cluster. The labels are the ids of the cluster and the node.",
        |from, out| {
            if let Some(member) = &from.member {
                let (cluster, node) =
                    (member.status.cluster_id.to_string(), member.status.node_id.to_string());
                out.under(&[("cluster", &cluster), ("node", &node)], 1);
            }
        },
    ),
    Row::counter(
        "kunci_log_lines_dropped_total",
        &[],
        "Log lines that were dropped because standard error wasn't read in time.",
        |_, out| out.one(crate::stderr::dropped()),
    ),
    Row::gauge(
        "kunci_certificate_ends_seconds",
        &[label("for", "`clients`, `members`")],
        "Time until this node's certificate expires: 0 once it has expired, infinite if there is no certificate.",
        |from, out| {
            let ends = from.certificates.map(Certificates::ends).unwrap_or_default();
            for (whom, end) in ["clients", "members"].into_iter().zip(ends) {
                let left = end.map(|end| Unit::One.shown(end.saturating_sub(from.wall_ms / 1_000)));
                out.labelled(&[("for", whom)], left.unwrap_or(f64::INFINITY));
            }
        },
    ),
    Row::gauge(
        "kunci_access_token_ends_seconds",
        &[],
        "Time until the cluster's next access token ends; infinite if none has an end. Logins to the dashboard don't count.",
        |from, out| {
            let Some(member) = &from.member else { return };
            let left = member.service.next_token_end_ms().map(|ms| Unit::Millis.shown(ms));
            out.labelled(&[], left.unwrap_or(f64::INFINITY));
        },
    ),
    Row::counter(
        "kunci_certificate_reloads_total",
        &[label("outcome", "`taken_up`, `refused`")],
        "Changes of the TLS files that this node loaded (`taken_up`) or couldn't use (`refused`).",
        |from, out| {
            let reloads = from.certificates.map(Certificates::reloads).unwrap_or_default();
            for (outcome, count) in ["taken_up", "refused"].into_iter().zip(reloads) {
                out.under(&[("outcome", outcome)], count);
            }
        },
    ),
    Row::gauge(
        "process_start_time_seconds",
        &[],
        "When the process started, in seconds since 1970.",
        |from, out| from.process.iter().for_each(|process| out.one_in(Unit::Millis, process.started_ms)),
    ),
    Row::counter(
        "process_cpu_seconds_total",
        &[],
        "Processor time that the process has used.",
        |from, out| from.process.iter().for_each(|process| out.one_in(Unit::Millis, process.cpu_ms)),
    ),
    Row::gauge(
        "process_resident_memory_bytes",
        &[],
        "Physical memory that the process uses.",
        |from, out| {
            from.process.iter().for_each(|process| out.one(process.resident_bytes));
        },
    ),
    Row::gauge("process_virtual_memory_bytes", &[], "Address space that the process uses.", |from, out| {
        from.process.iter().for_each(|process| out.one(process.virtual_bytes));
    }),
    Row::gauge("kunci_swapped_bytes", &[], "Memory of the process that is swapped out.", |from, out| {
        from.process.iter().filter_map(|process| process.swapped_bytes).for_each(|bytes| out.one(bytes));
    }),
    Row::gauge("process_threads", &[], "Threads of the process.", |from, out| {
        from.process.iter().for_each(|process| out.one(process.threads));
    }),
    Row::gauge("process_open_fds", &[], "Files and sockets that the process has open.", |from, out| {
        from.process.iter().for_each(|process| out.one(process.open_files));
    }),
    Row::gauge(
        "process_max_fds",
        &[],
        "How many files and sockets the process may have open.",
        |from, out| {
            from.process.iter().for_each(|process| out.one(process.open_files_max));
        },
    ),
];
