//! A service that runs on every machine of a fleet, each with its own timer. The fleet does the job once in each period.
//!
//! `cargo run -p kunci-client --example fleet-job -- LEDGER SECONDS`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
//! Run `bash examples/fleet-job.sh` to see three of them keep their rate through an outage.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::{Client, HeldLock};
use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::time::{Duration, SystemTime};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(ledger), Some(Ok(seconds @ 1..))) =
        (arguments.next(), arguments.next().map(|text| text.parse()))
    else {
        return Err("expected a file and a period in seconds, such as `sync.txt 600`".into());
    };
    let period = Duration::from_secs(seconds);
    let client = Client::from_env().await?;
    let job = client.lock("jobs/sync").every(period);

    let mut timer = tokio::time::interval(period);
    loop {
        timer.tick().await;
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
    for step in ["begins", "done"] {
        tokio::time::sleep(Duration::from_millis(100)).await;
        lock.check()?;
        let now_ms = SystemTime::UNIX_EPOCH.elapsed()?.as_millis();
        let mut file = fs::File::options().create(true).append(true).open(ledger)?;
        // One write: lines of two processes don't mix.
        file.write_all(format!("{} {now_ms} {step}\n", lock.token()).as_bytes())?;
    }
    Ok(())
}
