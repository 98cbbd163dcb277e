//! The programs that the table runs under `kunci exec`, beside `kunci elect`, and as a holder's child.
//! Only `adopt` uses the library.

mod adopter;

use crate::command::DriverCommand;
use crate::work::{STEP, report, work};
use anyhow::{bail, ensure};
use futures::FutureExt as _;
use rustix::process::{DumpableBehavior, getppid, set_dumpable_behavior};
use serde_json::Value;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout_at};

pub(crate) async fn run(program: &str) -> anyhow::Result<()> {
    let command = DriverCommand::from_environment();
    let _ignored = command.optional("stubborn").map(|_| signal(SignalKind::terminate())).transpose()?;
    match program {
        "work" => {
            work(&command, command.text("KUNCI_FENCING_TOKEN")?.parse()?, async || false).await.map(drop)
        }
        "follow" => follow(&command).await,
        "adopt" => adopter::run(&command).await,
        "linger" => linger(&command).await,
        "child" => loop {
            report("working", "");
            sleep(STEP).await;
        },
        _ => bail!("found `{program}`, expected work, follow, adopt, linger or child"),
    }
}

/// A worker that is slow to stop: after TERM or the end of its parent, it goes on for the time in the field `linger`.
async fn linger(command: &DriverCommand) -> anyhow::Result<()> {
    let (parent, mut terminate) = (getppid(), signal(SignalKind::terminate())?);
    if command.optional("hidden").is_some() {
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
        let stat = format!("/proc/{}/stat", std::process::id());
        let seen = std::process::Command::new("cat").arg(&stat).output()?;
        ensure!(!seen.status.success(), "another process can read {stat}, expected that hidepid=2 hides it");
    }
    report("answered", "");
    let mut stops_at = None;
    while stops_at.is_none_or(|at| Instant::now() < at) {
        if getppid() != parent || terminate.recv().now_or_never().is_some() {
            stops_at.get_or_insert(Instant::now() + command.time("linger")?);
        }
        report("working", "");
        sleep(STEP).await;
    }
    Ok(())
}

/// Works while a sidecar says that it leads, and asks before each step, as `docs/how-to/leader.md` says.
async fn follow(command: &DriverCommand) -> anyhow::Result<()> {
    let sidecar = command.text("listen")?;
    let (token, mut deadline) = loop {
        match ask(sidecar).await {
            Some(leadership) => break leadership,
            None => sleep(2 * STEP).await,
        }
    };
    let mut was_told = false;
    let is_lost = async || {
        match timeout_at(deadline, ask(sidecar)).await {
            _ if was_told => {}
            Ok(Some((current, until))) if current == token => deadline = until,
            _ => {
                was_told = true;
                report("told", "unknown");
            }
        }
        was_told
    };
    if !work(command, token, is_lost).await? {
        report("ended", "error lost");
    }
    Ok(())
}

/// The sidecar's token and how long that lasts, if it leads and that time isn't over when the response has arrived.
async fn ask(sidecar: &str) -> Option<(u64, Instant)> {
    let (asked_at, mut response) = (Instant::now(), String::new());
    let mut stream = TcpStream::connect(sidecar).await.ok()?;
    stream.write_all(b"GET /leader HTTP/1.0\r\n\r\n").await.ok()?;
    stream.read_to_string(&mut response).await.ok()?;
    let body: Value = serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()?;
    let remaining = Duration::from_millis(body["remainingMs"].as_u64().filter(|_| body["leader"] == true)?);
    (asked_at.elapsed() < remaining).then_some((body["fencingToken"].as_u64()?, asked_at + remaining))
}
