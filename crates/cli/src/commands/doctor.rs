//! `kunci doctor`: collects data from a running cluster, and prints the findings of the checks with advice.

mod cells;
mod cluster;
mod finding;
mod nodes;

use crate::cluster_target::Target;
use crate::exit::{CODES, Exit, Failure};
use crate::federation;
use crate::flags::AskArgs;
use crate::output::Output;
use crate::scrape::Scrape;
use clap::Args;
use finding::DoctorFinding;
use futures::future::join_all;
use kunci_api::{CellsBody, ClusterBody, NodeBody};
use kunci_client::unstable::{Calls, PageRequest};
use serde::Serialize;
use std::time::Duration;

const ABOUT: &str = "\
It asks every member about its machine (clock, disk, open files, swap, certificates), and the cluster
about members, backups, TTLs and queues. What a node tells covers the time since its start. It changes
nothing, and needs the rights `monitor` and `read`. The exit code is 1 if there is a finding.
In a federation it checks every cell, and the moves between them.";

/// How many leases are looked at, from the beginning of the list.
const LEASES_MAX: u64 = 1_000;
/// How many of the longest queues are looked at.
const QUEUES_MAX: usize = 5;

/// `kunci doctor`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// The answer under `--json`.
#[derive(Serialize)]
struct ReportJson {
    findings: Vec<DoctorFinding>,
    /// How many nodes have answered.
    #[serde(skip)]
    node_count: usize,
}

/// Prints every finding. A check that couldn't run is a finding too, so that it isn't mistaken for a pass.
pub(crate) async fn run(args: &DoctorArgs, output: &Output) -> Result<Exit, Failure> {
    let (target, calls) = (args.ask.target()?, args.ask.reads()?);
    let status = calls.cluster().status().await?;
    let cells = if calls.is_in_federation() { Some(federation::read(&calls).await) } else { None };
    let mut report = match &cells {
        Some(Ok(all)) => check_cells(&target, &calls, all).await,
        Some(Err(_)) | None => check_cluster(&target, &calls, &status).await,
    };
    if let Some(Err(why)) = cells {
        report.findings.push(DoctorFinding::not_checked("the other cells", &why.text));
    }
    output.answer(&report, |report| human_form(&report.findings, report.node_count))?;
    Ok(if report.findings.is_empty() { Exit::Done } else { Exit::Refused })
}

async fn check_cells(target: &Target, calls: &Calls, all: &CellsBody) -> ReportJson {
    let checks = all.cells.iter().filter(|cell| federation::is_serving(cell)).map(async |cell| {
        let calls = calls.in_cell(&cell.name);
        let report = match calls.cluster().status().await {
            Ok(status) => check_cluster(target, &calls, &status).await,
            Err(why) => ReportJson {
                findings: vec![DoctorFinding::not_checked("its nodes", &Failure::from(why).text)],
                node_count: 0,
            },
        };
        (&cell.name, report)
    });
    let mut whole = ReportJson { findings: cells::findings(all), node_count: 0 };
    for (cell, report) in join_all(checks).await {
        whole.findings.extend(report.findings.into_iter().map(|finding| finding.of_cell(cell)));
        whole.node_count += report.node_count;
    }
    whole
}

async fn check_cluster(target: &Target, calls: &Calls, status: &ClusterBody) -> ReportJson {
    let page = PageRequest { limit: Some(LEASES_MAX), ..PageRequest::default() };
    let scrapes = join_all(status.nodes.iter().map(|node| scrape(target, node)));
    let (scrapes, leases, queues) = tokio::join!(scrapes, calls.list(&page), calls.hot(QUEUES_MAX));

    let mut findings = cluster::members(status);
    let mut answered = Vec::new();
    for (node, scrape) in status.nodes.iter().zip(scrapes) {
        match scrape {
            Ok(scrape) => {
                findings.extend(nodes::findings(node.id, &scrape));
                answered.push(scrape);
            }
            Err(why) => findings.push(DoctorFinding::not_checked("its machine", &why.text).of_node(node.id)),
        }
    }
    findings.extend(cluster::backups(&answered));
    findings.extend(cluster::short_ttls(&answered));
    match leases.and_then(|leases| Ok((leases, queues?))) {
        Ok((leases, queues)) => {
            findings.extend(cluster::long_ttls(&answered, &leases.locks));
            findings.extend(queues.locks.iter().filter_map(cluster::hot_resource));
        }
        Err(why) => findings.push(DoctorFinding::not_checked("leases and queues", &Failure::from(why).text)),
    }
    ReportJson { findings, node_count: answered.len() }
}

async fn scrape(target: &Target, node: &NodeBody) -> Result<Scrape, Failure> {
    if node.address.is_empty() {
        return Err(Failure::new(
            Exit::Unavailable,
            "its address isn't known before the asked node has heard it",
        ));
    }
    Ok(Scrape::read(&target.at(&node.address)?.calls(Duration::ZERO)?.metrics().await?))
}

fn human_form(findings: &[DoctorFinding], node_count: usize) -> String {
    let nodes = if node_count == 1 { "1 node".to_owned() } else { format!("{node_count} nodes") };
    let verdict = match findings.len() {
        0 => "nothing to do".to_owned(),
        1 => "1 finding".to_owned(),
        count => format!("{count} findings"),
    };
    let paragraphs =
        findings.iter().map(DoctorFinding::card).chain([format!("looked at {nodes}: {verdict}")]);
    paragraphs.collect::<Vec<_>>().join("\n\n")
}
