//! `kunci cluster repair`: brings back members whose data directory was emptied, under new ids.
//!
//! It never replaces a member that is only down, and never forms a cluster.

use super::args::ClusterRepairArgs;
use super::named::{NamedNode, member_among};
use super::take_in::{NewVoter, take_in, voters};
use super::voter::is_voter;
use crate::cluster::target::Target;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::text::duration::{as_ms, human};
use futures::future::join_all;
use kunci_api::wire::{ClusterBody, NodeBody, VerdictReason};
use serde::Serialize;
use std::time::Duration;

/// The answer under `--json`.
#[derive(Serialize)]
struct MendedJson {
    replaced: Vec<NewVoter>,
    /// The ids of the voters that couldn't be asked whether they have their data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreached: Vec<u64>,
}

/// Replaces the emptied members, one at a time.
pub(super) async fn run(args: &ClusterRepairArgs, output: &Output) -> Result<Exit, Failure> {
    let target = args.ask.target()?;
    let nodes = answering(&target).await?;
    let text = "no named node that answers belongs to a cluster; start the members, and name them with --endpoints. If all \
                have lost their data: `kunci backup restore`";
    let named = member_among(&nodes)?.ok_or_else(|| Failure::new(Exit::Refused, text))?;
    let (member, cluster) = (target.at(named.address)?.calls(args.times.retry.retry_timeout)?, &named.status);
    if cluster.is_best_effort() {
        let text =
            "nothing to do: in a priority cluster a node with an empty data directory joins again by itself";
        output.answer(&MendedJson { replaced: Vec::new(), unreached: Vec::new() }, |_| text.to_owned())?;
        return Ok(Exit::Done);
    }
    let (mut emptied, mut unreached, mut left) = (Vec::new(), Vec::new(), Vec::new());
    for voter in voters(cluster) {
        match is_emptied(&target, voter).await {
            Ok(true) => emptied.push(voter),
            Ok(false) => {}
            Err(failure) => {
                unreached.push(voter.id);
                // A node that is down needs no repair, but one that refuses the question may.
                left.extend(failure.code.map(|_| {
                    format!("node {} refuses to say whether it has its data ({failure})", voter.id)
                }));
            }
        }
    }
    check_quorum(cluster, emptied.len(), unreached.len())?;
    if !emptied.is_empty() && !args.after.is_zero() {
        let ids: Vec<_> = emptied.iter().map(|voter| format!("node {}", voter.id)).collect();
        let after = human(as_ms(args.after));
        output.message(&format!(
            "without data: {}; waiting {after}, in case a volume comes back",
            ids.join(", ")
        ));
        tokio::time::sleep(args.after).await;
    }
    let mut replaced = Vec::new();
    for voter in emptied {
        match is_emptied(&target, voter).await {
            Ok(true) => match take_in(&member, &voter.peer, args.times.within, output).await {
                Ok(new) => replaced.push(new),
                Err(failure) if replaced.is_empty() => return Err(failure),
                Err(failure) => left.push(format!("node {} isn't replaced ({failure})", voter.id)),
            },
            Ok(false) => {}
            Err(failure) => {
                unreached.push(voter.id);
                left.push(format!("node {} had no data, and no longer answers ({failure})", voter.id));
            }
        }
    }
    output.answer(&MendedJson { replaced, unreached }, human_form)?;
    if left.is_empty() {
        return Ok(Exit::Done);
    }
    Err(Failure::new(Exit::Refused, format!("{}; repeat the command", left.join("; "))).without_body())
}

/// The named nodes that answer; an error when none does.
async fn answering(target: &Target) -> Result<Vec<NamedNode<'_>>, Failure> {
    let ask = async |address| {
        let status = target.at(address)?.calls(Duration::ZERO)?.cluster().status().await?;
        Ok::<_, Failure>(NamedNode { address, status })
    };
    let asked = join_all(target.endpoints.addresses().iter().map(|address| ask(address))).await;
    match asked.iter().any(Result::is_ok) {
        true => Ok(asked.into_iter().flatten().collect()),
        false => asked.into_iter().collect(),
    }
}

/// Whether the node at this member's addresses belongs to no cluster, which means that its data directory was emptied.
async fn is_emptied(target: &Target, member: &NodeBody) -> Result<bool, Failure> {
    let status = target.at(&member.address)?.calls(Duration::ZERO)?.cluster().status().await?;
    Ok(status.cluster_id.is_none() && status.nodes.iter().any(|new| new.peer == member.peer))
}

/// Refuses a cluster that no replacement can repair, because only a quorum changes the members. An election is no reason.
fn check_quorum(cluster: &ClusterBody, emptied: usize, unreached: usize) -> Result<(), Failure> {
    let all = voters(cluster).count();
    let (whole, running) = (all - emptied, all - emptied - unreached);
    let (exit, found) = if whole * 2 <= all {
        (Exit::Refused, format!("only {whole} of {all} voters have their data, which is no quorum"))
    } else if running * 2 <= all && !cluster.verdict.knows_leader() {
        (
            Exit::Unavailable,
            format!("only {running} of {all} voters answer with their data, which is no quorum"),
        )
    } else if emptied == 0 && cluster.verdict.has(VerdictReason::NoQuorum) {
        (Exit::Unavailable, "no member has lost its data, but the members have no quorum".to_owned())
    } else {
        return Ok(());
    };
    Err(Failure::new(exit, format!("{found}, so nothing was repaired; {}", VerdictReason::NO_QUORUM_ADVICE)))
}

fn human_form(body: &MendedJson) -> String {
    let mut lines: Vec<_> = body.replaced.iter().map(|new| is_voter(new.node_id, new.replaces)).collect();
    if lines.is_empty() {
        lines.push("no member that answers has lost its data".to_owned());
    }
    lines.extend(body.unreached.iter().map(|id| format!("node {id} couldn't be asked, and stays as it is")));
    lines.join("\n")
}
