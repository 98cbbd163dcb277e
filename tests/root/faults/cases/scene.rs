//! The fixture of the fault tests: a cluster, its load, and the checks at the end.

use crate::checks;
use crate::clock::now_us;
use crate::testbed::{Node, Testbed, call, get};
use crate::workload::{Happened, Kinds, Plan, Tally, Workload};
use kunci_harness::{ELECTION_TIMEOUT, until};
use kunci_oracle::{History, Operation, ParsedAnswer, RecordedCall};
use serde_json::json;
use std::cell::Cell;
use std::time::Duration;

/// The numbers of all nodes of the usual cluster.
pub(super) const ALL: &[usize] = &[1, 2, 3];

/// A node with the fixtures' timeouts that hears no leader for so long has stood for election.
pub(super) const ELECTION_DUE: Duration = ELECTION_TIMEOUT.saturating_mul(4);

/// The minimum number of times that each kind of lock occurs in a history of all kinds.
const EACH_KIND_MIN: u64 = 5;
/// If a kind is still too rare after so many more rounds of work, that isn't chance.
const EACH_KIND_ROUNDS: usize = 100;

/// The nodes, the clients and the history.
pub(super) struct Scene {
    load: Option<Workload>,
    /// The number, in the history, of the last client that the test has created itself.
    pub(super) last_client: Cell<u64>,
    pub(super) history: History,
    pub(super) testbed: Testbed,
}

impl Scene {
    /// Nodes that aren't started yet.
    pub(super) fn prepare(nodes: usize) -> Self {
        println!("KUNCI_FAULTS_SEED={}", crate::seed());
        let testbed = Testbed::prepare(nodes);
        Self { load: None, last_client: Cell::new(1_000), history: History::default(), testbed }
    }

    /// A cluster without any load, each of whose nodes is set up before its start.
    pub(super) fn with(nodes: usize, set_up: impl FnMut(&mut Node)) -> Self {
        let mut scene = Self::prepare(nodes);
        scene.testbed.nodes().for_each(set_up);
        scene.testbed.nodes().for_each(Node::start);
        scene.testbed.form(nodes);
        // A waiter keeps its place, however long a slow machine takes to connect it again.
        until("the policy is changed", || {
            let replaces = &get(1, "/policy")["policyRevision"];
            let change = json!({ "replaces": replaces, "policy": { "waiterGraceMs": 600_000 } });
            call(1, "PUT", "/policy", Some(&change)).is_some_and(|(status, _)| status == 200)
        });
        scene
    }

    /// Three nodes without any load.
    pub(super) fn quiet() -> Self {
        Self::with(3, |_| {})
    }

    /// Three nodes under the usual load.
    pub(super) fn busy() -> Self {
        Self::quiet().under(Plan::USUAL)
    }

    /// The same scene, once clients are at work.
    pub(super) fn under(mut self, plan: Plan) -> Self {
        self.load(plan);
        self
    }

    /// Starts the clients, and waits until they are at work.
    pub(super) fn load(&mut self, plan: Plan) {
        self.load = Some(Workload::start(plan, (1..=self.testbed.count()).collect(), self.history.clone()));
        self.work_on();
    }

    /// Waits until the clients have had 40 more grants, which takes about a second. Fails if the cluster doesn't serve.
    #[track_caller]
    pub(super) fn work_on(&self) {
        let from_us = now_us();
        // The limit for hangs holds for each grant, and so demands no speed.
        for count in 1..=40 {
            until("a client gets a lock", || self.grants_after(from_us) >= count);
        }
    }

    /// The number of acquires that began after an instant and were granted.
    pub(super) fn grants_after(&self, after_us: u64) -> usize {
        self.history.count(|call| call.began_us > after_us && is_grant(call))
    }

    /// Ends the load, and checks everything that was seen: the history, that each call was decided, and that no lease ended early.
    pub(super) fn close(&mut self) {
        let is_mixed = self.load.as_ref().is_some_and(|load| load.plan.kinds == Kinds::All);
        let happened = is_mixed.then(|| self.await_each_kind());
        let tally = self.rest();
        checks::expect_clean(&self.history.calls());
        assert_eq!(tally, Tally::default(), "the clients have noticed a fault");
        if let Some(happened) = happened {
            assert!(happened.least() >= EACH_KIND_MIN, "expected {EACH_KIND_MIN} of each: {happened:?}");
        }
    }

    /// Ends the load, and checks the guarantees that a priority cluster keeps through every fault.
    pub(super) fn close_best_effort(&mut self) {
        self.rest();
        checks::expect_no_token_twice(&self.history.calls());
    }

    /// Stops the clients once they have had more grants, so that the state after the last fault is checked too.
    fn rest(&mut self) -> Tally {
        if self.load.is_some() {
            self.work_on();
        }
        let tally = self.load.take().map(Workload::finish).unwrap_or_default();
        self.testbed.nodes().for_each(Node::must_not_have_ended);
        tally
    }

    /// Keeps the clients running until each kind of lock has occurred often enough.
    fn await_each_kind(&self) -> Happened {
        let happened = || Happened::count(&self.history.calls());
        (0..EACH_KIND_ROUNDS).take_while(|_| happened().least() < EACH_KIND_MIN).for_each(|_| self.work_on());
        happened()
    }

    /// The leader, and how often any node has taken over. Both stay the same unless there is an election.
    pub(super) fn leadership(&mut self) -> (usize, usize) {
        let leader = self.testbed.leader();
        (leader, self.testbed.nodes().map(|node| node.words().matches("took over as leader").count()).sum())
    }

    /// The leader, and one of its followers.
    pub(super) fn leader_and_follower(&self) -> (usize, usize) {
        let leader = self.testbed.leader();
        (leader, self.testbed.others(leader)[0])
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        if std::thread::panicking() {
            drop(self.history.write(&self.testbed.directory().join("history.jsonl")));
        }
    }
}

/// Whether this is an acquire that was granted.
pub(super) fn is_grant(call: &RecordedCall) -> bool {
    let answer = call.answer().filter(|_| matches!(call.op, Operation::Acquire { .. }));
    answer.is_some_and(|answer| {
        matches!(ParsedAnswer::read(&call.op, answer), Ok(ParsedAnswer::Granted { .. }))
    })
}
