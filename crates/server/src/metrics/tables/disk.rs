//! Metrics of the log files, snapshots, backups and free disk space.

use crate::metrics::row::{Row, Section, Unit};
use kunci_replica::DISK_RESERVE_BYTES;

pub(super) const SECTION: Section = Section { title: "Disk", rows: ROWS, below: "" };

const ROWS: &[Row] = &[
    Row::histogram(
        "kunci_fsync_duration_seconds",
        &[],
        "How long a sync of the log to the disk took.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.spread(&[], Unit::Micros, member.service.syncs_took()));
        },
    ),
    Row::gauge("kunci_log_bytes", &[], "Size of the log's files.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.readings.log_bytes));
    }),
    Row::gauge("kunci_snapshot_bytes", &[], "Size of the newest snapshot.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.readings.snapshot_bytes));
    }),
    Row::gauge(
        "kunci_snapshot_index",
        &[],
        "Index of the last log entry in the newest snapshot.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.readings.snapshot_index.get()));
        },
    ),
    Row::counter(
        "kunci_snapshots_received_total",
        &[],
        "Snapshots that this node received from the leader because it was too far behind.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.one(member.service.measures().snapshots_received.get()));
        },
    ),
    Row::histogram(
        "kunci_snapshot_duration_seconds",
        &[],
        "How long writing a snapshot of this node's state took.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.spread(&[], Unit::Micros, &member.service.measures().snapshot));
        },
    ),
    Row::counter(
        "kunci_backups_total",
        &[],
        "Complete backups that this node has sent as the leader.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.counters().backups.get()));
        },
    ),
    Row::gauge(
        "kunci_backup_time_seconds",
        &[],
        "When this node last sent a complete backup, in seconds since 1970; 0 before the first.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.one_in(Unit::Millis, member.service.counters().last_backup_ms()));
        },
    ),
    Row::gauge(
        "kunci_disk_free_bytes",
        &[],
        "Free space on the disk of the data directory, measured once a second.",
        |from, out| from.member.iter().for_each(|member| out.one(member.readings.disk_free_bytes)),
    ),
    Row::gauge(
        "kunci_disk_reserve_bytes",
        &[],
        "With less free space than this, new acquires are refused.",
        |_, out| out.one(DISK_RESERVE_BYTES),
    ),
    Row::gauge(
        "kunci_disk_stuck",
        &[],
        "1 while a sync to the disk takes longer than a second.",
        |from, out| {
            from.member.iter().for_each(|member| out.add_flag(member.readings.disk_stuck));
        },
    ),
];
