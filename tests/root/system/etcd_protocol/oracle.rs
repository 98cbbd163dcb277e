//! The same random program gets the same responses from kunci and from a real etcd.
//!
//! A program is a sequence of requests. The servers' revisions differ, so each is compared by the step that made it. A
//! transaction's branch has one write, because etcd gives all writes of a transaction one revision. What docs/etcd.md lists as
//! different is not generated, or is blanked in both answers.

use crate::etcd_protocol::calls::{PROTOCOLS, under};
use crate::etcd_protocol::client::Client;
use kunci_compat::etcd::wire::*;
use kunci_harness::node::call;
use kunci_harness::processes::Background;
use kunci_harness::{Cluster, finished, free_port, until_some};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::Cell;
use std::net::SocketAddr;
use std::process::Command;
use tonic::Status;

const CASES: u32 = 32;
const KEYS: [&str; 5] = ["a", "a/1", "a/2", "a/3", "b/1"];
/// The number of etcd leases that a program uses. The last one isn't granted at the start.
const LEASES: i64 = 3;

/// One request of a program. Keys are relative to the program's prefix, and leases are numbered from 1. A revision n means the
/// server's revision n steps ago, where 1 is the current one.
#[derive(Clone, Debug)]
enum Step {
    Alone(Box<RequestOp>),
    Txn(TxnRequest),
    Grant(i64),
    Revoke(i64),
    KeepAlive(i64),
    TimeToLive(i64),
    Leader,
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::sample::select(&KEYS[..]).prop_map(Vec::from)
}

fn keys() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
    let prefix = prop::sample::select(&[("a/", "a0"), ("a", "b"), ("b/", "b0")][..]);
    prop_oneof![key().prop_map(|key| (key, vec![])), prefix.prop_map(|(key, end)| (key.into(), end.into()))]
}

fn value() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![Just(0), Just(0xff)], 0..2)
}

fn read() -> impl Strategy<Value = RequestOp> {
    let bound = || prop_oneof![5 => Just(0), 1 => 1..8i64];
    let order = prop_oneof![Just((0, 0)), (1..3, 0..5)];
    let bounds = [bound(), bound(), bound(), bound()];
    (keys(), 0..3i64, order, 0..5, bounds).prop_map(|((key, range_end), limit, order, only, bounds)| {
        let [min_mod_revision, max_mod_revision, min_create_revision, max_create_revision] = bounds;
        let range = RangeRequest {
            key,
            range_end,
            limit,
            revision: 0,
            sort_order: order.0,
            sort_target: order.1,
            keys_only: only == 0,
            count_only: only == 1,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        };
        RequestOp { request_range: Some(range), ..RequestOp::default() }
    })
}

fn write() -> impl Strategy<Value = RequestOp> {
    let put =
        (key(), value(), 0..=LEASES, any::<bool>()).prop_map(|(key, value, lease, prev_kv)| RequestOp {
            request_put: Some(PutRequest { key, value, lease, prev_kv, ..PutRequest::default() }),
            ..RequestOp::default()
        });
    let delete = (keys(), any::<bool>()).prop_map(|((key, range_end), prev_kv)| RequestOp {
        request_delete_range: Some(DeleteRangeRequest { key, range_end, prev_kv }),
        ..RequestOp::default()
    });
    prop_oneof![5 => put, 1 => delete]
}

/// Boxed, because several of them would overflow the stack.
fn txn() -> BoxedStrategy<TxnRequest> {
    let compare = (key(), 0..4, 0..5, -1..4i64, value()).prop_map(|(key, result, target, number, value)| {
        let mut compare = TxnCompare { key, result, target, ..TxnCompare::default() };
        match CompareTarget::of(target).unwrap() {
            CompareTarget::Version => compare.version = number,
            CompareTarget::Create => compare.create_revision = number,
            CompareTarget::Mod => compare.mod_revision = number,
            CompareTarget::Value => compare.value = value,
            CompareTarget::Lease => compare.lease = number.max(0),
        }
        compare
    });
    let branch = || {
        let parts = (option::of(read()), option::of(write()), option::of(read()));
        parts.prop_map(|parts| <[_; 3]>::from(parts).into_iter().flatten().collect())
    };
    (vec(compare, 0..3), branch(), branch())
        .prop_map(|(compare, success, failure)| TxnRequest { compare, success, failure })
        .boxed()
}

fn step() -> impl Strategy<Value = Step> {
    let nested = (txn(), txn(), read()).prop_map(|(outer, inner, read)| {
        let inner = RequestOp { request_txn: Some(inner), ..RequestOp::default() };
        Step::Txn(TxnRequest { failure: vec![inner, read], ..outer })
    });
    prop_oneof![
        8 => write().prop_map(|operation| Step::Alone(operation.into())),
        5 => read().prop_map(|operation| Step::Alone(operation.into())),
        8 => txn().prop_map(Step::Txn),
        4 => nested,
        2 => (1..=LEASES).prop_map(Step::Grant),
        1 => (1..=LEASES).prop_map(Step::Revoke),
        1 => (1..=LEASES).prop_map(Step::KeepAlive),
        1 => (1..=LEASES).prop_map(Step::TimeToLive),
        1 => Just(Step::Leader),
    ]
}

