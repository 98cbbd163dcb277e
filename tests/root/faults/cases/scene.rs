//! The fixture of most fault tests: a cluster, its load, and the checks at the end.

use crate::checks;
use crate::clock::{HANGS_AFTER, now_us, pause, since, wait_for};
use crate::run::Run;
use crate::testbed::Testbed;
use crate::workload::{Happened, Kinds, Plan, Prober, Tally, Workload};
use kunci_harness::stalls::StallWatch;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall, Summary};
use std::time::Duration;
use tokio::time::Instant;

/// The minimum number of times that each kind of lock occurs in a history of all kinds.
const EACH_KIND_MIN: u64 = 5;
/// If a kind is still too rare after this much extra load, that isn't chance.
const EACH_KIND_WITHIN: Duration = Duration::from_secs(60);
/// A priority cluster must grant at least this many acquires after its last fault.
const GRANTS_MIN: usize = 20;
/// A shorter stall of the machine explains no election. It is half of the silence after which a follower stands for one.
const ELECTION_STALL_MIN: Duration = Duration::from_millis(250);

/// The start of a time in which elections are counted.
pub(super) struct ElectionWatch {
    began_at: Instant,
    takeovers: usize,
    stalls: StallWatch,
}

/// The nodes, the clients and the history. The fields are in the order in which they must be dropped.
pub(super) struct Scene {
    load: Option<Workload>,
    prober: Option<Prober>,
    kinds: Kinds,
    pub(super) testbed: Testbed,
    pub(super) run: Run,
}

impl Scene {
    /// A cluster without any load.
    pub(super) fn quiet(name: &'static str, nodes: usize) -> Self {
        let run = Run::begin(name);
        let testbed = Testbed::start(&run, nodes);
        Self::of(run, testbed)
    }

    /// A priority cluster under a light load, with its disks in memory.
    pub(super) fn by_priority(name: &'static str, nodes: usize, preempt_ms: &str) -> Self {
        let run = Run::begin(name);
        let mut testbed = Testbed::prepare(&run, nodes);
        (1..=nodes).for_each(|number| testbed.give_disk(number, 192));
        testbed.start_by_priority(preempt_ms);
        let mut scene = Self::of(run, testbed);
        scene.load_lightly();
        scene
    }

    /// Wraps a testbed that the test has set up itself.
    pub(super) fn of(run: Run, testbed: Testbed) -> Self {
        Self { load: None, prober: None, kinds: Kinds::Exclusive, testbed, run }
    }

    /// Three nodes, each with a disk of 192 MiB in memory. For tests of a full disk, and for measurements that other users of
    /// this machine's disk would disturb.
    pub(super) fn on_small_disks(name: &'static str) -> Self {
        Self::on_small_disks_with(name, &[])
    }

    /// Three nodes whose leader outlasts the stalls of a busy machine. For tests that an election would spoil.
    pub(super) fn steady(name: &'static str) -> Self {
        Self::on_small_disks_with(name, &["--election-timeout-ms", "2000"])
    }

    fn on_small_disks_with(name: &'static str, settings: &[&str]) -> Self {
        let run = Run::begin(name);
        let mut testbed = Testbed::prepare(&run, 3);
        for number in 1..=3 {
            testbed.give_disk(number, 192);
            testbed.node(number).set(settings);
            testbed.node(number).start();
        }
        testbed.form(3);
        Self::of(run, testbed)
    }

    /// A cluster under load.
    pub(super) fn busy(name: &'static str, nodes: usize) -> Self {
        let mut scene = Self::quiet(name, nodes);
        scene.load();
        scene
    }

    /// A cluster under a load of all kinds of locks. [`Self::close`] checks that each has happened.
    pub(super) fn mixed(name: &'static str, nodes: usize) -> Self {
        let mut scene = Self::quiet(name, nodes);
        scene.load_with(&Plan { kinds: Kinds::All, ..Plan::usual(scene.run.seed()) });
        scene
    }

    /// Starts the clients.
    pub(super) fn load(&mut self) {
        self.load_with(&Plan::usual(self.run.seed()));
    }

    /// Starts only a few clients, for tests that measure times.
    pub(super) fn load_lightly(&mut self) {
        self.load_with(&Plan::light(self.run.seed()));
    }

    fn load_with(&mut self, plan: &Plan) {
        self.kinds = plan.kinds;
        self.load = Some(Workload::start(&self.testbed, plan, &self.run.history));
        self.prober = Some(Prober::start(&self.testbed, &self.run.history));
    }

    /// Stops the clients.
    pub(super) fn rest(&mut self) -> Tally {
        self.prober = None;
        self.load.take().map(Workload::finish).unwrap_or_default()
    }

