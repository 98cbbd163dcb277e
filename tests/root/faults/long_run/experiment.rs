//! Keeps the faults, the clients and the judge going while the operator waits for something.
//!
//! All of that runs on one thread, because a node dies with the thread that has started it.

use super::clients::{ClientKind, LoadClient, OwnedProcess};
use super::deployment::{CellName, Deployment, NODES, ROOT};
use super::growth::Growth;
use super::judge::LongRunJudge;
use super::nemesis::{Nemesis, pick};
use crate::clock::{now_us, pause, since};
use crate::seed;
use kunci_oracle::Random;
use serde_json::Value;
use std::time::Duration;

/// A client or an operator that has had no success for so long is stuck, whatever the faults were.
const STUCK_AFTER: Duration = Duration::from_secs(300);
/// The operator interrupts a command that takes longer, and repeats it.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);
const JUDGE_EVERY: Duration = Duration::from_secs(60);
/// The exit codes of `kunci` for a refusal, an unknown outcome and an unreachable cluster.
const WORTH_A_REPEAT: [i32; 3] = [1, 3, 69];

pub(super) struct Experiment {
    /// Dropped first, because it has tracers on the nodes.
    nemesis: Nemesis,
    clients: Vec<LoadClient>,
    pub(super) deployment: Deployment,
    pub(super) judge: LongRunJudge,
    /// The operator's choices.
    pub(super) random: Random,
    growth: Growth,
    judged_us: u64,
    end_us: u64,
}

