//! Measures the time from a SIGSTOP of the leader to the next grant, for each library, the command line, and HTTP through a
//! follower. All of them ask during the same failover, because one election takes longer than another.

use crate::driver::Driver;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NodeProcesses};
use anyhow::{Context, ensure};
use clap::Args;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, try_join_all};
use kunci_harness::HANG;
use rustix::process::Signal;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// How many times as long as HTTP through a follower a client may take.
const RATIO_MAX: f64 = 1.25;

/// The pause of the plain HTTP client between two tries.
const HTTP_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// The name, the arguments and the endpoints' scheme of each command. It starts after the stop, and is timed until it exits.
const COMMANDS: [(&str, &str, &str); 3] = [
    ("kunci acquire", "acquire by-command", ""),
    ("kunci exec", "exec by-exec -- /bin/true", ""),
    ("kunci acquire, over HTTP", "acquire by-url", "http://"),
];

#[derive(Args)]
pub(crate) struct FailoverArguments {
    /// The shell command of each driver.
    #[arg(value_name = "DRIVER")]
    drivers: Vec<String>,
    /// How many failovers are measured, each in a new cluster.
    #[arg(long, value_name = "N", default_value = "5")]
    rounds: NonZeroUsize,
}

pub(crate) async fn run(kunci: &Path, arguments: &FailoverArguments) -> anyhow::Result<()> {
    let mut rounds = Vec::new();
    for _ in 0..arguments.rounds.get() {
        let log = SharedLog::new();
        rounds.push(measure(kunci, &arguments.drivers, &log).await.with_context(|| log.to_string())?);
    }
    let drivers = arguments.drivers.iter().map(String::as_str);
    let names = ["HTTP through a follower"].into_iter().chain(drivers).chain(COMMANDS.map(|(name, ..)| name));
    println!("| client | median, ms | slowest, ms | median ratio to HTTP |\n| --- | ---: | ---: | ---: |");
    let mut too_slow = Vec::new();
    for (index, name) in names.enumerate() {
        let ms = rounds.iter().map(|times| times[index].as_secs_f64() * 1e3);
        let ratio = median(rounds.iter().map(|times| times[index].div_duration_f64(times[0])));
        println!("| {name} | {:.0} | {:.0} | {ratio:.2} |", median(ms.clone()), ms.fold(0.0, f64::max));
        too_slow.extend((ratio > RATIO_MAX).then_some(name));
    }
    ensure!(
        too_slow.is_empty(),
        "{too_slow:?} took more than {RATIO_MAX} times as long as HTTP through a follower; check that the machine is idle"
    );
    Ok(())
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The times of one failover: that of HTTP, those of the drivers, and those of the commands.
async fn measure(kunci: &Path, commands: &[String], log: &SharedLog) -> anyhow::Result<Vec<Duration>> {
    let nodes =
        NodeProcesses::form(kunci, ClusterOptions { has_default_timeouts: true, ..Default::default() })
            .await?;
    let endpoints = |scheme: &str, order: [usize; 3]| {
        order.map(|index| format!("{scheme}{}", nodes.addresses[index])).join(",")
    };
    let mut drivers = Vec::new();
    for (number, command) in commands.iter().enumerate() {
        let mut driver = Driver::start(Vec::new(), command, log.of(command))?;
        let connect = format!("connect owner=driver-{number} endpoints={}", endpoints("", nodes.members));
        expect(&mut driver, connect, "connected").await?;
        expect(&mut driver, format!("acquire key=before-{number}"), "held").await?;
        drivers.push(driver);
    }
    let leader = nodes.operator.leader().await?;
    let [follower, third] = nodes.others(leader)?;

    let mut grants: Vec<LocalBoxFuture<_>> = vec![acquire_over_http(nodes.addresses[follower]).boxed_local()];
    for (number, driver) in drivers.iter_mut().enumerate() {
        grants.push(expect(driver, format!("acquire key=after-{number}"), "held").boxed_local());
    }
    for (name, arguments, scheme) in COMMANDS {
        let mut command = nodes.operator.command(arguments);
        // The silent node comes first, which is the worst order.
        command.env("KUNCI_ENDPOINTS", endpoints(scheme, [leader, follower, third]));
        grants.push(Box::pin(async move {
            let output = command.output().await?;
            ensure!(output.status.success(), "{name} failed: {}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        }));
    }
    nodes.signal(leader, Signal::STOP)?;
    let stopped_at = Instant::now();
    let times = grants.into_iter().map(async |grant| grant.await.map(|()| stopped_at.elapsed()));
    timeout(HANG, try_join_all(times)).await.context("a client got no grant")?
}

async fn expect(driver: &mut Driver, command: String, expected: &str) -> anyhow::Result<()> {
    let found = driver.ask(&command).await?;
    ensure!(found == expected, "found `{found}` after `{command}`, expected `{expected}`");
    Ok(())
}

/// Repeats one acquire under its request id until it is granted.
async fn acquire_over_http(node: SocketAddr) -> anyhow::Result<()> {
    let body = r#"{"clientId":"http","requestId":"q8Jb0c1yT5mWn3pR7sVx2A"}"#;
    let request = format!(
        "POST /locks/by-http/acquire HTTP/1.1\r\nhost: {node}\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    loop {
        let (mut stream, mut response) = (TcpStream::connect(node).await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await?;
        if response.contains(r#""acquired":true"#) {
            return Ok(());
        }
        ensure!(
            response.starts_with("HTTP/1.1 503"),
            "found `{response}`, expected a grant or the status 503"
        );
        sleep(HTTP_AGAIN_AFTER).await;
    }
}
