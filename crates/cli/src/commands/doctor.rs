//! `kunci doctor`: collects data from a running cluster, and prints the findings of the checks with advice.

mod cells;
mod cluster;
mod conditions;
mod finding;
mod nodes;
mod observe;

use crate::cluster::target::Target;
use crate::cluster::{federation, members};
use crate::commands::cells::FederationReport;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::output::Output;
use clap::Args;
use finding::DoctorFinding;
use futures::future::join_all;
use kunci_api::wire::{CellsBody, ClusterBody, VerdictReason};
use kunci_client::unstable::wire::Calls;
use observe::{Depth, ObservedCluster};
use serde::Serialize;

const ABOUT: &str = "\
If no lock is granted, the first line says why. The command then reports errors that members have
logged, alert rules whose conditions are met, and risks in zones, open files, swap, TTLs and queues.
A node reports only what has happened since it started. docs/on-call.md explains each finding.

In a federation, the command checks every cell, the moves between cells, and whether a move has
made a backup outdated.

The command changes nothing, and needs the rights `monitor` and `read`. The exit code is 1 if there
is a finding.";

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
    let status = members::status(&target, &calls).await?;
    let cells = if calls.is_in_federation() { Some(federation::read(&calls).await) } else { None };
    let mut report = match &cells {
        Some(Ok(all)) => check_cells(&target, &calls, &status, all).await,
        Some(Err(_)) | None => check_cluster(&target, &calls, status).await,
    };
    if let Some(Err(why)) = cells {
        report.findings.push(DoctorFinding::not_checked("the other cells", &why.text));
    }
    output.answer(&report, |report| human_form(&report.findings, report.node_count))?;
    Ok(if report.findings.is_empty() { Exit::Done } else { Exit::Refused })
}

async fn check_cells(target: &Target, calls: &Calls, asked: &ClusterBody, all: &CellsBody) -> ReportJson {
    let checks = all.cells.iter().filter(|cell| federation::is_serving(cell)).map(async |cell| {
        let calls = calls.in_cell(&cell.name);
        let report = match calls.cluster().status().await {
            Ok(status) => check_cluster(target, &calls, status).await,
            Err(why) => ReportJson {
                findings: vec![DoctorFinding::not_checked("its nodes", &Failure::from(why).text)],
                node_count: 0,
            },
        };
        (&cell.name, report)
    });
    let mut whole = ReportJson { findings: cells::findings(all), node_count: 0 };
    whole.findings.extend(cells::of_notes(&FederationReport::of(all.clone(), calls).await));
    // The checks leave out a cell that doesn't serve, and that may be the asked node's.
    let mut verdict = asked.verdict.clone();
    verdict.reasons.retain(|notice| notice.reason() == Some(VerdictReason::CellUnconfirmed));
    whole.findings.extend(conditions::of_reasons(&verdict));
    for (cell, report) in join_all(checks).await {
        whole.findings.extend(report.findings.into_iter().map(|finding| finding.of_cell(cell)));
        whole.node_count += report.node_count;
    }
    whole.findings.sort_by_key(|finding| finding.reason.is_none());
    whole
}

async fn check_cluster(target: &Target, calls: &Calls, status: ClusterBody) -> ReportJson {
    let observed = ObservedCluster::ask(target, calls, status, Depth::Risks).await;
    let node_count = observed.nodes.iter().filter(|node| node.unreached.is_none()).count();
    ReportJson { findings: conditions::findings(&observed, Depth::Risks), node_count }
}

/// The cluster with its verdict and a warning for every fault of any member, and the ids of the members that didn't answer.
pub(super) async fn status_with_faults(ask: &AskArgs) -> Result<(ClusterBody, Vec<u64>), Failure> {
    let (target, calls) = (ask.target()?, ask.reads()?);
    let observed =
        ObservedCluster::ask(&target, &calls, members::status(&target, &calls).await?, Depth::Faults).await;
    let mut findings = conditions::findings(&observed, Depth::Faults);
    let ObservedCluster { mut status, verdict, nodes, .. } = observed;
    findings.retain(|finding| !status.warnings.contains(&finding.found));
    status.warnings.extend(findings.iter().map(DoctorFinding::line));
    let body = ClusterBody { verdict, ..status.without_own_state() };
    Ok((body, nodes.iter().filter(|node| node.unreached.is_some()).map(|node| node.id).collect()))
}

fn human_form(findings: &[DoctorFinding], node_count: usize) -> String {
    let nodes = if node_count == 1 { "1 node".to_owned() } else { format!("{node_count} nodes") };
    let summary = match findings.len() {
        0 => "nothing to do".to_owned(),
        1 => "1 finding".to_owned(),
        count => format!("{count} findings"),
    };
    let (headlines, cards) =
        (findings.iter().filter_map(DoctorFinding::headline), findings.iter().map(DoctorFinding::card));
    let paragraphs = headlines.chain(cards).chain([format!("looked at {nodes}: {summary}")]);
    paragraphs.collect::<Vec<_>>().join("\n\n")
}
