//! A job that cron starts on every machine of a fleet at the same minute, and that only one of them does.
//!
//! `cargo run -p kunci-client --example fleet-job -- LEDGER PERIOD`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
//! Run `bash examples/fleet-job.sh` to see five machines do it at once, and one of them die in the middle.
//!
//! It never waits for the lock: a machine that finds the lock held has nothing to do.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::{Client, ErrorKind, HeldLock};
use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::time::Duration;

const PAGES: u32 = 5;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(ledger), Some(period)) = (arguments.next(), arguments.next()) else {
        return Err("expected a file and a period, such as `report.txt 2026-11-29`".into());
    };
    let endpoints = std::env::var("KUNCI_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(endpoints.split(',')).await?;

    // The TTL is how long the others have to wait when this machine dies; it says nothing about how long the job takes,
    // since the client renews the lease for as long as `lock` lives.
    let request = client.lock("jobs/nightly-report").ttl(Duration::from_secs(5));
    let lock = match request.try_acquire().await {
        Ok(lock) => lock,
        Err(error) => {
            return match error.kind() {
                ErrorKind::Held { holder, .. } => {
                    println!("{holder} does it");
                    Ok(())
                }
                // Perhaps no machine is doing the job, so fail and let cron report it.
                _ => Err(error.into()),
            };
        }
    };

    // The lock prevents two runs at once, but not one after the other: a machine whose clock is a minute late finds the lock
    // free again. So the job records with its own data that it is done.
    if is_done(&ledger, &period) {
        println!("{period} is done already");
    } else {
        println!("does {period} under fencing token {}", lock.token());
        report(&lock, &ledger, &period).await?;
    }
    lock.release().await?;
    // Lets the client finish what it does in the background.
    client.close().await;
    Ok(())
}

/// Does the work page by page, and checks before each page that it still holds the lock.
async fn report(lock: &HeldLock, ledger: &str, period: &str) -> Result<(), Box<dyn Error>> {
    for page in 1..=PAGES {
        lock.check()?;
        write(ledger, &format!("{period} {} page-{page}", lock.token()))?;
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    lock.check()?;
    Ok(write(ledger, &format!("{period} {} done", lock.token()))?)
}

fn is_done(ledger: &str, period: &str) -> bool {
    let text = fs::read_to_string(ledger).unwrap_or_default();
    text.lines().any(|line| line.starts_with(&format!("{period} ")) && line.ends_with(" done"))
}

fn write(ledger: &str, line: &str) -> std::io::Result<()> {
    let mut file = fs::File::options().create(true).append(true).open(ledger)?;
    // One write: lines of two processes don't mix.
    file.write_all(format!("{line}\n").as_bytes())
}
