//! The command `hold`: holds one lock as a user's program does, and reports what happens.

use crate::command::DriverCommand;
use crate::words;
use crate::work::{STEP, report, work};
use anyhow::ensure;
use kunci_client::{Client, Error, HeldLock, LockHooks, LockRequest, Loss, Retry, State};
use std::path::Path;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::OnceCell;
use tokio::time::sleep;

struct LossReports;

impl LockHooks for LossReports {
    fn on_loss(&self, _: &str, loss: Loss) {
        report("told", words::loss(loss));
    }
}

pub(crate) async fn run(command: &DriverCommand) -> anyhow::Result<()> {
    // The library's tasks get a runtime of their own, which can die without the program.
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let (library, client) = (runtime.handle().clone(), OnceCell::new());
    let holding = async {
        let outcome = loop {
            report("asking", "");
            let attempt =
                async { hold(command, client.get_or_try_init(|| connect(command, &library)).await?).await };
            match attempt.await.map_err(anyhow::Error::downcast::<Error>) {
                Ok(word) => break word.to_owned(),
                Err(Ok(error)) if error.retry() != Retry::Never => report("retrying", &words::error(&error)),
                Err(Ok(error)) => break format!("error {}", words::error(&error)),
                Err(Err(own)) => break format!("error {own}"),
            }
            sleep(Duration::from_millis(250)).await;
        };
        report("ended", &outcome);
        std::future::pending().await
    };
    tokio::join!(holding, crash(command, runtime, &client)).0
}

async fn connect(command: &DriverCommand, library: &Handle) -> anyhow::Result<Client> {
    let mut builder = Client::builder().owner(command.text("owner")?).hooks(LossReports);
    // No program can end the library's own thread, so a holder that is to crash runs the library on a runtime that it can end.
    if command.optional("crash").is_some() {
        builder = builder.on_callers_runtime();
    }
    if command.text("way")? == "session" {
        builder = builder.sessions(true);
    }
    if let Some(file) = command.optional("token_file") {
        builder = builder.access_token_file(file);
    }
    let endpoints: Vec<_> = command.text("endpoints")?.split(',').map(str::to_owned).collect();
    Ok(library.spawn(builder.connect(endpoints)).await??)
}

async fn hold(command: &DriverCommand, client: &Client) -> anyhow::Result<&'static str> {
    let request =
        client.lock(command.text("key")?).ttl(command.time("ttl")?).lock_delay(command.time("delay")?);
    let request = command.set_time("wait", request, LockRequest::wait)?;
    let body = async |lock: &HeldLock| {
        let polls = command.optional("notice_only").is_none();
        let working = || work(command, lock.token().get(), async || polls && lock.state() == State::Lost);
        // The library drops work at an `await`, so stubborn work blocks its thread.
        let is_stubborn = command.optional("stubborn").is_some();
        ensure!(if is_stubborn { block_on(working) } else { working().await }?, "lost");
        Ok(())
    };
    if command.text("way")? == "once" {
        // The table judges when the lock passes on, which a pause or a bound on the attempts would delay.
        let job = request
            .once(command.time("at_least")?)
            .attempts(1_000)
            .retry_after(Duration::ZERO)
            .fail_if_busy();
        Ok(job.run(body).await?.map_or("done", |()| "ok"))
    } else {
        request.with(body).await?.map(|()| "ok")
    }
}

fn block_on<F: Future<Output = anyhow::Result<bool>>>(
    work: impl FnOnce() -> F + Send,
) -> anyhow::Result<bool> {
    let runtime = Handle::current();
    std::thread::scope(|scope| scope.spawn(|| runtime.block_on(work())).join().unwrap_or(Ok(false)))
}

/// Shuts the library's runtime down when the file `crash` appears, and then calls the library. This is the same with
/// and without `fault=runtime`.
async fn crash(command: &DriverCommand, runtime: Runtime, client: &OnceCell<Client>) {
    while !command.optional("crash").is_some_and(|file| Path::new(file).exists()) {
        sleep(STEP).await;
    }
    runtime.shutdown_background();
    report("crashed", "");
    if let Some(client) = client.get() {
        drop(client.lock("other").wait(Duration::from_secs(2)).acquire().await);
        report("answered", "");
    }
}