impl Experiment {
    pub(super) fn prepare(duration: Duration) -> Self {
        let mut random = Random::new(seed(), 0);
        let long_lived = pick(&mut random, &Vec::from_iter(1..=NODES));
        let deployment = Deployment::prepare(long_lived);
        let directory = deployment.directory.display();
        println!("seed {}: node {long_lived} is the long-lived one; the logs are in {directory}", seed());
        let end_us = now_us() + u64::try_from(duration.as_micros()).unwrap();
        Self {
            nemesis: Nemesis::new(Random::new(seed(), 1)),
            clients: Vec::new(),
            deployment,
            judge: LongRunJudge::default(),
            random,
            growth: Growth::default(),
            judged_us: now_us(),
            end_us,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        now_us() >= self.end_us
    }

    pub(super) fn begin_faults(&mut self) {
        self.nemesis.begin();
    }

    /// Repairs the present faults, so that the operator can stop a node. A stopped node gets no new fault.
    pub(super) fn repair(&mut self) {
        self.nemesis.repair(&mut self.deployment, &self.clients);
    }

    pub(super) fn start_client(&mut self, name: &str, kind: ClientKind) {
        let now_ns = now_us() * 1_000;
        for report in kind.reports() {
            self.judge.progress.insert((name.to_owned(), (*report).to_owned()), (0, now_ns));
        }
        let mut client =
            LoadClient::new(name, kind, self.random.between(0, 1 << 30), self.end_us, &self.deployment);
        client.start(&self.deployment);
        self.clients.push(client);
    }

    pub(super) fn stop_client(&mut self, name: &str) {
        self.read_reports();
        self.clients.retain(|client| client.name != name);
    }

    /// Waits until each client has had a new success of each kind.
    pub(super) fn until_all_are_served(&mut self) {
        let began_us = now_us();
        while self.unserved_since(began_us).is_some() {
            self.tick();
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        let began_us = now_us();
        while since(began_us) < time {
            self.tick();
        }
    }

    /// Tries something again and again until it gives a result.
    pub(super) fn until<T>(&mut self, what: &str, mut attempt: impl FnMut(&mut Self) -> Option<T>) -> T {
        let began_us = now_us();
        loop {
            if let Some(result) = attempt(self) {
                return result;
            }
            assert!(since(began_us) < STUCK_AFTER, "the operator waits in vain for {what}: see journal.log");
            self.wait(Duration::from_secs(2));
        }
    }

    /// Repeats a command until it succeeds.
    pub(super) fn kunci(&mut self, cell: CellName, words: &str) {
        self.until(&format!("`kunci {words}`"), |this| this.try_kunci(cell, words).then_some(()));
    }

    /// Runs a command once, and returns whether it has succeeded.
    pub(super) fn try_kunci(&mut self, cell: CellName, words: &str) -> bool {
        self.deployment.note(&format!("{cell}$ kunci {words}"));
        let mut command = self.deployment.kunci(cell, words);
        command.stdout(self.deployment.log("journal")).stderr(self.deployment.log("journal"));
        let (mut process, began_us) = (OwnedProcess(command.spawn().unwrap()), now_us());
        self.nemesis.notice_command();
        while since(began_us) < COMMAND_TIMEOUT {
            self.tick();
            if let Some(status) = process.0.try_wait().unwrap() {
                let may_repeat = status.code().is_some_and(|code| WORTH_A_REPEAT.contains(&code));
                assert!(
                    status.success() || may_repeat,
                    "`kunci {words}` has ended with {status}: see journal.log"
                );
                return status.success();
            }
        }
        false
    }

    /// Ends the faults and the load, and gives the verdict.
    pub(super) fn finish(mut self) {
        self.nemesis.end(&mut self.deployment, &self.clients);
        self.until_all_are_served();
        self.clients.retain(LoadClient::is_library);
        self.clients.iter_mut().for_each(LoadClient::wind_down);
        // The drivers still run, so a lease that one of them has forgotten would be renewed for ever.
        self.until("the end of all leases", |this| {
            let listed = this.deployment.kunci(ROOT, "ls soak/ --json").output().unwrap();
            let is_empty =
                serde_json::from_slice::<Value>(&listed.stdout).ok()?["locks"].as_array()?.is_empty();
            (is_empty && this.clients.iter().all(LoadClient::is_idle)).then_some(())
        });
        self.check();
        for ((client, _), (count, _)) in self.judge.progress.iter().filter(|(key, _)| key.1 == "belief") {
            println!("{count:>9}  holds by {client}");
        }
        self.deployment.counts.iter().for_each(|(what, count)| println!("{count:>9}  {what}"));
        self.growth.expect_level();
    }

    fn tick(&mut self) {
        pause(50);
        self.nemesis.tick(&mut self.deployment, &mut self.clients);
        self.growth.tick(&mut self.deployment, &self.clients);
        self.read_reports();
        if since(self.judged_us) >= JUDGE_EVERY {
            self.check();
        }
    }

    fn read_reports(&mut self) {
        for client in &mut self.clients {
            client.new_reports().iter().for_each(|report| self.judge.add(&client.name, report));
        }
    }

    fn check(&mut self) {
        let violations = self.judge.violations();
        assert!(violations.is_empty(), "broken promises:\n{}", violations.join("\n"));
        for number in 1..=NODES {
            assert!(
                !self.deployment.testbed.node(number).words().contains("panicked"),
                "node {number} has panicked"
            );
        }
        let stuck = self.unserved_since(now_us().saturating_sub(STUCK_AFTER.as_secs() * 1_000_000));
        assert!(stuck.is_none(), "no report for {STUCK_AFTER:?}: {stuck:?}");

        let reports = |kind: &str| {
            self.judge.progress.iter().filter(|(key, _)| key.1 == kind).map(|(_, own)| own.0).sum::<u64>()
        };
        let counts = |kind: &str| {
            self.deployment
                .counts
                .iter()
                .filter(|(what, _)| what.starts_with(kind))
                .map(|own| own.1)
                .sum::<u64>()
        };
        println!(
            "{:>6} s: {} holds, {} writes, {} reads, {} faults, {} operations",
            self.deployment.age_s(),
            reports("belief"),
            reports("added"),
            reports("read") + reports("status"),
            counts("fault"),
            counts("operation"),
        );
        self.judged_us = now_us();
    }

    /// A running client, and a kind of report that it hasn't made since then.
    fn unserved_since(&self, since_us: u64) -> Option<&(String, String)> {
        let runs = |name: &str| self.clients.iter().any(|client| client.name == name);
        let mut progress = self.judge.progress.iter();
        progress
            .find(|((name, _), (_, last_ns))| runs(name) && last_ns / 1_000 <= since_us)
            .map(|(key, _)| key)
    }
}
