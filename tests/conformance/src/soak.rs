//! The soak test: many clients of all libraries compete for a few locks during a minute of faults.
//!
//! For `soak` the driver makes `clients` clients, with the owners `<owner>-0` and so on. Each has its own random generator,
//! derived from `seed`, a number below 2^31. Each repeats these steps until `time` is over:
//!
//! 1. It acquires `soak/<n>`, with `n` drawn below `keys`, a TTL of 2 s and a wait of 5 s. After an error, also one of connecting, it
//!    pauses for 200 ms and begins again.
//! 2. It works for a time drawn below 500 ms, and in one of five rounds below 6 s. At once and then every 50 ms it reads
//!    `CLOCK_MONOTONIC`, and *then* asks for the lock's state. It stops when the state is `lost`.
//! 3. It writes `belief <n> <token> <from> <until>`: the first and the last reading, in nanoseconds, after which the state wasn't `lost`.
//!    Without such a reading it writes nothing.
//! 4. It releases the lock, and ignores errors.
//!
//! Then the driver closes its clients and writes `done`.

use crate::belief::{self, HolderBelief};
use crate::driver::Driver;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NODES, NodeProcesses, endpoints};
use crate::proxy::LineProxy;
use crate::wait::{SETUP_WITHIN, checks_latency, until_ok};
use anyhow::{Context, ensure};
use clap::Args;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::process::Signal;
use rustix::time::{ClockId, clock_gettime};
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const LASTS: Duration = Duration::from_secs(60);
/// So many clients share one resource, so that a successor is always waiting.
const CLIENTS_PER_RESOURCE: usize = 10;

#[derive(Args)]
pub(crate) struct SoakArguments {
    /// The shell command of each driver.
    #[arg(required = true, value_name = "DRIVER")]
    drivers: Vec<String>,
    /// How many clients each driver runs, half of them in each of two processes.
    #[arg(long, value_name = "N", default_value = "200")]
    clients: usize,
    /// The seed from which the clients draw their locks and how long they work.
    #[arg(long, value_name = "N", default_value = "1")]
    seed: u64,
    /// Turn on sessions for every client.
    #[arg(long)]
    sessions: bool,
}

/// One process with half of a driver's clients.
struct SoakProcess<'a> {
    command: &'a str,
    driver: Driver,
    proxy: LineProxy,
}

pub(crate) async fn run(kunci: &Path, arguments: &SoakArguments) -> anyhow::Result<()> {
    let log = SharedLog::new();
    println!("soak: seed {}", arguments.seed);
    let result = soak(kunci, arguments, &log).await;
    result.inspect_err(|_| println!("{log}run it again with: {}", replay_command(arguments)))
}

fn replay_command(SoakArguments { drivers, clients, seed, sessions }: &SoakArguments) -> String {
    let quoted = |driver: &String| format!("'{}'", driver.replace('\'', r"'\''"));
    let drivers = drivers.iter().map(quoted).collect::<Vec<_>>().join(" ");
    let sessions = if *sessions { " --sessions" } else { "" };
    format!("cargo xtask conformance soak{sessions} --seed {seed} --clients {clients} {drivers}")
}

