//! Carries out the commands that only look: at metadata, lists, events and the calls of hooks.

use crate::command::DriverCommand;
use anyhow::{Context, bail};
use kunci_client::{Client, Error, LockEvents, LockHooks, Loss};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

#[derive(Default)]
pub(crate) struct DriverObserver {
    pub(crate) hooks: HookCounts,
    events: Option<LockEvents>,
}

/// The locks that were acquired, not acquired, released and lost.
#[derive(Clone, Default)]
pub(crate) struct HookCounts(Arc<[AtomicU32; 4]>);

impl LockHooks for HookCounts {
    fn on_acquire(&self, _: &str, _: Duration, error: Option<&Error>) {
        self.0[usize::from(error.is_some())].fetch_add(1, Ordering::Relaxed);
    }

    fn on_release(&self, _: &str, _: Duration) {
        self.0[2].fetch_add(1, Ordering::Relaxed);
    }

    fn on_loss(&self, _: &str, _: Loss) {
        self.0[3].fetch_add(1, Ordering::Relaxed);
    }
}

impl DriverObserver {
    pub(crate) async fn answer(
        &mut self,
        client: &Client,
        command: &DriverCommand,
    ) -> anyhow::Result<String> {
        Ok(match command.verb.as_str() {
            "metadata" => encoded(client.metadata(command.text("key")?).await?),
            "list" => {
                encoded(client.list(command.text("prefix")?).await?.into_iter().map(|one| one.resource))
            }
            "listing" => {
                let listing = client.listing(command.text("prefix")?).await?;
                format!("{} cursor={}", listing.resources.len(), encoded([listing.cursor]))
            }
            "watch" => {
                let prefix = command.text("prefix")?;
                self.events = Some(match (command.optional("cursor"), command.optional("after")) {
                    (Some(cursor), _) => client.watch_from(prefix, cursor).await?,
                    (_, Some(revision)) => client.watch_after(prefix, revision.parse()?).await?,
                    _ => client.watch(prefix).await?,
                });
                "watching".to_owned()
            }
            "event" => {
                let events = self.events.as_mut().context("nothing is watched")?;
                let event = events.next().await?;
                let cursor = encoded(events.cursor().map(str::to_owned));
                format!("{} key={} cursor={cursor}", event.kind, encoded(event.resource))
            }
            "hooks" => {
                let [acquired, failed, released, lost] = &*self.hooks.0;
                format!("acquired={acquired:?},failed={failed:?},released={released:?},lost={lost:?}")
            }
            verb => bail!("`{verb}` is no command of contributing/conformance.md"),
        })
    }
}

fn encoded(texts: impl IntoIterator<Item = String>) -> String {
    let texts: Vec<_> =
        texts.into_iter().map(|text| utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string()).collect();
    if texts.is_empty() { "none".to_owned() } else { texts.join(",") }
}
