//! Several processes, of which one leads. When it dies or is cut off, another one takes over.
//!
//! `cargo run -p kunci-client --example leader-election -- NAME LEDGER`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
//! Run `bash examples/leader-election.sh` to see a leader killed, one that stops cleanly, and a node that dies.
//!
//! A process leads only while it holds the lock. It stops at once when the lock is lost, even with work unfinished.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::{Client, HeldLock};
use std::fs;
use std::io::Write as _;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(name), Some(ledger)) = (arguments.next(), arguments.next()) else {
        return Err("expected a name for this candidate and a file, such as `red ledger.txt`".into());
    };
    let endpoints = std::env::var("KUNCI_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    // The owner is what `kunci status election/scheduler` shows: who leads.
    let client = Client::builder().owner(&name).connect(endpoints.split(',')).await?;
    let mut terminated = signal(SignalKind::terminate())?;

    // The TTL bounds how long nobody leads after a leader has died.
    let election = client.election("election/scheduler").ttl(Duration::from_secs(3));
    tokio::select! {
        // When the lock is lost, also when no server answers, `lead` is stopped and this is a candidate again.
        led = election.run(async |lock| lead(lock, &name, &ledger).await) => led??,
        // The election is dropped here: first the work stops, then the lock is released or the queue is left.
        _ = terminated.recv() => println!("{name} resigns"),
    }
    // This waits for the release, so that the next leader needn't wait for the TTL.
    client.close().await;
    Ok(())
}

/// What only the leader does. It goes on until it is stopped, or fails.
async fn lead(lock: &HeldLock, name: &str, ledger: &str) -> std::io::Result<()> {
    println!("{name} leads under token {}", lock.token());
    loop {
        // No new work starts while renewals don't get through.
        if lock.check().is_ok() {
            // Whatever a leader changes should compare this token, and refuse a smaller one than it has seen.
            let line = format!("{} {name}\n", lock.token());
            fs::File::options().create(true).append(true).open(ledger)?.write_all(line.as_bytes())?;
        }
        sleep(Duration::from_millis(50)).await;
    }
}
