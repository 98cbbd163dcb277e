//! Asks every node of every cell for its audit log, and says which can't be read.

use super::merge::AuditMerge;
use super::node_log::NodeLog;
use super::{AuditArgs, held};
use crate::cluster::federation;
use crate::cluster::target::Target;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use futures::future::join_all;
use kunci_api::wire::Code;
use kunci_client::unstable::wire::Calls;
use kunci_server::audit::{Doubt, HolderSearch, now_ms};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A node refuses a call while others search its log.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two rounds of `--follow`.
const FOLLOW_EVERY: Duration = Duration::from_millis(250);
/// A node that has failed is asked again only once in this many rounds, because it delays the others.
const ROUNDS_BETWEEN_RETRIES: u64 = 20;

const OTHER_CELLS: &str = "the other cells";

/// The addresses of a cell's nodes, after its name in a federation.
type CellAddresses = (Option<String>, Vec<String>);

struct ClusterLogs<'a> {
    /// Those of a cell are next to each other.
    logs: Vec<NodeLog>,
    /// The addresses whose failure was reported.
    reported: BTreeSet<String>,
    /// The nodes and cells that weren't asked at all.
    unasked: Vec<String>,
    output: &'a Output,
}

pub(super) async fn run(args: &AuditArgs, output: &Output) -> Result<Exit, Failure> {
    let mut unasked = Vec::new();
    let logs = open_logs(args, &mut unasked, output).await?;
    let mut cluster = ClusterLogs { logs, reported: BTreeSet::new(), unasked, output };
    cluster.report_failures();
    if let Some(resource) = &args.held {
        return cluster.print_holder(resource, args.at.unwrap_or_else(now_ms)).await;
    }
    let mut merge = AuditMerge::default();
    match args.last {
        Some(count) => cluster.print_last(&mut merge, count).await?,
        None => cluster.print_rest(&mut merge).await?,
    }
    for round in (1..).take_while(|_| args.follow) {
        kunci_process::sleep(FOLLOW_EVERY).await;
        let due = cluster
            .logs
            .iter_mut()
            .filter(|log| log.failure.is_none() || round % ROUNDS_BETWEEN_RETRIES == 0);
        join_all(due.map(async |log| {
            let is_new = !log.has_answered();
            log.find_end().await;
            if is_new {
                log.fetch_last(0).await;
            }
        }))
        .await;
        cluster.print_rest(&mut merge).await?;
    }
    cluster.check_each_cell().and_then(|_| cluster.check_each_node()).map_err(Failure::without_body)
}

/// The logs of all nodes, or else of those that the user has named. At least one has answered.
async fn open_logs(
    args: &AuditArgs,
    unasked: &mut Vec<String>,
    output: &Output,
) -> Result<Vec<NodeLog>, Failure> {
    let target = args.cluster.target()?;
    let calls = target.calls(Duration::ZERO)?;
    let why = match members(&calls, unasked, output).await {
        Ok(cells) => match open(args, &target, cells).await {
            // The members' own addresses may be behind a proxy or a tunnel.
            Err(failure) if failure.code.is_none() => failure,
            opened => return opened,
        },
        Err(failure) if failure.code == Some(Code::Forbidden) => failure,
        Err(failure) if failure.exit == Exit::Unavailable => {
            return Err(failure.and("--data reads a node's files"));
        }
        Err(failure) => return Err(failure),
    };
    let logs = open(args, &target, vec![(None, target.endpoints.addresses().to_vec())]).await?;
    output.message(&format!("asking only {}, not all nodes: {why}", target.addresses()));
    // Any node has all records of its own cluster's log, but none of another cell's.
    let is_cell = calls.is_in_federation() || logs.iter().any(NodeLog::is_in_federation);
    *unasked = Vec::from_iter(is_cell.then(|| OTHER_CELLS.to_owned()));
    Ok(logs)
}

async fn members(
    calls: &Calls,
    unasked: &mut Vec<String>,
    output: &Output,
) -> Result<Vec<CellAddresses>, Failure> {
    let status = calls.cluster().status().await?;
    if calls.is_in_federation() {
        match federation::read(calls).await {
            Ok(all) => {
                let unknown = all.cells.iter().filter(|cell| cell.addresses.is_empty());
                unasked.extend(unknown.map(|cell| format!("cell {}", cell.name)));
                return Ok(all.cells.into_iter().map(|cell| (Some(cell.name), cell.addresses)).collect());
            }
            Err(why) => {
                output.message(&format!("asking only one cell, which can't name the others: {why}"));
                unasked.push(OTHER_CELLS.to_owned());
            }
        }
    }
    let (known, unknown): (Vec<_>, Vec<_>) =
        status.nodes.into_iter().partition(|node| !node.address.is_empty());
    for node in unknown {
        output
            .message(&format!("what only node {} has recorded is missing: its address isn't known", node.id));
        unasked.push(format!("node {}", node.id));
    }
    Ok(vec![(None, known.into_iter().map(|node| node.address).collect())])
}

