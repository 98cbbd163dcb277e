//! Metrics of cluster time and the machine's clocks.

use crate::metrics::row::{Row, Section, Unit};

pub(super) const SECTION: Section = Section { title: "Time", rows: ROWS, below: "" };

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_cluster_time_seconds",
        &[],
        "Cluster time, by which leases expire. The leader reports it as of now, others as of their last applied entry.",
        |from, out| {
            let time = from.member.iter().map(|member| member.readings.cluster_time.as_ms());
            time.for_each(|ms| out.one_in(Unit::Millis, ms));
        },
    ),
    Row::gauge(
        "kunci_wall_time_seconds",
        &[],
        "This node's wall clock at the scrape, in seconds since 1970. No lock depends on it.",
        |from, out| out.one_in(Unit::Millis, from.wall_ms),
    ),
    Row::counter(
        "kunci_cluster_time_skipped_seconds_total",
        &[],
        "Time that cluster time skipped because this node's machine stalled while it led.",
        |from, out| {
            from.member.iter().for_each(|member| out.one_in(Unit::Micros, member.readings.skipped_us));
        },
    ),
    Row::counter(
        "kunci_clocks_disagree_seconds_total",
        &[],
        "Time during which this machine's other clocks went more than 500 ppm faster or slower than the raw monotonic clock, \
         by which leases end. Either a time daemon is correcting the time or, if this lasts, the raw clock is wrong.",
        |from, out| {
            from.member
                .iter()
                .for_each(|member| out.one_in(Unit::Micros, member.readings.clocks_disagreed_us));
        },
    ),
];
