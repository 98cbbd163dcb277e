//! A service that runs on every machine of a fleet, each with its own timer. The fleet does the job once for each time of its calendar.
//!
//! `cargo run -p kunci-client --example fleet-job -- LEDGER`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
//! Run `bash examples/fleet-job.sh` to see three of them lose no run in an outage.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::{Client, HeldLock};
use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::time::{Duration, SystemTime};

/// The time between two runs. It divides a minute.
const GAP_SECONDS: u64 = 6;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let ledger = std::env::args().nth(1).ok_or("expected a file, such as `sync.txt`")?;
    let client = Client::from_env().await?;
    // The first of six fields has the seconds. With a scheduler's library, give it and kunci the same expression and zone.
    let job = client.lock("jobs/sync").cron(format!("*/{GAP_SECONDS} * * * * *")).tz("UTC");

    loop {
        // kunci is no scheduler, so the service waits for the calendar's next time itself.
        let now = SystemTime::UNIX_EPOCH.elapsed()?;
        let next = Duration::from_secs((now.as_secs() + 1).next_multiple_of(GAP_SECONDS));
        tokio::time::sleep(next.saturating_sub(now)).await;
        // While another machine runs the job, this one stands by, and takes over if that run fails.
        match job.run(async |lock| sync(lock, &ledger).await).await {
            Ok(Some(())) => println!("this machine has done the job"),
            Ok(None) => println!("the job is done already"),
            Err(error) => println!("the job isn't done: {error}"),
        }
    }
}

/// Does the work step by step, and checks before each step that it still holds the lock.
async fn sync(lock: &HeldLock, ledger: &str) -> Result<(), Box<dyn Error>> {
    // Every attempt gets the same time, however late it is.
    let scheduled_at = lock.scheduled_at().ok_or("the lock has no scheduled time")?;
    for step in ["begins", "done"] {
        tokio::time::sleep(Duration::from_millis(100)).await;
        lock.check()?;
        let mut file = fs::File::options().create(true).append(true).open(ledger)?;
        // One write: lines of two processes don't mix.
        file.write_all(format!("{} {scheduled_at} {step}\n", lock.token()).as_bytes())?;
    }
    Ok(())
}