    /// Ends the load, and checks everything that was seen.
    pub(super) fn close(&mut self) -> (Tally, Summary) {
        let happened = (self.kinds == Kinds::All).then(|| self.await_each_kind());
        let tally = self.rest();
        println!("{tally:?}");
        (1..=self.testbed.count()).for_each(|number| self.testbed.node(number).must_not_have_ended());
        let summary = checks::expect_clean(&self.run.history.calls(), self.run.seed());
        if let Some(happened) = happened {
            assert!(happened.least() >= EACH_KIND_MIN, "expected {EACH_KIND_MIN} of each: {happened:?}");
        }
        (tally, summary)
    }

    /// Ends the load, and checks the guarantees that a priority cluster keeps through every fault.
    pub(super) fn close_best_effort(&mut self) {
        // The faults may have lasted only a moment. Wait for more grants, so that the tokens after the faults are checked too.
        let healed_us = now_us();
        let went_on =
            wait_for(EACH_KIND_WITHIN, || (self.grants_after(healed_us).len() >= GRANTS_MIN).then_some(()));
        assert!(went_on.is_some(), "fewer than {GRANTS_MIN} grants in {EACH_KIND_WITHIN:?}");
        println!("{:?}", self.rest());
        (1..=self.testbed.count()).for_each(|number| self.testbed.node(number).must_not_have_ended());
        checks::expect_no_token_twice(&self.run.history.calls());
    }

    /// Keeps the clients running until each kind of lock has occurred often enough.
    fn await_each_kind(&self) -> Happened {
        let began_us = now_us();
        loop {
            let happened = Happened::count(&self.run.history.calls());
            println!("{happened:?}");
            if happened.least() >= EACH_KIND_MIN || since(began_us) > EACH_KIND_WITHIN {
                return happened;
            }
            pause(1_000);
        }
    }

    /// From an instant to the first grant to anybody who asked after it, in ms.
    pub(super) fn next_grant_ms(&self, after_us: u64) -> Option<u64> {
        self.grants_after(after_us).iter().map(|call| (call.ended_us - after_us) / 1_000).min()
    }

    /// The same, but waits for that grant. Fails if the cluster doesn't serve.
    #[track_caller]
    pub(super) fn await_grant_ms(&self, after_us: u64) -> u64 {
        wait_for(HANGS_AFTER, || self.next_grant_ms(after_us)).expect("nobody is granted anything")
    }

    /// Fails unless somebody who asks from now on is granted a lock.
    #[track_caller]
    pub(super) fn expect_service(&self) {
        self.await_grant_ms(now_us());
    }

    /// The acquires that began after an instant and were granted.
    pub(super) fn grants_after(&self, after_us: u64) -> Vec<RecordedCall> {
        let mut calls = self.run.history.calls();
        calls.retain(|call| {
            call.began_us > after_us
                && matches!(call.op, Operation::Acquire { .. })
                && call.answer().is_some_and(|answer| {
                    matches!(ParsedAnswer::read(&call.op, answer), Ok(ParsedAnswer::Granted { .. }))
                })
        });
        calls
    }

    /// The longest time without any grant since an instant, in ms.
    pub(super) fn longest_gap_ms(&self, since_us: u64) -> u64 {
        self.longest_gap_ms_between(since_us, now_us())
    }

    /// The longest time without any grant between two instants, in ms.
    pub(super) fn longest_gap_ms_between(&self, since_us: u64, until_us: u64) -> u64 {
        let calls = self.run.history.calls();
        let granted = calls.iter().filter(|call| {
            matches!(call.op, Operation::Acquire { .. })
                && call.answer().is_some_and(|answer| answer.status == 200)
        });
        let between = |at: &u64| (since_us..until_us).contains(at);
        let mut at: Vec<u64> = granted.map(|call| call.ended_us).filter(between).collect();
        at.extend([since_us, until_us]);
        at.sort_unstable();
        at.windows(2).map(|pair| (pair[1] - pair[0]) / 1_000).max().unwrap_or_default()
    }

    /// Begins to count elections.
    pub(super) fn watch_elections(&mut self) -> ElectionWatch {
        ElectionWatch { began_at: Instant::now(), stalls: StallWatch::start(), takeovers: self.takeovers() }
    }

    /// Fails if there were more elections since `watch` began. Each long stall of the machine allows one more.
    #[track_caller]
    pub(super) fn expect_elections_at_most(&mut self, allowed: usize, watch: &ElectionWatch) {
        // An election that is under way counts too.
        self.testbed.leader();
        let elections = self.takeovers() - watch.takeovers;
        let mut stalls = watch.stalls.within(&(watch.began_at..Instant::now()));
        stalls.retain(|stall| *stall >= ELECTION_STALL_MIN);
        println!("{elections} elections; stalls of the machine: {stalls:?}");
        assert!(elections <= allowed + stalls.len(), "{elections} elections, expected at most {allowed}");
    }

    /// How often any node said that it took over as leader.
    pub(super) fn takeovers(&mut self) -> usize {
        let count = self.testbed.count();
        (1..=count)
            .map(|number| self.testbed.node(number).words().matches("took over as leader").count())
            .sum()
    }
}
