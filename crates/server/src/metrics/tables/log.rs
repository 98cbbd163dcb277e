//! Metrics of batching, committing and applying log entries.

use crate::metrics::row::{Row, Section, Unit, label};

pub(super) const SECTION: Section = Section { title: "Log", rows: ROWS, below: "" };

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_batcher_queue",
        &[label("kind", "`renewals`, `others`")],
        "Commands that wait to be batched into a log entry.",
        |from, out| {
            let Some(member) = &from.member else { return };
            let readings = &member.readings;
            for (kind, queued) in [("renewals", readings.renewals_queued), ("others", readings.others_queued)]
            {
                out.under(&[("kind", kind)], u64::try_from(queued).unwrap_or(u64::MAX));
            }
        },
    ),
    Row::gauge(
        "kunci_batcher_in_flight",
        &[],
        "Entries that were proposed and aren't committed yet.",
        |from, out| {
            let in_flight = from.member.iter().map(|member| member.readings.in_flight);
            in_flight.for_each(|entries| out.one(u64::try_from(entries).unwrap_or(u64::MAX)));
        },
    ),
    Row::histogram("kunci_batch_commands", &[], "Commands in one entry.", |from, out| {
        let members = from.member.iter();
        members.for_each(|member| out.spread(&[], Unit::One, &member.service.measures().batch_commands));
    }),
    Row::histogram(
        "kunci_commit_duration_seconds",
        &[],
        "How long it took from proposing an entry until it was applied and, in a quorum cluster, stored by a majority.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.spread(&[], Unit::Micros, &member.service.measures().commit));
        },
    ),
    Row::histogram("kunci_apply_duration_seconds", &[], "How long applying one entry took.", |from, out| {
        let members = from.member.iter();
        members.for_each(|member| out.spread(&[], Unit::Micros, &member.service.measures().apply));
    }),
    Row::counter("kunci_applied_entries_total", &[], "Applied entries that had commands.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.measures().applied_entries.get()));
    }),
    Row::counter("kunci_applied_bytes_total", &[], "Bytes of the applied entries.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.measures().applied_bytes.get()));
    }),
    Row::gauge("kunci_log_last_index", &[], "Index of the last entry in this node's log.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.readings.last_index.get()));
    }),
    Row::gauge(
        "kunci_committed_index",
        &[],
        "Index of the last entry that this node knows to be committed.",
        |from, out| from.member.iter().for_each(|member| out.one(member.readings.committed_index.get())),
    ),
    Row::gauge(
        "kunci_applied_index",
        &[],
        "Index of the last entry that this node has applied.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.status.applied_index.get()));
        },
    ),
    Row::gauge(
        "kunci_apply_lag_entries",
        &[],
        "Entries that this node knows to be committed and hasn't applied. A node that is cut off doesn't know of new \
         ones, so compare `kunci_applied_index` across the nodes, too.",
        |from, out| {
            let Some(member) = &from.member else { return };
            out.one(member.status.applied_index.lag_behind(member.readings.committed_index));
        },
    ),
];
