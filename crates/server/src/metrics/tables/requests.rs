//! Metrics of client requests and their outcomes.

use crate::metrics::row::{Row, Section, Unit, label};

pub(super) const SECTION: Section = Section { title: "Requests", rows: ROWS, below: BELOW };

const BELOW: &str = "
`op` is `acquire`, `renew`, `renew_many` (one HTTP call about many leases), `keep` (of a session), `release`, `cancel`, `transfer`,
`force_release` or `read` (status, queue, history, lists, closures, policy). `outcome` is one of:

| outcome | of | meaning |
| --- | --- | --- |
| `granted` | acquire | The caller holds the resource. |
| `queued` | acquire | HTTP 202: the request waits, and the client calls again. |
| `done` | all others | The request took effect, or the answer was read. |
| `refused` | acquire, transfer | `held`, `lock_delay`, `closed` or `waiters_ahead`: the request didn't ask to wait. `done`, `attempts_used` or `other_schedule`: the start of a job had nothing to do. |
| `timed_out` | acquire | The wait was over before the resource was free. |
| `cancelled` | acquire | `cancelled` or `superseded`. |
| `lost` | all | `lease_ended` or `not_holder`: the caller doesn't hold the lease, or not any more. |
| `limited` | all | `over_limit`, `rate_limited`, `overloaded` or `storage_low`: a limit was reached. |
| `unavailable` | all | `no_leader`, `no_quorum`, `not_enabled` or `peer_unreachable`. |
| `moved` | all, native | The client was redirected to the leader. |
| `rejected` | all | Any other error: the request was wrong. |
| `unknown` | all | `outcome_unknown`: the request may have taken effect. |
| `gone` | acquire | The client went away before its answer. |

For `redis`, `etcd` and `zookeeper` a request is one transaction, one pipeline, or one call about a session; a script may make several. It is an `acquire`
when it would create a key or a session, a `renew` when it puts a key that is there or keeps a session alive, and a `release`
when it ends either. When its compares fail or its session is gone, an `acquire` is `refused` and the others are `lost`. For `redis` they are all `refused`, because the
compares are the node's own: they fail when clients compete for a key, and the node then runs the command again.
";

const ROWS: &[Row] = &[
    Row::counter(
        "kunci_requests_total",
        &[label("protocol", "`http`, `native`"), label("op", ""), label("outcome", "")],
        "Requests that were answered. Every outcome has a series from the start, even one that this `op` can't have.",
        |from, out| {
            for (protocol, measures) in from.protocols() {
                for (op, outcome, took) in measures.requests.all() {
                    let labels = [("protocol", protocol), ("op", op.name()), ("outcome", outcome.name())];
                    out.under(&labels, took.count());
                }
            }
        },
    ),
    Row::histogram(
        "kunci_request_duration_seconds",
        &[label("protocol", "`http`, `native`"), label("op", ""), label("outcome", "")],
        "Time from a request's arrival to its response, including any wait in the queue. A rare outcome appears only once it \
         has happened, so base alerts on `kunci_requests_total`.",
        |from, out| {
            for (protocol, measures) in from.protocols() {
                for (op, outcome, took) in measures.requests.shown() {
                    let labels = [("protocol", protocol), ("op", op.name()), ("outcome", outcome.name())];
                    out.spread(&labels, Unit::Micros, took);
                }
            }
        },
    ),
    Row::counter(
        "kunci_refusals_total",
        &[label("code", "")],
        "Errors that this node returned, by their code in [errors.md](errors.md).",
        |from, out| {
            let refusals = from.member.iter().flat_map(|member| member.service.counters().refusals());
            refusals.for_each(|(code, count)| out.under(&[("code", code.as_str())], count));
        },
    ),
    Row::counter(
        "kunci_trial_refusals_total",
        &[label("code", "`unauthenticated`, `forbidden`")],
        "Calls that were let through in the access mode `trial`, and will be refused with this code once access is required.",
        |from, out| {
            let refusals = from.member.iter().flat_map(|member| member.service.counters().in_trial());
            refusals.for_each(|(code, count)| out.under(&[("code", code.as_str())], count));
        },
    ),
    Row::counter(
        "kunci_limits_hit_total",
        &[label("limit", "")],
        "Requests refused because of a limit. `limit` is the limit's name in the policy, `closures`, or a limit of this node: \
         `batcher_queue`, `storage`, `event_streams`, `http_connections`, `native_connections`, `redis_connections`, `etcd_connections`, \
         `zookeeper_connections`, `native_unread_answers`, `native_bad_lines`.",
        |from, out| {
            if let Some(member) = &from.member {
                let counters = member.service.counters();
                counters.limits().for_each(|(limit, count)| out.under(&[("limit", limit)], count));
                out.under(&[("limit", "batcher_queue")], member.service.measures().batcher_full.get());
            }
            out.under(&[("limit", "event_streams")], from.more.streams_too_many);
            for (protocol, measures) in from.protocols() {
                out.under(&[("limit", &format!("{protocol}_connections"))], measures.too_many.get());
            }
            if let Some(native) = from.native {
                out.under(&[("limit", "native_unread_answers")], native.unread.get());
                out.under(&[("limit", "native_bad_lines")], native.bad_lines.get());
            }
        },
    ),
    Row::counter(
        "kunci_fencing_rejections_total",
        &[],
        "Stale tokens that protected resources reported to this node.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.counters().fencing_rejections()));
        },
    ),
    Row::counter(
        "kunci_slow_requests_total",
        &[],
        "Requests that this node took longer than `slow_request_ms` to decide. Its log says where they spent their time.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.measures().slow_requests.get()));
        },
    ),
    Row::gauge(
        "kunci_waiting_calls",
        &[],
        "Acquires that wait in a lock's queue for their answer from this node.",
        |from, out| {
            let waiting = from.member.iter().map(|member| member.service.waiting_calls());
            waiting.for_each(|calls| out.one(u64::try_from(calls).unwrap_or(u64::MAX)));
        },
    ),
    Row::counter(
        "kunci_http_answers_total",
        &[label("class", "`1xx` to `5xx`")],
        "HTTP responses by status class.",
        |from, out| {
            for (class, count) in &from.more.answers {
                out.under(&[("class", &format!("{class}xx"))], *count);
            }
        },
    ),
    Row::counter(
        "kunci_http_passed_on_total",
        &[],
        "Calls forwarded to the leader. A call that is retried after a change of leader counts again.",
        |from, out| out.one(from.more.passed_on),
    ),
    Row::gauge("kunci_event_streams", &[], "Open streams of events.", |from, out| {
        out.one(u64::try_from(from.more.streams).unwrap_or(u64::MAX));
    }),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::requests::{RequestOperation, RequestOutcome};
    use kunci_api::wire::Code;

    #[test]
    fn the_page_explains_every_outcome_and_the_codes_behind_it() {
        for outcome in RequestOutcome::ALL {
            let row = format!("\n| `{}` | ", outcome.name());
            assert!(BELOW.contains(&row), "{outcome:?}");
        }
        for code in Code::ALL.iter() {
            let outcome = RequestOutcome::refused(*code);
            let row =
                BELOW.lines().find(|line| line.starts_with(&format!("| `{}`", outcome.name()))).unwrap();
            let is_said = outcome == RequestOutcome::Rejected
                || outcome == RequestOutcome::TimedOut
                || row.contains(&format!("`{}`", code.as_str()));
            assert!(is_said, "{code:?} isn't in: {row}");
        }
        for op in RequestOperation::ALL {
            assert!(BELOW.contains(&format!("`{}`", op.name())), "{op:?}");
        }
    }
}
