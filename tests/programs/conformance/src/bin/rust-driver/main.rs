//! The conformance driver for `kunci-client`, as `contributing/conformance.md` describes it. With an argument it is the work under
//! a wrapper, for the table of holders.
#![expect(clippy::print_stdout, reason = "the harness reads the answers there")]

mod candidate;
mod command;
mod holder;
mod locks;
mod observer;
mod soak;
mod words;
mod work;
mod wrapped;

use anyhow::Context;
use command::DriverCommand;
use locks::DriverLocks;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::LocalSet;
use tracing_subscriber::filter::LevelFilter;

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    if let Some(program) = std::env::args().nth(1) {
        return wrapped::run(&program).await;
    }
    let (lines, input) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).for_each(|line| drop(lines.send(line)));
        std::process::exit(0);
    });
    LocalSet::new().run_until(answer_all(input)).await
}

async fn answer_all(mut input: mpsc::UnboundedReceiver<String>) -> anyhow::Result<()> {
    let mut locks = None;
    while let Some(line) = input.recv().await {
        let command = DriverCommand::read(&line)?;
        let answer = match command.verb.as_str() {
            "soak" => soak::run(&command).await.map(|()| "done".to_owned()),
            "hold" => return holder::run(&command).await,
            "blocks" => Ok(block_runtime(command.time("time")?)),
            "connect" => DriverLocks::connect(&command).await.map(|connected| {
                log_warnings();
                locks = Some(connected);
                "connected".to_owned()
            }),
            _ => locks.as_mut().context("expected `connect` first")?.answer(&command).await,
        };
        // An error of the library is an answer. Any other one is a fault of the harness, and ends the driver.
        println!("{}", answer.or_else(|error| error.downcast().map(|error| words::error(&error)))?);
    }
    Ok(())
}

/// The harness counts the library's warnings on standard error.
fn log_warnings() {
    tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_writer(std::io::stderr).init();
}

/// Blocks this thread and every worker of the program's runtime.
fn block_runtime(time: Duration) -> String {
    for _ in 0..Handle::current().metrics().num_workers() {
        tokio::spawn(async move { std::thread::sleep(time) });
    }
    std::thread::sleep(time);
    "unblocked".to_owned()
}
