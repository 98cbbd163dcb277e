//! Makes the calls of an etcd client, and records each answer.

use super::grpc::{AfterRequest, GrpcChannel, GrpcFailure};
use super::{KeyClaim, KeyLink, LifeOf, NameSet, RangePick, SeenKey, WatchRecord};
use crate::report::KeyUse;
use crate::workload::recording_client::ANSWER_WITHIN;
use kunci_compat::etcd::wire;
use prost::Message;
use std::ops::ControlFlow;
use std::time::Duration;

/// gRPC's status for a session that isn't there.
const NOT_FOUND: &str = "5";
/// gRPC's statuses for a cluster that can't serve now: `RESOURCE_EXHAUSTED` and `UNAVAILABLE`.
const NOT_NOW: [&str; 2] = ["8", "14"];
/// gRPC's status for a name that a cell doesn't serve now: `FAILED_PRECONDITION`.
const NOT_HERE: &str = "9";

/// Why a call didn't succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdFailure {
    SessionOver,
    /// It may take effect at any later time, or never.
    Unknown,
}

pub(super) type EtcdResult<T> = Result<T, EtcdFailure>;

/// A session that the client has asked for.
#[derive(Clone, Copy)]
pub(super) struct OwnSession {
    pub(super) id: u64,
    pub(super) ttl_ms: u64,
}

/// What a read saw, and the revision of its answer.
pub(super) type KeysAt = (Vec<SeenKey>, u64);

/// One client's calls.
pub(super) struct EtcdCalls {
    link: KeyLink,
    pub(super) channel: GrpcChannel,
}

impl EtcdCalls {
    pub(super) fn new(link: &KeyLink) -> Self {
        Self { link: link.clone(), channel: GrpcChannel::new(link.clone()) }
    }

    async fn ask<M: Message + Default>(&self, path: &str, request: &impl Message) -> EtcdResult<M> {
        let (link, worked_us) = (&self.link, self.channel.worked_us());
        kunci_process::timeout(ANSWER_WITHIN, self.wait_for(path, request)).await.unwrap_or_else(|_| {
            link.record().silences.push((link.name.clone(), worked_us..link.now_us()));
            self.channel.turn();
            Err(EtcdFailure::Unknown)
        })
    }

    async fn wait_for<M: Message + Default>(&self, path: &str, request: &impl Message) -> EtcdResult<M> {
        self.link.sim().counts().operations += 1;
        let answer = async { self.channel.call(path, request, AfterRequest::Closes).await?.next().await };
        answer.await.map_err(|failure| self.failed(path, &failure))
    }

    fn failed(&self, path: &str, failure: &GrpcFailure) -> EtcdFailure {
        self.link.tell(|| format!("{path} fails: {failure:?}"));
        match failure {
            GrpcFailure::Status(code, text) if code == NOT_FOUND || text.contains("session is expired") => {
                return EtcdFailure::SessionOver;
            }
            GrpcFailure::Status(code, _) if code == NOT_HERE && self.link.has_cells() => {}
            GrpcFailure::Status(code, _) if !NOT_NOW.contains(&code.as_str()) => {
                self.link.nonsense((path, failure));
            }
            GrpcFailure::Status(..) | GrpcFailure::Broken(_) => {}
        }
        self.channel.turn();
        EtcdFailure::Unknown
    }

    pub(super) async fn begin_session(&self, session: OwnSession) -> EtcdResult<()> {
        let (life, began_us) = (LifeOf::Session(session.id), self.link.now_us());
        self.link.record().extending(&life, session.ttl_ms, began_us);
        let request = wire::LeaseGrantRequest {
            ttl: (session.ttl_ms / 1_000).cast_signed(),
            id: session.id.cast_signed(),
        };
        let answer: wire::LeaseResponse = self.ask("/etcdserverpb.Lease/LeaseGrant", &request).await?;
        self.link.record().extended(
            &life,
            began_us..self.link.now_us(),
            Some(answer.ttl.unsigned_abs() * 1_000),
        );
        Ok(())
    }

    pub(super) async fn keep_alive(&self, session: OwnSession) -> EtcdResult<()> {
        let (life, began_us) = (LifeOf::Session(session.id), self.link.now_us());
        self.link.record().extending(&life, session.ttl_ms, began_us);
        let request = wire::LeaseName { id: session.id.cast_signed() };
        let answer: wire::LeaseResponse = self.ask("/etcdserverpb.Lease/LeaseKeepAlive", &request).await?;
        let left_ms = (answer.ttl > 0).then_some(answer.ttl.unsigned_abs() * 1_000);
        self.link.record().extended(&life, began_us..self.link.now_us(), left_ms);
        self.link.count(if left_ms.is_some() { KeyUse::KeepAlive } else { KeyUse::KeepAliveTooLate });
        left_ms.map(drop).ok_or(EtcdFailure::SessionOver)
    }