/// One program at one server.
struct Run<'a> {
    client: &'a Client,
    case: i64,
    /// The server's revision before the first step, and after each.
    revisions: Vec<i64>,
}

impl Run<'_> {
    fn own_key(&self, key: &mut Vec<u8>) {
        if !key.is_empty() {
            key.splice(..0, format!("{}/", self.case).bytes());
        }
    }

    fn own_lease(&self, lease: i64) -> i64 {
        if lease == 0 { 0 } else { self.case * 10 + lease }
    }

    fn own_revision(&self, steps_ago: &mut i64) {
        if let Ok(steps @ 1..) = usize::try_from(*steps_ago) {
            *steps_ago = self.revisions[self.revisions.len().saturating_sub(steps)];
        }
    }

    fn own(&self, operation: &mut RequestOp) {
        if let Some(range) = &mut operation.request_range {
            self.own_key(&mut range.key);
            self.own_key(&mut range.range_end);
            self.own_revision(&mut range.min_mod_revision);
            self.own_revision(&mut range.max_mod_revision);
            self.own_revision(&mut range.min_create_revision);
            self.own_revision(&mut range.max_create_revision);
        }
        if let Some(put) = &mut operation.request_put {
            self.own_key(&mut put.key);
            put.lease = self.own_lease(put.lease);
        }
        if let Some(delete) = &mut operation.request_delete_range {
            self.own_key(&mut delete.key);
            self.own_key(&mut delete.range_end);
        }
        operation.request_txn.iter_mut().for_each(|txn| self.own_txn(txn));
    }

    fn own_txn(&self, txn: &mut TxnRequest) {
        for compare in &mut txn.compare {
            self.own_key(&mut compare.key);
            self.own_revision(&mut compare.create_revision);
            self.own_revision(&mut compare.mod_revision);
            compare.lease = self.own_lease(compare.lease);
        }
        txn.success.iter_mut().chain(&mut txn.failure).for_each(|operation| self.own(operation));
    }

    /// Notes the revision after a step.
    fn note(&mut self, header: Option<&ResponseHeader>) {
        self.revisions.push(header.unwrap().revision);
    }

    /// Formats keys, with each revision replaced by the number of the step that made it.
    fn shown<'k>(&self, kvs: impl IntoIterator<Item = &'k Kv>) -> String {
        let step = |revision| self.revisions.partition_point(|after| *after < revision);
        let shown = kvs.into_iter().map(|kv| {
            let steps = (step(kv.create_revision), step(kv.mod_revision));
            format!("[{} {steps:?} {} {:?} {}]", kv.key.escape_ascii(), kv.version, kv.value, kv.lease)
        });
        shown.collect()
    }

    fn answer(&self, asked: &RequestOp, answer: &ResponseOp) -> String {
        if let (Some(asked), Some(range)) = (&asked.request_range, &answer.response_range) {
            let is_bounded = asked.min_create_revision != 0 || asked.max_create_revision != 0;
            let count = (asked.count_only || !is_bounded).then_some(range.count);
            return format!("range {} {} {count:?}", self.shown(&range.kvs), range.more);
        }
        if let (Some(asked), Some(txn)) = (&asked.request_txn, &answer.response_txn) {
            return self.txn_answer(asked, txn);
        }
        match (&answer.response_put, &answer.response_delete_range) {
            (Some(put), None) => format!("put {}", self.shown(&put.prev_kv)),
            (None, Some(delete)) => format!("delete {} {}", delete.deleted, self.shown(&delete.prev_kvs)),
            _ => panic!("{answer:?} doesn't answer {asked:?}"),
        }
    }

    async fn alone(&mut self, mut asked: RequestOp) -> Result<String, Status> {
        self.own(&mut asked);
        let mut answer = ResponseOp::default();
        let header = if let Some(range) = asked.request_range.clone() {
            &answer.response_range.insert(self.client.call("KV/Range", range).await?).header
        } else if let Some(put) = asked.request_put.clone() {
            &answer.response_put.insert(self.client.call("KV/Put", put).await?).header
        } else {
            let delete = asked.request_delete_range.clone().unwrap();
            &answer.response_delete_range.insert(self.client.call("KV/DeleteRange", delete).await?).header
        };
        self.note(header.as_ref());
        Ok(self.answer(&asked, &answer))
    }

    fn txn_answer(&self, txn: &TxnRequest, answer: &TxnResponse) -> String {
        let taken = if answer.succeeded { &txn.success } else { &txn.failure };
        let answers: Vec<_> =
            taken.iter().zip(&answer.responses).map(|(asked, one)| self.answer(asked, one)).collect();
        format!("{} {answers:?}", answer.succeeded)
    }

    async fn txn(&mut self, mut txn: TxnRequest) -> Result<String, Status> {
        self.own_txn(&mut txn);
        let answer: TxnResponse = self.client.call("KV/Txn", txn.clone()).await?;
        self.note(answer.header.as_ref());
        Ok(self.txn_answer(&txn, &answer))
    }

    async fn step(&mut self, step: Step) -> Result<String, Status> {
        let client = self.client;
        Ok(match step {
            Step::Alone(operation) => self.alone(*operation).await?,
            Step::Txn(txn) => self.txn(txn).await?,
            Step::Grant(lease) => {
                let request = LeaseGrantRequest { ttl: 600, id: self.own_lease(lease) };
                let answer: LeaseResponse = client.call("Lease/LeaseGrant", request).await?;
                self.note(answer.header.as_ref());
                format!("{} {}", answer.id, answer.ttl)
            }
            Step::Revoke(lease) => {
                let answer: HeaderResponse =
                    client.call("Lease/LeaseRevoke", LeaseName { id: self.own_lease(lease) }).await?;
                self.note(answer.header.as_ref());
                String::new()
            }
            Step::KeepAlive(lease) => {
                let request = LeaseName { id: self.own_lease(lease) };
                let answer: LeaseResponse = client.call("Lease/LeaseKeepAlive", request).await?;
                format!("{} {}", answer.id, answer.ttl)
            }
            Step::TimeToLive(lease) => {
                let request = LeaseTimeToLiveRequest { id: self.own_lease(lease), keys: true };
                let mut answer: LeaseTimeToLiveResponse =
                    client.call("Lease/LeaseTimeToLive", request).await?;
                answer.keys.sort();
                format!("{} {} {:?}", answer.ttl.signum(), answer.granted_ttl, answer.keys)
            }
            Step::Leader => {
                let request = LeaderRequest { name: format!("{}/a", self.case).into() };
                self.shown(&client.call::<_, LeaderResponse>("Election/Leader", request).await?.kv)
            }
        })
    }

    /// The events that a watch of all the program's keys receives, from its start.
    async fn events(&mut self) -> Vec<String> {
        let last = format!("{}/last", self.case);
        self.step(Step::Grant(LEASES + 1)).await.unwrap();
        let put = self.client.put(&last, self.own_lease(LEASES + 1)).await.unwrap();
        self.note(put.header.as_ref());
        let RangeRequest { key, range_end, .. } = under(&self.case.to_string());
        let start_revision = self.revisions[0] + 1;
        let create =
            WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
        let request = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
        let (_requests, mut answers) =
            self.client.open::<_, WatchResponse>("Watch/Watch", request).await.unwrap();
        let mut events: Vec<String> = Vec::new();
        while !events.last().is_some_and(|event| event.contains(&last)) {
            for event in answers.message().await.unwrap().unwrap().events {
                events.push(format!(
                    "{} {} {}",
                    event.kind,
                    self.shown(&event.kv),
                    self.shown(&event.prev_kv)
                ));
            }
        }
        events
    }
}

