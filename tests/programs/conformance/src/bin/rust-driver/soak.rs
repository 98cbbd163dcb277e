//! Runs the clients of a soak test, and records when each believed that it held its lock.

use crate::command::DriverCommand;
use crate::work::monotonic_ns;
use kunci_client::{Client, ClientBuilder, HeldLock, State};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub(crate) async fn run(command: &DriverCommand) -> anyhow::Result<()> {
    let (end, keys) = (Instant::now() + command.time("time")?, command.text("keys")?.parse()?);
    let mut seeds = StdRng::seed_from_u64(command.text("seed")?.parse()?);
    let mut clients = JoinSet::new();
    for index in 0..command.text("clients")?.parse::<usize>()? {
        let builder = Client::builder().owner(format!("{}-{index}", command.text("owner")?));
        let builder = builder.ca(command.text("ca")?).access_token_file(command.text("token_file")?);
        let builder = command.set_flag("sessions", builder, ClientBuilder::sessions)?;
        let client = builder.build(command.text("endpoints")?.split(','))?;
        clients.spawn(compete(client, keys, end, StdRng::from_rng(&mut seeds)));
    }
    clients.join_all().await;
    Ok(())
}

async fn compete(client: Client, keys: u64, end: Instant, mut random: StdRng) {
    while Instant::now() < end {
        let key = random.random_range(0..keys);
        let request = client.lock(format!("soak/{key}")).ttl(Duration::from_secs(2));
        let Ok(lock) = request.wait(Duration::from_secs(5)).acquire().await else {
            sleep(Duration::from_millis(200)).await;
            continue;
        };
        let longest_ms = if random.random_ratio(1, 5) { 6_000 } else { 500 };
        let time = Duration::from_millis(random.random_range(0..longest_ms));
        if let Some((from_ns, until_ns)) = believe(&lock, time).await {
            println!("belief {key} {} {from_ns} {until_ns}", lock.token());
        }
        let _ = lock.release().await;
    }
    client.close().await;
}

/// Keeps the lock for `time`. Returns the first and the last clock reading, in ns, at which the library still reported it held.
async fn believe(lock: &HeldLock, time: Duration) -> Option<(i64, i64)> {
    let (end, mut belief) = (Instant::now() + time, None);
    loop {
        let now_ns = monotonic_ns();
        if lock.state() == State::Lost {
            return belief;
        }
        belief.get_or_insert((now_ns, now_ns)).1 = now_ns;
        if Instant::now() >= end {
            return belief;
        }
        sleep(Duration::from_millis(50)).await;
    }
}
