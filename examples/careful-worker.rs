//! A worker that starts nothing new while its lock is in doubt, and stops in the middle of its work when it is lost.
//!
//! `cargo run -p kunci-client --example careful-worker -- NAME LEDGER`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
//! Run `bash examples/careful-worker.sh` to see a worker that was frozen for longer than its lease, and one whose servers stop
//! answering. It exits with code 3 when the lock was lost, and never continues after that.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::{Client, HeldLock, InDoubt, Loss, State};
use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(name), Some(ledger)) = (arguments.next(), arguments.next()) else {
        return Err("expected a name for this worker and a file, such as `one ledger.txt`".into());
    };
    let endpoints = std::env::var("KUNCI_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::builder().owner(&name).connect(endpoints.split(',')).await?;

    let lock = client.lock("orders/42").ttl(Duration::from_secs(3)).acquire().await?;
    println!("{name} works under token {}", lock.token());
    let loss = work(&lock, &name, &ledger).await?;
    println!("{name} stops: {loss}");
    Ok(ExitCode::from(3))
}

/// Does one step after another, until the lock is lost.
async fn work(lock: &HeldLock, name: &str, ledger: &str) -> std::io::Result<Loss> {
    for number in 1_u64.. {
        // The state comes from a clock that keeps running while this process or its machine is suspended. A worker that wakes up
        // after an hour sees the loss here, before its next step.
        match lock.check() {
            Ok(()) => {}
            Err(InDoubt::Uncertain { remaining }) => {
                println!("{name} starts nothing new: no renewal gets through, {remaining:?} left");
                no_longer_in_doubt(lock).await;
                continue;
            }
            Err(InDoubt::Lost(loss)) => return Ok(loss),
        }
        // A long step is interrupted when the lock is lost. The client signals the loss itself, so this needs no polling and no
        // answer from a server.
        tokio::select! {
            biased;
            loss = lock.lost() => return Ok(loss),
            done = step(lock, name, ledger, number) => done?,
        }
    }
    Ok(lock.lost().await)
}

/// Returns when a renewal has been answered after all, or the lock is lost.
async fn no_longer_in_doubt(lock: &HeldLock) {
    let mut states = lock.states();
    while states.next().await == Some(State::Uncertain) {}
}

/// One step of the work. A process can be frozen between checking the lock and writing. Only a store that compares the fencing
/// token closes that gap, and a plain file doesn't; see `docs/clients.md`.
async fn step(lock: &HeldLock, name: &str, ledger: &str, number: u64) -> std::io::Result<()> {
    let line = format!("{} {name} {number}\n", lock.token());
    fs::File::options().create(true).append(true).open(ledger)?.write_all(line.as_bytes())?;
    tokio::time::sleep(Duration::from_millis(100)).await;
    Ok(())
}
