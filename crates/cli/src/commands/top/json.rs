//! Formats one screen as JSON.

use super::keys::Tab;
use super::model::{Model, NodeRow, Operation, Reach};
use super::words;
use kunci_api::wire::{ClosureBody, VerdictBody};
use kunci_process::Moment;
use serde::Serialize;

/// One row of a list of locks.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LockJson<'a> {
    closed: bool,
    done: bool,
    fence_epoch: Option<u64>,
    fencing_token: Option<u64>,
    held_ms: Option<u64>,
    holder: Option<&'a str>,
    holder_count: Option<u64>,
    key: bool,
    lock_delay_ms: Option<u64>,
    metadata: Option<&'a str>,
    mode: Option<&'a str>,
    permits_of: Option<u64>,
    permits_used: Option<u64>,
    queue_length: u64,
    remaining_ms: Option<u64>,
    resource: &'a str,
    ttl_ms: Option<u64>,
}

/// The numbers of the whole cluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TotalsJson {
    acquire: OperationJson,
    batcher_queue: Option<f64>,
    commit: OperationJson,
    contended: Option<f64>,
    expired_per_second: Option<f64>,
    failing_per_second: Option<f64>,
    fencing_rejections_per_second: Option<f64>,
    held: Option<f64>,
    leader_changes: Option<f64>,
    release: OperationJson,
    renew: OperationJson,
    renewals_lost_per_second: Option<f64>,
    term: Option<f64>,
    waiting: Option<f64>,
}

/// The whole screen.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ScreenJson<'a> {
    #[serde(rename = "agreement")]
    replication: Option<&'a str>,
    alarms: Vec<String>,
    closures: &'a [ClosureBody],
    cluster_id: Option<String>,
    expiring: Vec<LockJson<'a>>,
    has_more: bool,
    hot: Vec<LockJson<'a>>,
    leader: Option<u64>,
    locks: Vec<LockJson<'a>>,
    locks_trouble: Option<&'a str>,
    nodes: Vec<NodeJson>,
    revision: Option<u64>,
    totals: TotalsJson,
    verdict: Option<&'a VerdictBody>,
}

/// The rate and the latency of one operation.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OperationJson {
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    per_second: Option<f64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeJson {
    address: String,
    answers: bool,
    applied_index: Option<u64>,
    connections: Option<f64>,
    disk: String,
    disk_free_bytes: Option<f64>,
    fsync_p99_ms: Option<f64>,
    healthy: bool,
    id: Option<u64>,
    lag: Option<u64>,
    role: String,
    trouble: Option<String>,
    zone: String,
}

/// The model as one JSON object.
pub(super) fn screen(model: &Model, now: Moment) -> impl Serialize {
    let view = model.view(now);
    let totals = model.totals(now);
    let list = |tab| {
        words::list(model, tab, now)
            .into_iter()
            .map(|(lock, left)| LockJson {
                closed: lock.closure.is_some(),
                done: lock.done,
                fence_epoch: lock.epoch,
                fencing_token: lock.token,
                held_ms: lock.held_ms,
                holder: lock.holder.as_deref(),
                holder_count: lock.holder_count,
                key: lock.key.unwrap_or_default(),
                lock_delay_ms: lock.lock_delay_ms,
                metadata: lock.metadata.as_deref(),
                mode: lock.mode.as_deref(),
                permits_of: lock.permits_of,
                permits_used: lock.permits_used,
                queue_length: lock.waiting,
                remaining_ms: left,
                resource: &lock.resource,
                ttl_ms: lock.ttl_ms,
            })
            .collect()
    };
    ScreenJson {
        replication: view.map(|view| view.replication.as_str()),
        alarms: model.alarms(now),
        closures: &model.closures.value,
        cluster_id: view.and_then(|view| view.id.clone()),
        expiring: list(Tab::Expiring),
        has_more: model.has_more,
        hot: list(Tab::Hot),
        leader: model.leader(now),
        locks: list(Tab::Locks),
        locks_trouble: model.locks.trouble.as_deref(),
        nodes: model.rows(now).into_iter().map(node).collect(),
        revision: view.map(|view| view.revision),
        totals: TotalsJson {
            acquire: operation(&totals.acquire),
            batcher_queue: totals.queue,
            commit: operation(&totals.commit),
            contended: totals.contended,
            expired_per_second: totals.expired,
            failing_per_second: totals.failing,
            fencing_rejections_per_second: totals.fencing,
            held: totals.held,
            leader_changes: totals.leader_changes,
            release: operation(&totals.release),
            renew: operation(&totals.renew),
            renewals_lost_per_second: totals.lost,
            term: totals.term,
            waiting: totals.waiting,
        },
        verdict: model.judging(now).map(|cluster| &cluster.verdict),
    }
}

fn operation(of: &Operation) -> OperationJson {
    OperationJson { p50_ms: of.p50_ms, p99_ms: of.p99_ms, per_second: of.per_second }
}

fn node(row: NodeRow) -> NodeJson {
    let trouble = match &row.reach {
        Reach::No(_, why) => Some(why.as_str()),
        Reach::Silent(_) => Some("it answered a while ago, and not since"),
        Reach::Yes | Reach::Unknown => None,
    };
    NodeJson {
        address: row.address,
        answers: row.reach == Reach::Yes,
        applied_index: row.applied,
        connections: row.connections,
        disk: row.disk,
        disk_free_bytes: row.disk_free,
        fsync_p99_ms: row.fsync_p99_ms,
        healthy: row.healthy,
        id: row.id,
        lag: row.lag,
        role: row.role,
        trouble: trouble.map(str::to_owned),
        zone: row.zone,
    }
}