    pub(super) async fn revoke(&self, session: OwnSession) {
        if let Some(life) = self.link.record().lives.get_mut(&LifeOf::Session(session.id)) {
            life.ending_us = life.ending_us.min(self.link.now_us());
        }
        let request = wire::LeaseName { id: session.id.cast_signed() };
        let answer = self.ask::<wire::HeaderResponse>("/etcdserverpb.Lease/LeaseRevoke", &request).await;
        if matches!(answer, Ok(_) | Err(EtcdFailure::SessionOver)) {
            self.note_session_over(session);
        }
    }

    /// Records that an answer has just said that the session is over.
    pub(super) fn note_session_over(&self, session: OwnSession) {
        if let Some(life) = self.link.record().lives.get_mut(&LifeOf::Session(session.id)) {
            life.notified_over_us.get_or_insert(self.link.now_us());
        }
    }

    pub(super) async fn range(&self, names: &NameSet, pick: RangePick) -> EtcdResult<KeysAt> {
        let began_us = self.link.now_us();
        let answer: wire::RangeResponse = self.ask("/etcdserverpb.KV/Range", &range(names, pick)).await?;
        let revision = revision(answer.header.as_ref());
        Ok((self.saw(began_us, (names, pick), &answer, revision), revision))
    }

    fn saw(
        &self,
        began_us: u64,
        read: (&NameSet, RangePick),
        answer: &wire::RangeResponse,
        at: u64,
    ) -> Vec<SeenKey> {
        let keys: Vec<SeenKey> = answer.kvs.iter().map(seen).collect();
        self.link.saw(began_us, read.0.clone(), KeyClaim::Keys(read.1, keys.clone()), Some(at));
        keys
    }

    /// Creates a key of a session unless the name is taken, and reads in the same transaction. Returns the key if it was
    /// created, and what was read.
    pub(super) async fn create_and_read(
        &self,
        mut key: SeenKey,
        (names, pick): (&NameSet, RangePick),
    ) -> EtcdResult<(Option<SeenKey>, Vec<SeenKey>)> {
        let began_us = self.link.now_us();
        let put = wire::PutRequest {
            key: key.name.clone().into(),
            value: key.value.clone().into(),
            lease: key.session.unwrap_or(0).cast_signed(),
            ..Default::default()
        };
        let read = wire::RequestOp { request_range: Some(range(names, pick)), ..Default::default() };
        let success = vec![wire::RequestOp { request_put: Some(put), ..Default::default() }, read.clone()];
        let request =
            wire::TxnRequest { compare: vec![created_at(&key.name, 0)], success, failure: vec![read] };
        let answer: wire::TxnResponse = self.ask("/etcdserverpb.KV/Txn", &request).await?;
        let Some(read) = answer.responses.last().and_then(|last| last.response_range.as_ref()) else {
            self.link.nonsense(&answer);
            return Err(EtcdFailure::Unknown);
        };
        // Real etcd clients use the answer's revision as the key's token, so this one does too.
        let revision = revision(answer.header.as_ref());
        key.token = Some(revision);
        Ok((answer.succeeded.then_some(key), self.saw(began_us, (names, pick), read, revision)))
    }

    /// Puts a key without a session. After that the key was there, at least for an instant.
    pub(super) async fn put(&self, key: SeenKey) {
        let began_us = self.link.now_us();
        let request = wire::PutRequest {
            key: key.name.clone().into(),
            value: key.value.clone().into(),
            ..Default::default()
        };
        if self.ask::<wire::PutResponse>("/etcdserverpb.KV/Put", &request).await.is_ok() {
            self.link.saw(
                began_us,
                NameSet::One(key.name.clone()),
                KeyClaim::Keys(RangePick::All, vec![key]),
                None,
            );
        }
    }

