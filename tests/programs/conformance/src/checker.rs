//! Runs one scenario with one library. Each scenario has its own cluster, drivers and proxies.

mod client_steps;
mod cluster_steps;
mod connect;
mod traffic_steps;

use crate::driver::Driver;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NodeProcesses};
use crate::proxy::LineProxy;
use crate::script::{LETTERS, Scenario, ScriptStep};
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::path::Path;
use tokio::time::Instant;

/// How the scenarios are run with one library.
#[derive(Clone, Copy)]
pub(crate) struct CheckerSettings<'a> {
    /// The shell command of the driver.
    pub(crate) command: &'a str,
    /// Every client uses sessions.
    pub(crate) has_sessions: bool,
}

pub(crate) struct ScenarioChecker<'a> {
    settings: CheckerSettings<'a>,
    log: &'a SharedLog,
    /// The driver of each client, by the client's letter in the scenario. `proxies` and `errors` have the same keys.
    drivers: BTreeMap<&'a str, Driver>,
    proxies: BTreeMap<&'a str, LineProxy>,
    /// The fields `certainty` and `retry` of each client's last error, as its driver reported them.
    errors: BTreeMap<&'a str, String>,
    /// The largest fencing token that a step has looked at.
    largest_token: u64,
    /// The fields of the answer to the last transfer.
    transferred: Option<String>,
    /// When the last step on the cluster or the network ended.
    changed_at: Instant,
    /// The driver that was killed last. It is kept so that its guardian can finish.
    killed: Option<Driver>,
    nodes: NodeProcesses,
}

impl<'a> ScenarioChecker<'a> {
    /// Runs the steps until one has an unexpected answer.
    pub(crate) async fn scenarios(
        kunci: &Path,
        settings: CheckerSettings<'a>,
        scenario: &Scenario<'a>,
        log: &'a SharedLog,
    ) -> anyhow::Result<()> {
        let (options, steps) = cluster_options(&scenario.steps)?;
        let nodes = NodeProcesses::form(kunci, options).await.context("form the cluster")?;
        let (drivers, proxies, errors, transferred, killed) = Default::default();
        let (largest_token, changed_at) = (options.token_floor, Instant::now());
        let mut checker = Self {
            settings,
            log,
            drivers,
            proxies,
            errors,
            largest_token,
            transferred,
            changed_at,
            killed,
            nodes,
        };
        checker.begin(steps).await?;
        for step in steps {
            log.note(step.line);
            let found = match step.words[..] {
                [letter, ..] if LETTERS.contains(&letter) => checker.client_step(letter, step).await,
                _ => checker.cluster_step(step).await,
            };
            let checked = found.and_then(|found| step.check(&found));
            checked.with_context(|| format!("line {}, `{}`", step.number, step.line))?;
        }
        checker.end().await
    }

    /// Connects the clients before the first step, so that no lease is running out while a driver process starts.
    async fn begin(&mut self, steps: &[ScriptStep<'a>]) -> anyhow::Result<()> {
        for letter in LETTERS {
            let Some(first) = steps.iter().find(|step| step.words.first() == Some(&letter)) else { continue };
            self.proxies.insert(letter, LineProxy::start(self.nodes.addresses, Some(self.log.of(letter)))?);
            if first.words[1..] != ["connects"] {
                let answer = self.connect(letter, None).await?;
                ensure!(answer == "connected", "{letter} doesn't connect: found `{answer}`");
            }
        }
        Ok(())
    }

    async fn end(self) -> anyhow::Result<()> {
        for (letter, proxy) in &self.proxies {
            ensure!(proxy.faults().drops.is_none(), "the answer that {letter} was to lose never came");
        }
        for mut driver in self.drivers.into_values() {
            driver.kill().await?;
        }
        Ok(())
    }

    /// Sends a command, and returns the first word of the answer.
    async fn ask(&mut self, letter: &'a str, command: &str) -> anyhow::Result<String> {
        let answer = self.driver(letter)?.ask(command).await?;
        if let Some(fields) = answer.strip_prefix("transferred ") {
            self.transferred = Some(fields.to_owned());
        }
        let mut words = answer.split(' ');
        let first = words.next().filter(|word| !word.is_empty()).context("the answer is empty")?;
        let mut field = |name| words.next().and_then(|word| word.strip_prefix(name));
        if let (Some(certainty), Some(retry)) = (field("certainty="), field("retry=")) {
            self.errors.insert(letter, format!("{certainty} {retry}"));
        }
        Ok(first.to_owned())
    }

    fn driver(&mut self, letter: &str) -> anyhow::Result<&mut Driver> {
        self.drivers
            .get_mut(letter)
            .with_context(|| format!("{letter} doesn't run; `{letter} connects` starts it"))
    }

    fn proxy(&self, letter: &str) -> anyhow::Result<&LineProxy> {
        self.proxies.get(letter).with_context(|| format!("the scenario has no client {letter}"))
    }
}

/// The options that a scenario's first step may give, and the steps after it.
fn cluster_options<'s, 'a>(
    steps: &'s [ScriptStep<'a>],
) -> anyhow::Result<(ClusterOptions, &'s [ScriptStep<'a>])> {
    let has_default_timeouts = steps.iter().any(|step| step.words == ["leader", "stops"]);
    let usual = ClusterOptions { has_default_timeouts, ..ClusterOptions::default() };
    Ok(match steps.first().map(|first| &first.words[..]) {
        Some(["secure"]) => (ClusterOptions { is_secure: true, ..usual }, &steps[1..]),
        Some(["cells"]) => (ClusterOptions { has_cells: true, ..usual }, &steps[1..]),
        Some(["secure", "cells"]) => {
            (ClusterOptions { is_secure: true, has_cells: true, ..usual }, &steps[1..])
        }
        Some(["priority"]) => (ClusterOptions { is_priority: true, ..usual }, &steps[1..]),
        Some(["floor", floor]) => (ClusterOptions { token_floor: floor.parse()?, ..usual }, &steps[1..]),
        _ => (usual, steps),
    })
}
