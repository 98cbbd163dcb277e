//! The work of a holder in the table, and its reports.

use crate::command::DriverCommand;
use rustix::time::{ClockId, clock_gettime};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::sleep;

pub(crate) const STEP: Duration = Duration::from_millis(50);

pub(crate) fn monotonic_ns() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}

pub(crate) fn report(word: &str, detail: &str) {
    println!("{word} {} {detail}", monotonic_ns());
}

/// Works until the file `finish` exists, and returns `true`. Returns `false` at a loss, unless the work is stubborn.
pub(crate) async fn work(
    command: &DriverCommand,
    token: u64,
    mut is_lost: impl AsyncFnMut() -> bool,
) -> anyhow::Result<bool> {
    report("started", &token.to_string());
    let start =
        |child| Command::new("sh").args(["-c", child]).stdin(Stdio::null()).kill_on_drop(true).spawn();
    let child = command.optional("child").map(start).transpose()?;
    let is_finished = loop {
        // A pause after the check must not count as work that was started without the lock.
        let now = monotonic_ns();
        if is_lost().await && command.optional("stubborn").is_none() {
            break false;
        }
        println!("working {now}");
        if Path::new(command.text("finish")?).exists() {
            break true;
        }
        sleep(STEP).await;
    };
    if let Some(mut child) = child {
        child.kill().await?;
    }
    report("stopped", if is_finished { "finished" } else { "cancelled" });
    Ok(is_finished)
}
