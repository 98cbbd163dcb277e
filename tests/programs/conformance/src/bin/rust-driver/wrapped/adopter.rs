//! The holder that gets its lock by a transfer, from a client of its own or through a file from another program.

use crate::command::DriverCommand;
use crate::words;
use crate::work::{STEP, report, work};
use anyhow::ensure;
use kunci_client::{Client, Error, HeldLock, Retry, State, Transferred};
use std::fs;
use tokio::time::sleep;

pub(crate) async fn run(command: &DriverCommand) -> anyhow::Result<()> {
    report("asking", "");
    let client = connect(command).await?;
    let lock = loop {
        match adopt(command, &client).await {
            adopted if command.optional("adopt_from").is_some() => break adopted?,
            Err(error) if error.downcast_ref().is_some_and(|error: &Error| error.retry() != Retry::Never) => {
                sleep(5 * STEP).await;
            }
            adopted => break adopted?,
        }
    };
    let notice = async {
        report("told", words::loss(lock.lost().await));
        std::future::pending().await
    };
    let is_finished = tokio::select! {
        worked = work(command, lock.token().get(), async || lock.state() == State::Lost) => worked?,
        never = notice => never,
    };
    ensure!(is_finished, "the lock was lost");
    if let Some(file) = command.optional("transfer_to") {
        fs::write("lease", serde_json::to_vec(&lock.transfer("successor").await?)?)?;
        fs::rename("lease", file)?;
    } else {
        lock.release().await?;
    }
    Ok(())
}

async fn adopt(command: &DriverCommand, client: &Client) -> anyhow::Result<HeldLock> {
    let transferred: Transferred = if let Some(file) = command.optional("adopt_from") {
        while !fs::exists(file)? {
            sleep(STEP).await;
        }
        serde_json::from_slice(&fs::read(file)?)?
    } else {
        let first = connect(command).await?;
        let request = first.lock(command.text("key")?).ttl(command.time("ttl")?);
        request.lock_delay(command.time("delay")?).acquire().await?.transfer("adopter").await?
    };
    Ok(client.adopt(transferred).await?)
}

async fn connect(command: &DriverCommand) -> anyhow::Result<Client> {
    let endpoints: Vec<_> = command.text("endpoints")?.split(',').map(str::to_owned).collect();
    Ok(Client::builder().owner(command.text("owner")?).connect(endpoints).await?)
}
