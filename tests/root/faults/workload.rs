//! Many clients at work, with everything that clients do: holds with renewals, waiting and non-waiting acquires, cancels, lost
//! answers, retries, use of expired lease ids, and reads. If the plan says so, they use all `kinds` of locks.

mod jobs;
mod kinds;
mod operator;
mod prober;

pub(crate) use jobs::Tally;
pub(crate) use kinds::{Happened, Kinds};
pub(crate) use prober::Prober;

use crate::client::{Caller, new_caller};
use crate::clock::now_us;
use crate::testbed::Testbed;
use jobs::Worker;
use kunci_oracle::Random;
use kunci_oracle::{History, Operation};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::time::sleep;

/// The clients move to new resources after this time, so that each resource's history stays short enough to check.
const EPOCH_US: u64 = 1_500_000;

/// The client number, in histories, of the client that only reads the queues.
const ONLOOKER: u64 = 901;

/// The size and mix of a workload.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) clients: u64,
    /// Resources at a time; fewer means more waiting.
    pub(crate) resources: u64,
    /// The percentage of jobs that lose a response on purpose.
    pub(crate) lost_answers: u64,
    pub(crate) kinds: Kinds,
}

impl Plan {
    /// What most tests run under.
    pub(crate) fn usual(seed: u64) -> Self {
        Self { seed, clients: 16, resources: 6, lost_answers: 10, kinds: Kinds::Exclusive }
    }

    /// Enough load to show a loss, and too little to affect measured times.
    pub(crate) fn light(seed: u64) -> Self {
        Self { clients: 4, resources: 2, ..Self::usual(seed) }
    }
}

/// Clients at work.
pub(crate) struct Workload {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Tally>>,
}

impl Workload {
    /// Starts the clients.
    pub(crate) fn start(testbed: &Testbed, plan: &Plan, history: &History) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (plan, history, addresses) = (plan.clone(), history.clone(), testbed.addresses());
        let stopping = Arc::clone(&stop);
        let thread = testbed.begin_inside(move || work(plan, history, addresses, stopping));
        Self { stop, thread: Some(thread) }
    }

    /// Lets all clients finish their jobs, and returns what they noticed.
    pub(crate) fn finish(mut self) -> Tally {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().unwrap();
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for Workload {
    /// After a panic of the test, the clients end before the testbed is removed.
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// Which resources are used now.
#[derive(Clone, Copy)]
struct Names {
    family: &'static str,
    began_us: u64,
    count: u64,
}

impl Names {
    /// The prefix of the resource names that are in use now.
    fn prefix(self) -> String {
        format!("work/{}{}-", self.family, now_us().saturating_sub(self.began_us) / EPOCH_US)
    }

    /// The name of the resource with this number, counted from 1.
    fn of(self, number: u64) -> String {
        format!("{}{number}", self.prefix())
    }

    fn draw(self, random: &mut Random) -> String {
        self.of(random.between(1, self.count))
    }
}

async fn work(plan: Plan, history: History, addresses: Vec<SocketAddr>, stop: Arc<AtomicBool>) -> Tally {
    let names = Names { family: "", began_us: now_us(), count: plan.resources };
    let onlooker = tokio::spawn(look_on(
        new_caller(ONLOOKER, &addresses, &history),
        names,
        plan.seed,
        Arc::clone(&stop),
    ));
    let operator = (plan.kinds == Kinds::All).then(|| {
        let caller = new_caller(operator::NAME, &addresses, &history);
        tokio::spawn(operator::close_and_open(caller, names, plan.seed, Arc::clone(&stop)))
    });
    let clients: Vec<_> = (1..=plan.clients)
        .map(|name| {
            // The oracle searches for a linear order only on resources that were never more than one exclusive lock.
            let (kinds, names) = if plan.kinds == Kinds::All && name % 4 == 0 {
                (Kinds::Exclusive, Names { family: "plain-", count: 2, ..names })
            } else {
                (plan.kinds, names)
            };
            let mut worker = Worker::new(name, &Plan { kinds, ..plan }, &addresses, &history);
            let (mut random, stop) = (Random::new(plan.seed, 1_000 + name), Arc::clone(&stop));
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    worker.job(&kinds.draw(names, &mut random)).await;
                    sleep(Duration::from_millis(random.between(0, 15))).await;
                }
                worker.tally()
            })
        })
        .collect();
    let mut all = Tally::default();
    for client in clients {
        all.add(client.await.unwrap());
    }
    onlooker.await.unwrap();
    if let Some(operator) = operator {
        operator.await.unwrap();
    }
    all
}

/// Reads the queues continuously, because the checks can verify only a queue order that was observed.
async fn look_on(mut caller: Caller, names: Names, seed: u64, stop: Arc<AtomicBool>) {
    let mut random = Random::new(seed, ONLOOKER);
    while !stop.load(Ordering::Relaxed) {
        caller.once(&Operation::Queue { resource: names.draw(&mut random) }).await;
        sleep(Duration::from_millis(20)).await;
    }
}
