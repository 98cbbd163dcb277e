//! The programs that the table runs under `kunci exec`, beside `kunci elect`, and as a holder's child. They use no library.

use crate::command::DriverCommand;
use crate::work::{STEP, report, work};
use anyhow::bail;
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
        "child" => loop {
            report("working", "");
            sleep(STEP).await;
        },
        _ => bail!("found `{program}`, expected work, follow or child"),
    }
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

/// The sidecar's token and how long that lasts, if it leads.
async fn ask(sidecar: &str) -> Option<(u64, Instant)> {
    let (asked_at, mut response) = (Instant::now(), String::new());
    let mut stream = TcpStream::connect(sidecar).await.ok()?;
    stream.write_all(b"GET /leader HTTP/1.0\r\n\r\n").await.ok()?;
    stream.read_to_string(&mut response).await.ok()?;
    let body: Value = serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()?;
    let remaining = Duration::from_millis(body["remainingMs"].as_u64().filter(|_| body["leader"] == true)?);
    Some((body["fencingToken"].as_u64()?, asked_at + remaining))
}