    /// Deletes keys. After that the names had none, at least for an instant.
    pub(super) async fn delete_range(&self, names: NameSet) {
        let began_us = self.link.now_us();
        let wire::RangeRequest { key, range_end, .. } = range(&names, RangePick::All);
        let request = wire::DeleteRangeRequest { key, range_end, prev_kv: false };
        if self.ask::<wire::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", &request).await.is_ok() {
            self.link.saw(began_us, names, KeyClaim::Keys(RangePick::All, Vec::new()), None);
        }
    }

    /// Deletes a key if it is still the one with this token.
    pub(super) async fn delete(&self, key: &SeenKey) -> EtcdResult<()> {
        let began_us = self.link.now_us();
        let delete = wire::DeleteRangeRequest { key: key.name.clone().into(), ..Default::default() };
        let delete = wire::RequestOp { request_delete_range: Some(delete), ..Default::default() };
        let request = wire::TxnRequest {
            compare: vec![created_at(&key.name, key.token.unwrap_or(0))],
            success: vec![delete],
            failure: Vec::new(),
        };
        let answer: wire::TxnResponse = self.ask("/etcdserverpb.KV/Txn", &request).await?;
        if answer.succeeded {
            let claim = KeyClaim::Keys(RangePick::All, vec![key.clone()]);
            self.link.saw(began_us, NameSet::One(key.name.clone()), claim, None);
        }
        Ok(())
    }

    /// Waits for a lock of the lock service. Returns the name of its key.
    pub(super) async fn lock(&self, name: &str, session: OwnSession) -> EtcdResult<String> {
        let request =
            wire::QueueRequest { name: name.into(), lease: session.id.cast_signed(), value: Vec::new() };
        let answer: wire::LockResponse = self.wait_for("/v3lockpb.Lock/Lock", &request).await?;
        Ok(text(&answer.key))
    }

    pub(super) async fn unlock(&self, key: &SeenKey) -> EtcdResult<()> {
        let request = wire::UnlockRequest { key: key.name.clone().into() };
        self.ask::<wire::HeaderResponse>("/v3lockpb.Lock/Unlock", &request).await.map(drop)
    }

    /// Watches from a revision, or from now on for 0, until `changed` breaks or `time_limit` is over. `changed` gets the revision
    /// of each change, and the key after it.
    pub(super) async fn watch(
        &self,
        (names, from): (&NameSet, u64),
        time_limit: Duration,
        mut changed: impl FnMut(u64, Option<&SeenKey>) -> ControlFlow<()>,
    ) -> EtcdResult<()> {
        const PATH: &str = "/etcdserverpb.Watch/Watch";
        let wire::RangeRequest { key, range_end, .. } = range(names, RangePick::All);
        let create = wire::WatchCreateRequest {
            key,
            range_end,
            start_revision: from.cast_signed(),
            ..Default::default()
        };
        let request = wire::WatchRequest { create_request: Some(create), ..Default::default() };
        let mut number = None;
        let watching = async {
            let mut answers = self.channel.call(PATH, &request, AfterRequest::StaysOpen).await?;
            loop {
                let answer: wire::WatchResponse = answers.next().await?;
                if answer.canceled {
                    return Ok(Err(EtcdFailure::Unknown));
                }
                let from = if from == 0 { revision(answer.header.as_ref()) + 1 } else { from };
                let number = *number.get_or_insert_with(|| self.watches(names, from));
                if answer.events.iter().any(|event| self.note(number, event, &mut changed).is_break()) {
                    return Ok(Ok(()));
                }
            }
        };
        let Ok(ended) = kunci_process::timeout(time_limit, watching).await else {
            if let Some(number) = number {
                self.link.record().watches[number].open_us.end = self.link.now_us();
            }
            return Ok(());
        };
        ended.map_err(|failure| self.failed(PATH, &failure))?
    }

    /// Records the beginning of a watch. Returns its number.
    fn watches(&self, names: &NameSet, from: u64) -> usize {
        self.link.tell(|| format!("watches {names:?} from revision {from}"));
        let (who, names, now_us) = (self.link.name.clone(), names.clone(), self.link.now_us());
        let mut record = self.link.record();
        record.watches.push(WatchRecord { who, names, from, changes: Vec::new(), open_us: now_us..now_us });
        record.watches.len() - 1
    }

    fn note(
        &self,
        watch: usize,
        event: &wire::KvEvent,
        changed: &mut impl FnMut(u64, Option<&SeenKey>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let key = event.kv.clone().unwrap_or_default();
        let after = (event.kind == wire::KvEventType::Put as i32).then(|| seen(&key));
        let revision = key.mod_revision.unsigned_abs();
        self.link.count(KeyUse::ChangeWatched);
        let next = changed(revision, after.as_ref());
        self.link.record().watches[watch].changes.push((revision, text(&key.key), after));
        next
    }
}

/// Compares whether a key was created at a revision; at 0, whether it is absent.
fn created_at(name: &str, revision: u64) -> wire::TxnCompare {
    let (target, create_revision) = (wire::CompareTarget::Create as i32, revision.cast_signed());
    wire::TxnCompare { key: name.into(), target, create_revision, ..Default::default() }
}

fn range(names: &NameSet, pick: RangePick) -> wire::RangeRequest {
    let (key, range_end) = match names {
        NameSet::One(name) => (name.clone(), Vec::new()),
        // The range of a prefix ends at the prefix with its last byte raised by one.
        NameSet::Prefix(prefix) => {
            let (stem, last) = prefix.as_bytes().split_at(prefix.len() - 1);
            (prefix.clone(), [stem, &[last[0] + 1]].concat())
        }
    };
    let all = wire::RangeRequest { key: key.into(), range_end, ..Default::default() };
    let (order, token_max) = match pick {
        RangePick::All => return all,
        RangePick::Oldest => (wire::SortOrder::Ascend, 0),
        RangePick::NewestUpTo(token) => (wire::SortOrder::Descend, token),
    };
    wire::RangeRequest {
        sort_order: order as i32,
        sort_target: wire::SortTarget::Create as i32,
        max_create_revision: token_max.cast_signed(),
        limit: 1,
        ..all
    }
}

fn seen(key: &wire::Kv) -> SeenKey {
    let session = (key.lease != 0).then_some(key.lease.cast_unsigned());
    SeenKey {
        name: text(&key.key),
        value: text(&key.value),
        token: Some(key.create_revision.unsigned_abs()),
        session,
    }
}

fn revision(header: Option<&wire::ResponseHeader>) -> u64 {
    header.map_or(0, |header| header.revision.unsigned_abs())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
