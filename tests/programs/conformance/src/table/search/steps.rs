//! The steps that only the search's scenarios have.
//!
//! - `traced A` starts the wrapper that gets the fault, and waits until it works, has ended, or is held up by the fault.
//! - `mark A` waits for a renewal, and divides the wrapper's calls into those of the start and those of the end.
//! - `outlast B` waits until `B` works and a delay is over, so that late work of the wrapper shows. It ends a shortage.

use super::calls::CallFault;
use super::tracer::{FAULT_LASTS, WrapperTracer};
use crate::table::judge::HolderPromise;
use crate::table::trial::HolderTrial;
use anyhow::Context;
use std::time::Duration;
use tokio::time::Instant;

const RENEWS_WITHIN: Duration = Duration::from_millis(700);

impl HolderTrial<'_> {
    pub(in crate::table) async fn search_step(&mut self, words: &[&str]) -> anyhow::Result<()> {
        let tracer = self.tracer.context("expected a step that table/steps.rs lists")?;
        match *words {
            ["traced", name, ref fields @ ..] => {
                // With process ids of its own, the wrapper reads the same files of /proc in each run. The lock-delay is the
                // time that strace may cost it on a busy machine.
                let gate = format!("gate={}", tracer.gate().display());
                self.start(name, &[&["own_pids=true", "delay=1500", "preload=gate", &gate], fields].concat())
                    .await?;
                self.expect(name, HolderPromise::Turn, |reports| {
                    !reports.worked.is_empty()
                        || reports.ended.is_some()
                        || tracer.fault_age() > Some(FAULT_LASTS / 3)
                })
                .await?;
                // Nothing disturbs the waiter, and a short lease would only make it sensitive to the machine's load.
                self.fields.insert("ttl".to_owned(), "30000".to_owned());
                Ok(())
            }
            ["mark", name] => {
                self.sleep(RENEWS_WITHIN).await?;
                self.outlast_delay(tracer).await?;
                if tracer.injection.is_none() {
                    self.expect_work(name).await?;
                }
                tracer.mark(&self.program(name)?.processes()).await
            }
            ["outlast", name] => {
                let since = Instant::now();
                self.expect(name, HolderPromise::Turn, |reports| {
                    tracer.fault_age().is_some_and(|age| age.min(since.elapsed()) > FAULT_LASTS)
                        || reports.started.is_some()
                })
                .await?;
                self.sleep(RENEWS_WITHIN).await?;
                self.outlast_delay(tracer).await?;
                tracer.detach().await
            }
            _ => anyhow::bail!("expected a step that table/steps.rs or table/search/steps.rs lists"),
        }
    }

    async fn outlast_delay(&mut self, tracer: &WrapperTracer) -> anyhow::Result<()> {
        let is_delay =
            tracer.injection.as_ref().is_some_and(|injection| injection.fault == CallFault::Delayed);
        match tracer.fault_age().filter(|_| is_delay) {
            Some(age) => self.sleep((FAULT_LASTS + RENEWS_WITHIN).saturating_sub(age)).await,
            None => Ok(()),
        }
    }
}
