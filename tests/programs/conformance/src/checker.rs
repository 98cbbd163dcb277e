//! Runs one scenario with one library. Each scenario has its own cluster, drivers and proxies.

mod client_steps;
mod cluster_steps;
mod connect;
mod scripted_steps;
mod traffic_steps;

use crate::driver::Driver;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NodeProcesses};
use crate::proxy::{LineProxy, field};
use crate::script::{LETTERS, Scenario, ScriptStep};
use crate::scripted::ScriptedNode;
use crate::test_server::TestServer;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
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
    /// The driver of each client, by the client's letter in the scenario. `proxies` and `answers` have the same keys.
    drivers: BTreeMap<&'a str, Driver>,
    proxies: BTreeMap<&'a str, LineProxy>,
    answers: BTreeMap<&'a str, LastAnswer>,
    /// The largest fencing token that a step has looked at.
    largest_token: u64,
    /// The fields of the answer to the last transfer.
    transferred: Option<String>,
    /// The last cursor that a list or an event gave.
    cursor: Option<String>,
    /// When the last step on the cluster or the network ended.
    changed_at: Instant,
    /// The driver that was killed last. It is kept so that its guardian can finish.
    killed: Option<Driver>,
    /// In a scenario that has scripted nodes or a test server, these don't run, and lend them their addresses.
    nodes: NodeProcesses,
    scripted: BTreeMap<&'a str, ScriptedNode>,
    test_server: Option<TestServer>,
}

/// The whole line with which a driver answered its last command, and how long that took.
struct LastAnswer {
    line: String,
    time: Duration,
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
        let (nodes, scripted) = start_nodes(kunci, options, &scenario.steps).await?;
        let has_test_server = scenario.steps.first().is_some_and(|first| first.words == ["test", "server"]);
        let test_server = if has_test_server { Some(TestServer::start(&nodes).await?) } else { None };
        let (drivers, proxies, answers, transferred, cursor, killed) = Default::default();
        let (largest_token, changed_at) = (options.token_floor, Instant::now());
        let mut checker = Self {
            settings,
            log,
            drivers,
            proxies,
            answers,
            largest_token,
            transferred,
            cursor,
            changed_at,
            killed,
            nodes,
            scripted,
            test_server,
        };
        checker.begin(steps).await?;
        for step in steps {
            log.note(step.line);
            let found = match step.words[..] {
                [letter, ..] if LETTERS.contains(&letter) => checker.client_step(letter, step).await,
                _ if checker.scripted.is_empty() => checker.cluster_step(step).await,
                _ => checker.scripted_step(step).await,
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
        let asked_at = Instant::now();
        let line = self.driver(letter)?.ask(command).await?;
        if let Some(fields) = line.strip_prefix("transferred ") {
            self.transferred = Some(fields.to_owned());
        }
        if let Some(cursor) = field(&line, "cursor=") {
            self.cursor = Some(cursor.to_owned());
        }
        let first = line.split(' ').next().filter(|word| !word.is_empty());
        let first = first.context("the answer is empty")?.to_owned();
        self.answers.insert(letter, LastAnswer { line, time: asked_at.elapsed() });
        Ok(first)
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

/// Forms the cluster, or starts the scripted nodes that the first step names.
async fn start_nodes<'a>(
    kunci: &Path,
    options: ClusterOptions,
    steps: &[ScriptStep<'a>],
) -> anyhow::Result<(NodeProcesses, BTreeMap<&'a str, ScriptedNode>)> {
    let mut scripted = BTreeMap::new();
    let (names, are_cells) = match steps.first().map(|first| &first.words[..]) {
        Some(["scripted", "cells", names @ ..]) => (names, true),
        Some(["scripted", names @ ..]) => (names, false),
        Some(["test", "server"]) => return Ok((NodeProcesses::stopped(kunci, options), scripted)),
        _ => return Ok((NodeProcesses::form(kunci, options).await.context("form the cluster")?, scripted)),
    };
    let nodes = NodeProcesses::stopped(kunci, options);
    for (index, (&name, address)) in names.iter().zip(nodes.addresses).enumerate() {
        scripted.insert(name, ScriptedNode::start(index, address, are_cells.then_some(name)).await?);
    }
    Ok((nodes, scripted))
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
        Some(["single"] | ["test", "server"]) => (ClusterOptions { is_single: true, ..usual }, &steps[1..]),
        Some(["scripted", ..]) => (usual, &steps[1..]),
        Some(["priority"]) => (ClusterOptions { is_priority: true, ..usual }, &steps[1..]),
        Some(["floor", floor]) => (ClusterOptions { token_floor: floor.parse()?, ..usual }, &steps[1..]),
        _ => (usual, steps),
    })
}