async fn answers(client: &Client, case: i64, program: &[Step]) -> Vec<String> {
    let (mut run, mut answers) = (Run { client, case, revisions: Vec::new() }, Vec::new());
    for step in (1..LEASES).map(Step::Grant).chain(program.iter().cloned()) {
        let before = run.revisions.last().copied();
        let answer =
            run.step(step).await.unwrap_or_else(|status| format!("{:?} {}", status.code(), status.message()));
        answers.push(format!("{answer}; a new revision: {}", run.revisions.last() != before.as_ref()));
    }
    answers.extend(run.events().await);
    answers
}

#[test]
fn a_random_program_gets_the_answers_that_etcd_gives() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let [address, peer] = [free_port(), free_port()].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let (url, peer) = (format!("http://{address}"), format!("http://{peer}"));
    let mut etcd = Command::new("etcd");
    etcd.args(["--listen-client-urls", &url, "--advertise-client-urls", &url, "--listen-peer-urls", &peer]);
    let _etcd = Background::start(etcd.current_dir(nodes.directory()));
    until_some("etcd serves", || {
        call(address, "GET", "/health", None).ok().filter(|(status, _)| *status == 200)
    });

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (ours, etcd) =
        runtime.block_on(async { (Client::to(nodes.address(0)).await, Client::to(address).await) });
    let config =
        Config { cases: CASES, max_shrink_iters: 200, failure_persistence: None, ..Config::default() };
    let cases = Cell::new(0);
    // The same programs in each run, so that a failure can be repeated.
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::default()));
    let ran = runner.run(&vec(step().boxed(), 1..40), |program| {
        let case = cases.replace(cases.get() + 1) + 1;
        let both = futures::future::join(answers(&ours, case, &program), answers(&etcd, case, &program));
        let (found, expected) = runtime.block_on(finished(both));
        for (found, expected) in found.iter().zip(&expected) {
            prop_assert_eq!(found, expected, "kunci's answer, and etcd's");
        }
        Ok(())
    });
    ran.unwrap_or_else(|failure| panic!("{failure}"));
}
