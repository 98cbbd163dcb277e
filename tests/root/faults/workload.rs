//! Many clients at work, with everything that clients do: holds with renewals, waiting and non-waiting acquires, cancels, lost
//! answers, retries, use of expired lease ids, and reads. If the plan says so, they use all `kinds` of locks.
//!
//! The clients pause between their jobs, so that several tests fit on one processor.

mod jobs;
mod kinds;
mod operator;

pub(crate) use jobs::Tally;
pub(crate) use kinds::{Happened, Kinds};

use crate::client::{Caller, begin, join, new_caller};
use crate::clock::{ms, now_us};
use crate::seed;
use jobs::Worker;
use kunci_oracle::{AskedMode, History, Operation, ParsedAnswer, Random};
use std::thread::JoinHandle;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The clients move to new resources after this time, so that each resource's history stays short enough to check.
const EPOCH_US: u64 = 1_500_000;

/// The client numbers, in histories, of the clients that have one job each.
const PROBER: u64 = 900;
const ONLOOKER: u64 = 901;
const OPERATOR: u64 = 902;

/// The size and mix of a workload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    clients: u64,
    /// Resources at a time; fewer means more waiting.
    resources: u64,
    pub(crate) kinds: Kinds,
}

impl Plan {
    /// What most tests run under.
    pub(crate) const USUAL: Self = Self { clients: 16, resources: 6, kinds: Kinds::Exclusive };
    /// The same with all kinds of locks.
    pub(crate) const MIXED: Self = Self { kinds: Kinds::All, ..Self::USUAL };
    /// Enough load to show a loss.
    pub(crate) const LIGHT: Self = Self { clients: 4, resources: 2, ..Self::USUAL };
}

/// Clients at work. They begin no more jobs once this is dropped.
pub(crate) struct Workload {
    pub(crate) plan: Plan,
    stop: DropGuard,
    thread: JoinHandle<Tally>,
}

impl Workload {
    /// Starts clients that ask these nodes.
    pub(crate) fn start(plan: Plan, nodes: Vec<usize>, history: History) -> Self {
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        let thread = begin(async move || work(plan, |name| new_caller(name, &nodes, &history), stop).await);
        Self { plan, stop: guard, thread }
    }

    /// Lets all clients finish their jobs, and returns what they noticed.
    pub(crate) fn finish(self) -> Tally {
        drop(self.stop);
        join(self.thread)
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

async fn work(plan: Plan, caller: impl Fn(u64) -> Caller, stop: CancellationToken) -> Tally {
    let names = Names { family: "", began_us: now_us(), count: plan.resources };
    let (mut workers, mut others) = (JoinSet::new(), JoinSet::new());
    others.spawn(probe(caller(PROBER), stop.clone()));
    others.spawn(look_on(caller(ONLOOKER), names, stop.clone()));
    if plan.kinds == Kinds::All {
        others.spawn(operator::close_and_open(caller(OPERATOR), names, stop.clone()));
    }
    for name in 1..=plan.clients {
        // The oracle searches for a linear order only on resources that were never more than one exclusive lock.
        let (kinds, names) = if plan.kinds == Kinds::All && name % 4 == 0 {
            (Kinds::Exclusive, Names { family: "plain-", count: 2, ..names })
        } else {
            (plan.kinds, names)
        };
        let mut worker = Worker::new(name, kinds, caller(name));
        let (mut random, stop) = (Random::new(seed(), 1_000 + name), stop.clone());
        workers.spawn(async move {
            while !stop.is_cancelled() {
                worker.job(&kinds.draw(names, &mut random)).await;
                sleep(ms(random.between(0, 40))).await;
            }
            worker.tally
        });
    }
    others.join_all().await;
    workers.join_all().await.into_iter().fold(Tally::default(), Tally::plus)
}

/// Acquires and releases names that nobody else wants. So the cluster has new writes even while all other clients wait.
async fn probe(mut caller: Caller, stop: CancellationToken) {
    while !stop.is_cancelled() {
        let resource = format!("probe/{}", now_us());
        let acquire = try_of(resource.clone(), "prober", resource.clone());
        if let Some((ParsedAnswer::Granted { lease, .. }, _)) = caller.settle(&acquire, 1).await {
            caller.once(&Operation::Release { resource, lease, close_ms: 0 }).await;
        }
        sleep(ms(25)).await;
    }
}

/// Reads the queues continuously, because the checks can verify only a queue order that was observed.
async fn look_on(mut caller: Caller, names: Names, stop: CancellationToken) {
    let mut random = Random::new(seed(), ONLOOKER);
    while !stop.is_cancelled() {
        caller.once(&Operation::Queue { resource: names.draw(&mut random) }).await;
        sleep(ms(40)).await;
    }
}

/// A non-waiting acquire of a short lease.
fn try_of(resource: String, owner: &str, request: String) -> Operation {
    Operation::Acquire {
        resource,
        also: Vec::new(),
        mode: AskedMode::Exclusive,
        owner: owner.to_owned(),
        request,
        ttl_ms: 1_000,
        wait_ms: 0,
        delay_ms: 0,
    }
}