async fn soak(
    kunci: &Path,
    SoakArguments { drivers, clients, seed, sessions }: &SoakArguments,
    log: &SharedLog,
) -> anyhow::Result<()> {
    let mut nodes = NodeProcesses::form(kunci, ClusterOptions::default()).await?;
    let keys = (drivers.len() * clients).div_ceil(CLIENTS_PER_RESOURCE);
    let option = if *sessions { " sessions=true" } else { "" };
    let load = format!("clients={} keys={keys} time={}{option}", clients.div_ceil(2), LASTS.as_millis());
    let mut processes = Vec::new();
    let mut seeds = StdRng::seed_from_u64(*seed);
    for (index, command) in drivers.iter().chain(drivers).enumerate() {
        let proxy = LineProxy::start(nodes.addresses, None)?;
        let mut driver = Driver::start(command, log.of(command))?;
        let (endpoints, seed) = (endpoints(&proxy.addresses()[..NODES]), seeds.random_range(0..i32::MAX));
        driver.send(&format!("soak endpoints={endpoints} owner=p{index} {load} seed={seed}")).await?;
        processes.push(SoakProcess { command, driver, proxy });
    }

    let began_ns = monotonic_ns()?;
    cause_faults(&mut nodes, &processes).await?;
    let calm_since_ns = monotonic_ns()?;
    let mut beliefs = Vec::new();
    for SoakProcess { command, driver, proxy } in &mut processes {
        loop {
            match driver.read(LASTS).await.with_context(|| command.to_owned())?.as_str() {
                "done" => break,
                line => beliefs.push(HolderBelief::read(command, line)?),
            }
        }
        ensure!(!sessions || !proxy.traffic().sessions.is_empty(), "{command} has begun no session");
    }

    belief::check(&mut beliefs)?;
    let calm = calm_since_ns..monotonic_ns()?;
    for driver in drivers {
        let own = || beliefs.iter().filter(|belief| belief.driver == driver);
        let (all, late) = (own().count(), own().filter(|belief| calm.contains(&belief.from_ns)).count());
        println!("{driver}: {clients} clients held {all} locks, {late} of them after the last fault");
        println!("  in each 5 s: {:?}", in_each_period(own(), began_ns));
        let least = if checks_latency() { clients / 2 } else { 1 };
        ensure!(all >= least && late > 0, "{driver} held too few locks to show anything");
    }
    // The drivers still run, so a lease that one of them has forgotten would be renewed for ever.
    until_ok(SETUP_WITHIN, async || {
        let locks = nodes.operator.locks().await?;
        ensure!(locks == 0, "{locks} resources are still held or waited for");
        Ok(())
    })
    .await?;
    println!("soak: no two clients believed in one lock at one time, and no lock is left");
    Ok(())
}

/// A client's fault lasts twice as long as its leases, and hits half of the clients, so that the others take over.
async fn cause_faults(nodes: &mut NodeProcesses, processes: &[SoakProcess<'_>]) -> anyhow::Result<()> {
    let (firsts, seconds) = processes.split_at(processes.len() / 2);
    let began_at = Instant::now();
    let at = async |second, fault: &str| {
        sleep_until(began_at + Duration::from_secs(second)).await;
        println!("{:5.1} s  {fault}", began_at.elapsed().as_secs_f64());
    };
    at(10, "the network of half of the clients is silent").await;
    firsts.iter().for_each(|process| process.proxy.change(|faults| faults.is_silent = true));
    at(14, "it is back").await;
    firsts.iter().for_each(|process| process.proxy.change(|faults| faults.is_silent = false));
    at(18, "the other half is stopped").await;
    seconds.iter().try_for_each(|process| process.driver.signal(Signal::STOP))?;
    at(22, "it continues").await;
    seconds.iter().try_for_each(|process| process.driver.signal(Signal::CONT))?;
    at(26, "the leader is killed").await;
    nodes.kill(nodes.operator.leader().await?).await?;
    at(30, "it starts again").await;
    nodes.start_missing().await?;
    at(35, "the leader is stopped").await;
    let leader = nodes.operator.leader().await?;
    nodes.signal(leader, Signal::STOP)?;
    at(40, "it continues").await;
    nodes.signal(leader, Signal::CONT)
}

/// How many holds began in each five seconds of the soak test.
fn in_each_period<'a>(beliefs: impl Iterator<Item = &'a HolderBelief<'a>>, began_ns: u64) -> Vec<usize> {
    let periods: Vec<u64> =
        beliefs.map(|belief| belief.from_ns.saturating_sub(began_ns) / 5_000_000_000).collect();
    (0..=LASTS.as_secs() / 5).map(|period| periods.iter().filter(|own| **own == period).count()).collect()
}

fn monotonic_ns() -> anyhow::Result<u64> {
    Ok(Duration::try_from(clock_gettime(ClockId::Monotonic))?.as_nanos().try_into()?)
}