/// Fails if no node answers.
async fn open(args: &AuditArgs, target: &Target, cells: Vec<CellAddresses>) -> Result<Vec<NodeLog>, Failure> {
    let mut logs = Vec::new();
    for (cell, addresses) in cells {
        for address in addresses {
            let calls = target.at(&address)?.calls(RETRY_TIMEOUT)?;
            logs.push(NodeLog::new(address, cell.clone(), calls, args.sought()));
        }
    }
    join_all(logs.iter_mut().map(NodeLog::find_end)).await;
    if logs.iter().any(NodeLog::has_answered) {
        return Ok(logs);
    }
    // A refusal says more than a node that is down.
    let failure = logs.into_iter().filter_map(|log| log.failure).max_by_key(|failure| failure.code.is_some());
    Err(failure.unwrap_or_else(|| Failure::new(Exit::Unavailable, "the node knows no members")))
}

impl ClusterLogs<'_> {
    async fn print_holder(&mut self, resource: &str, at_ms: u64) -> Result<Exit, Failure> {
        let cells = self.logs.chunk_by_mut(|one, next| one.cell == next.cell).map(async |nodes| {
            let searches = nodes.iter_mut().map(|log| log.find_holder(HolderSearch::new(resource, at_ms)));
            join_all(searches).await.into_iter().flatten().collect()
        });
        let mut found = held::best(join_all(cells).await.into_iter());
        found.doubts.extend(self.check_each_node().is_err().then_some(Doubt::UnreadNodes));
        self.report_failures();
        if found.grant.is_none() {
            self.check_each_cell()?;
        }
        held::print(resource, &found, self.output)?;
        // The resource may have moved, or a silent node may be ahead of those that have answered.
        self.check_each_cell().and_then(|_| self.check_each_node()).map_err(Failure::without_body)
    }

    async fn print_last(&mut self, merge: &mut AuditMerge, count: usize) -> Result<(), Failure> {
        join_all(self.logs.iter_mut().map(|log| log.fetch_last(count))).await;
        self.report_failures();
        let mut last = VecDeque::new();
        while let Some(record) = merge.next(&mut self.logs).await {
            last.push_back(record);
            if last.len() > count {
                last.pop_front();
            }
        }
        last.iter().try_for_each(|record| record.print(self.output))
    }

    async fn print_rest(&mut self, merge: &mut AuditMerge) -> Result<(), Failure> {
        while let Some(record) = merge.next(&mut self.logs).await {
            record.print(self.output)?;
        }
        self.report_failures();
        Ok(())
    }

    fn report_failures(&mut self) {
        for NodeLog { address, failure, .. } in &self.logs {
            match failure {
                Some(why) if self.reported.insert(address.clone()) => {
                    self.output
                        .message(&format!("what only the node at {address} has recorded is missing: {why}"));
                }
                None if self.reported.remove(address) => {
                    self.output.message(&format!("the node at {address} answers again"));
                }
                Some(_) | None => {}
            }
        }
    }

    /// Fails unless every node was read to its end.
    fn check_each_node(&self) -> Result<Exit, Failure> {
        let failed = self.logs.iter().filter(|log| log.failure.is_some());
        let missing: Vec<_> = failed
            .map(|log| format!("the node at {}", log.address))
            .chain(self.unasked.iter().cloned())
            .collect();
        if missing.is_empty() {
            return Ok(Exit::Done);
        }
        let text = format!(
            "the answer may be incomplete: it lacks the records of {}; --data reads a node's files",
            missing.join(", ")
        );
        Err(Failure::new(Exit::Unavailable, text))
    }

    /// Fails if no node of some cell could be read to its end.
    fn check_each_cell(&self) -> Result<Exit, Failure> {
        let mut cells = self.logs.chunk_by(|one, next| one.cell == next.cell);
        let Some([log, ..]) = cells.find(|nodes| nodes.iter().all(|log| log.failure.is_some())) else {
            return Ok(Exit::Done);
        };
        let cell = log.cell.as_deref().unwrap_or("the cluster");
        let text =
            format!("the answer is incomplete: no node of {cell} could be read; --data reads a node's files");
        Err(Failure::new(Exit::Unavailable, text))
    }
}
