//! A workload in which the leader is asked to stop. It measures how long the handover keeps a caller waiting.

use super::{Measured, WARM_UP};
use crate::driver::System;
use anyhow::Context;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// How long the callers go on after the signal. The old leader's process has ended by then.
const GOES_ON_FOR: Duration = Duration::from_secs(1);
/// The pause between two requests of a caller. Without it the callers would take the processors from the hand-over.
const PAUSE: Duration = Duration::from_millis(2);

/// Measures the slowest request that ends after the stop signal. A failed request fails the run.
pub(crate) async fn run(system: &mut dyn System, callers: usize) -> anyhow::Result<Measured> {
    let leader = system.leader().await.context("find the leader")?;
    let callers = system.callers(callers).await.context("connect the callers")?;
    let stopped = Instant::now() + WARM_UP;
    let mut running = JoinSet::new();
    for (number, mut caller) in callers.into_iter().enumerate() {
        running.spawn(async move {
            let (resource, mut slowest) = (format!("stopped/{number}"), Duration::ZERO);
            for acquires in [true, false].into_iter().cycle() {
                sleep(PAUSE).await;
                let began = Instant::now();
                if acquires {
                    caller.acquire(&resource).await?
                } else {
                    caller.release(&resource).await?
                }
                if Instant::now() > stopped {
                    slowest = slowest.max(began.elapsed());
                }
                if began > stopped + GOES_ON_FOR {
                    break;
                }
            }
            anyhow::Ok(slowest)
        });
    }
    sleep_until(stopped).await;
    system.servers().terminate(leader)?;
    let mut slowest = Duration::ZERO;
    while let Some(ended) = running.join_next().await {
        slowest = slowest.max(ended.context("a caller")??);
    }
    Ok(Measured { p50_ms: slowest.as_secs_f64() * 1_000.0, ..Measured::default() })
}
