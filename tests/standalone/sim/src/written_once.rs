//! A write of a Redis client takes effect once: a test at the end of the runs with keys. Clients of one node count with `INCR`, while
//! everything but that node fails.
//!
//! A client repeats a command that got an error or no answer, as Redisson does. So it must get the numbers 1, 2, 3 and so on. A write
//! that is applied twice leaves a gap, and so does one that is applied but left in doubt.

use crate::network::{CLIENTS, HostNetwork, SimStream};
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use futures::future::join_all;
use kunci_core::{FeatureLevel, LockTable};
use kunci_replica::Replica;
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::{sleep, timeout};

const HOST: &str = "once";
const COUNTERS: usize = 4;
/// How far each client counts during a fault.
const COUNTS_PER_FAULT: u64 = 10;
const AGAIN_AFTER: Duration = Duration::from_millis(50);
/// Long enough for a leader to give up its entries, and too short for its clients to be sent away.
const QUORUM_AWAY: Duration = Duration::from_millis(1_300);
const ENDS_WITHIN: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug)]
enum Fault {
    LeaderDies,
    LeaderStops,
    LeaderPauses,
    LinkBreaks,
    /// Leadership comes to the clients' node.
    HandOver,
    /// The clients' node leads, and doesn't hear its followers for a while.
    QuorumAway,
}

struct Trial<'a> {
    sim: &'a Simulation,
    host: HostNetwork,
    /// The clients' node.
    home: String,
    replica: Replica,
}

/// Runs the test on a cluster that is well.
pub(crate) async fn run(sim: &Simulation) {
    if timeout(ENDS_WITHIN, check(sim)).await.is_err() {
        sim.broken("l4_serves", || "the trial of writes that take effect once wasn't served".to_owned());
    }
}

async fn check(sim: &Simulation) -> Option<()> {
    let (mut random, leader) = (sim.random("written once"), next_leader(sim).await);
    let (home, node) = sim.running().into_iter().find(|(name, _)| *name != leader)?;
    let trial = Trial { sim, host: sim.network().attach_host(HOST), home, replica: node.replica()? };
    if sim.names().len() < 3
        || trial.replica.local_view(LockTable::feature_level).value < FeatureLevel::TICKETS
    {
        return None;
    }
    sim.reset_policy().await;
    let mut faults = [Fault::LeaderDies, Fault::LeaderStops, Fault::LeaderPauses];
    faults.rotate_left(random.index(3));
    let faults = [Fault::LinkBreaks].into_iter().chain(faults).chain([Fault::HandOver, Fault::QuorumAway]);
    for (round, fault) in faults.enumerate() {
        trial.settle(matches!(fault, Fault::QuorumAway)).await;
        sim.tell(|| format!("trial: clients of {} count during {fault:?}", trial.home));
        let counters = (0..COUNTERS).map(|number| trial.count(format!("once/{round}/{number}")));
        tokio::join!(biased; join_all(counters), trial.cause(fault, &mut random));
    }
    trial.settle(false).await;
    Some(())
}

async fn next_leader(sim: &Simulation) -> String {
    loop {
        match sim.leader() {
            Some((name, ..)) => return name,
            None => sleep(AGAIN_AFTER).await,
        }
    }
}

impl Trial<'_> {
    /// Waits until every node follows a leader, which is the clients' node only if it `should_lead`.
    async fn settle(&self, should_lead: bool) {
        loop {
            sleep(Duration::from_millis(500)).await;
            let knows_leader =
                |replica: Replica| !matches!(replica.lead(), kunci_replica::Lead::Nobody { .. });
            if !self.sim.running().iter().all(|(_, node)| node.replica().is_some_and(knows_leader)) {
                continue;
            }
            if (next_leader(self.sim).await == self.home) == should_lead {
                return;
            }
            self.hand_over(should_lead).await;
        }
    }

    async fn hand_over(&self, is_to_home: bool) {
        let to = is_to_home.then(|| self.replica.node_id());
        self.sim.ask_leader(move |replica| async move { replica.transfer_lead(to).await }).await;
    }

    async fn cause(&self, fault: Fault, random: &mut Seeded) -> Option<()> {
        let (sim, network) = (self.sim, self.sim.network());
        sleep(Duration::from_micros(random.between(10_000, 40_000))).await;
        let (leader, node, _) = sim.leader()?;
        let _claim = sim.claim_named(&leader);
        match fault {
            Fault::QuorumAway => {
                let others = || sim.names().into_iter().filter(|name| *name != self.home);
                others().for_each(|other| network.cut(&other, &self.home));
                sleep(QUORUM_AWAY).await;
                others().for_each(|other| network.mend(&other, &self.home));
            }
            _ if leader == self.home => {}
            Fault::LeaderDies => sim.kill(&leader, Death::Process),
            Fault::LeaderStops => sim.stop(&leader).await,
            Fault::LeaderPauses => node.process.pause(),
            Fault::LinkBreaks => network.break_all(&self.home, &leader, random),
            Fault::HandOver => self.hand_over(true).await,
        }
        sleep(Duration::from_secs(2)).await;
        node.process.resume();
        sim.start(&leader, Founding::WhenAsked);
        Some(())
    }

    async fn count(&self, name: String) {
        let (mut connection, snapshots) = (None, || self.replica.measures().snapshots_received.get());
        for expected in 1..=COUNTS_PER_FAULT {
            let snapshots_before = snapshots();
            let number = loop {
                match self.increment(&mut connection, &name).await {
                    Some(number) => break number,
                    None => sleep(AGAIN_AFTER).await,
                }
            };
            if number != expected {
                // A node that has skipped entries can't know what was in them.
                if snapshots() == snapshots_before {
                    let what = || {
                        format!("a client of {} counts {number} in {name}, expected {expected}", self.home)
                    };
                    self.sim.broken("key_written_once", what);
                }
                return;
            }
        }
    }

    /// Sends `INCR` once. The connection is kept only if the answer is a number.
    async fn increment(&self, kept: &mut Option<BufReader<SimStream>>, name: &str) -> Option<u64> {
        let mut connection = match kept.take() {
            Some(connection) => connection,
            None => BufReader::new(self.host.connect(&format!("{}:{CLIENTS}", self.home)).await.ok()?),
        };
        let (command, mut answer) =
            (format!("*2\r\n$4\r\nINCR\r\n${}\r\n{name}\r\n", name.len()), String::new());
        connection.write_all(command.as_bytes()).await.ok()?;
        let read = connection.read_line(&mut answer).await;
        self.sim.trace().tell(HOST, || format!("{name}: {answer:?}, {read:?}"));
        let number = answer.strip_prefix(':')?.strip_suffix("\r\n")?.parse().ok()?;
        *kept = Some(connection);
        Some(number)
    }
}
