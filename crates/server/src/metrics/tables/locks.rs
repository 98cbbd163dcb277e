//! Metrics of leases, keys and queues.

use crate::metrics::row::{Label, Row, Section, Unit, label};
use kunci_api::wire::VerdictReason;

pub(super) const SECTION: Section = Section { title: "Locks", rows: ROWS, below: BELOW };

const BELOW: &str = "
A request for several resources counts for each of them among the leases, waiters, grants and events. A transfer is an event
`transferred` and a grant.
";

const MODE: Label = label("mode", "`exclusive`, `shared`, `permits`");

const REASON: Label = label(
    "reason",
    "`no_cluster`, `removed`, `no_quorum`, `no_leader`, `cell_unconfirmed`, `storage_low`, `closed`, `over_limit`",
);

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_granting",
        &[],
        "1 while the cluster grants locks, as far as this node knows. It is the `verdict` of `GET /cluster`.",
        |from, out| out.add_flag(from.verdict.granting),
    ),
    Row::gauge(
        "kunci_not_granting",
        &[REASON],
        "1 for each reason for which no lock is granted, and 0 for the others.",
        |from, out| {
            for reason in VerdictReason::ALL {
                let holds = from.verdict.reasons.iter().any(|notice| notice.reason() == Some(*reason));
                out.under(&[("reason", reason.as_str())], holds.into());
            }
        },
    ),
    Row::gauge(
        "kunci_leases",
        &[],
        "Current leases, plus `kunci_keys`. A lock with several holders has a lease for each.",
        |from, out| {
            from.member
                .iter()
                .for_each(|member| out.one(member.status.counts.held + member.service.key_counts().0));
        },
    ),
    Row::gauge("kunci_leases_by_mode", &[MODE], "Current leases of each mode, without keys.", |from, out| {
        let held = from.member.iter().flat_map(|member| member.readings.held_by_mode);
        held.for_each(|(mode, count)| out.under(&[("mode", mode.as_str())], count));
    }),
    Row::gauge("kunci_keys", &[], "Keys of Redis and etcd clients, and ephemeral znodes.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.key_counts().0));
    }),
    Row::gauge("kunci_sessions", &[], "Sessions of all protocols.", |from, out| {
        for service in from.member.iter().map(|member| member.service) {
            out.one(service.native_session_counts().0 + service.key_counts().1 + service.tree_counts().1);
        }
    }),
    Row::gauge("kunci_etcd_sessions", &[], "Leases of etcd clients.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.key_counts().1));
    }),
    Row::gauge("kunci_znodes", &[], "Znodes that ZooKeeper clients have created.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.tree_counts().0));
    }),
    Row::gauge("kunci_zookeeper_sessions", &[], "Sessions of ZooKeeper clients.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.tree_counts().1));
    }),
    Row::gauge("kunci_native_sessions", &[], "Native sessions.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.native_session_counts().0));
    }),
    Row::gauge("kunci_native_session_leases", &[], "Leases in native sessions.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.native_session_counts().1));
    }),
    Row::counter(
        "kunci_native_sessions_ended_total",
        &[label("end", "`released`, `expired`, `forced`, `exited`")],
        "Native sessions that ended.",
        |from, out| {
            let ends = from.member.iter().flat_map(|member| member.service.measures().sessions_by_end());
            ends.for_each(|(end, count)| out.under(&[("end", end)], count));
        },
    ),
    Row::gauge("kunci_closures", &[], "Closures (maintenance blocks) in force.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.readings.closures));
    }),
    Row::gauge("kunci_waiters", &[], "Requests that wait in a queue.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.status.counts.waiters));
    }),
    Row::gauge("kunci_contended_resources", &[], "Resources with a queue.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.readings.contended));
    }),
    Row::gauge(
        "kunci_remembered_requests",
        &[],
        "Requests whose outcome is remembered, so that a retried request takes effect only once.",
        |from, out| from.member.iter().for_each(|member| out.one(member.status.counts.requests)),
    ),
    Row::gauge(
        "kunci_state_bytes",
        &[],
        "Size of the leases, lock-delays, waiters, keys, jobs and remembered requests, as counted for the policy's `stateBytesMax`.",
        |from, out| from.member.iter().for_each(|member| out.one(member.service.state_bytes())),
    ),
    Row::gauge(
        "kunci_revision",
        &[],
        "The cluster's revision, which grows with each event. No fencing token is larger.",
        |from, out| from.member.iter().for_each(|member| out.one(member.status.revision.get())),
    ),
    Row::counter(
        "kunci_events_total",
        &[label("kind", "")],
        "Events that were applied, by kind as in `GET /events`: `queued`, `granted`, `changed`, `released`, `expired`, `forced`, \
         `abandoned`, `transferred`, `timed_out`, `cancelled`, `dropped`, `closed`, `opened`, `policy_changed`, \
         `revision_raised`, `access_changed`.",
        |from, out| {
            let kinds = from.member.iter().flat_map(|member| member.service.measures().events_by_kind());
            kinds.for_each(|(kind, count)| out.under(&[("kind", kind)], count));
        },
    ),
    Row::counter("kunci_grants_total", &[MODE], "Grants of each mode.", |from, out| {
        let grants = from.member.iter().flat_map(|member| member.service.measures().grants_by_mode());
        grants.for_each(|(mode, count)| out.under(&[("mode", mode)], count));
    }),
    Row::counter("kunci_handoffs_total", &[], "Grants to a request that had waited.", |from, out| {
        from.member.iter().for_each(|member| out.one(member.service.measures().handoffs.get()));
    }),
    Row::counter(
        "kunci_renewals_total",
        &[label("outcome", "`renewed`, `late`, `lost`, `rejected`")],
        "Renewals of leases. `late`: the lease had less than a third of its duration left. `lost`: the lease had ended, or \
         wasn't the caller's. `rejected`: the policy doesn't allow the duration.",
        |from, out| {
            let Some(member) = &from.member else { return };
            let measures = member.service.measures();
            for (outcome, count) in [
                ("renewed", &measures.renewed),
                ("late", &measures.renewed_late),
                ("lost", &measures.renewals_lost),
                ("rejected", &measures.renewals_rejected),
            ] {
                out.under(&[("outcome", outcome)], count.get());
            }
        },
    ),
    Row::histogram(
        "kunci_lease_wait_seconds",
        &[label("end", "`granted`, `timed_out`, `cancelled`, `dropped`")],
        "How long requests waited in the queue, by how the wait ended, in cluster time.",
        |from, out| {
            let waits = from.member.iter().flat_map(|member| member.service.measures().waits_by_end());
            waits.for_each(|(end, spread)| out.spread(&[("end", end)], Unit::Millis, spread));
        },
    ),
    Row::histogram(
        "kunci_lease_hold_seconds",
        &[label("end", "`released`, `expired`, `forced`, `abandoned`, `transferred`")],
        "How long leases lasted, by how they ended, in cluster time.",
        |from, out| {
            let holds = from.member.iter().flat_map(|member| member.service.measures().holds_by_end());
            holds.for_each(|(end, spread)| out.spread(&[("end", end)], Unit::Millis, spread));
        },
    ),
];
