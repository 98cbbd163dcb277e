//! `kunci cluster mend`: lets members whose data folder was emptied come back, under new ids.
//!
//! Owns: which members these are, and the wait before each. Never: touches a member that is only down, or forms a cluster.

use super::take_in::{NewVoter, take_in, voters};
use super::voter::is_voter;
use crate::args::MendArgs;
use crate::duration::{as_ms, human};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::target::Target;
use kunci_api::{ClusterBody, NodeBody};
use kunci_client::unstable::Calls;
use serde::Serialize;
use std::time::Duration;

/// The answer under `--json`.
#[derive(Serialize)]
struct MendedJson {
    replaced: Vec<NewVoter>,
}

/// Replaces the emptied members, one at a time.
pub(super) async fn run(args: &MendArgs, output: &Output) -> Result<Exit, Failure> {
    let target = args.ask.target()?;
    let (member, cluster) = find_member(&target, args.retry.patience).await?;
    let mut emptied = Vec::new();
    for voter in voters(&cluster) {
        if is_emptied(&target, voter).await? {
            emptied.push(voter);
        }
    }
    check_quorum(&cluster, &emptied)?;
    if !emptied.is_empty() && !args.after.is_zero() {
        let ids: Vec<_> = emptied.iter().map(|voter| format!("node {}", voter.id)).collect();
        let after = human(as_ms(args.after));
        output
            .say(&format!("without data: {}; waiting {after}, in case a volume comes back", ids.join(", ")));
        tokio::time::sleep(args.after).await;
    }
    let mut replaced = Vec::new();
    for voter in emptied {
        if is_emptied(&target, voter).await? {
            replaced.push(take_in(&member, &voter.peer, args.within, output).await?);
        }
    }
    output.answer(&MendedJson { replaced }, human_form)?;
    Ok(Exit::Done)
}

/// A named node that belongs to a cluster, if possible one that knows a leader, and what it tells.
async fn find_member(target: &Target, patience: Duration) -> Result<(Calls, ClusterBody), Failure> {
    let text = "no named node belongs to a cluster; name a member with --endpoints. If all have lost their data: `kunci backup \
                restore`";
    let mut found = Err(Failure::new(Exit::Refused, text));
    for address in target.endpoints.addresses() {
        let node = target.at(address)?;
        match node.calls(Duration::ZERO)?.cluster().status().await {
            Ok(told) if told.leader.is_some() => return Ok((node.calls(patience)?, told)),
            Ok(told) if told.cluster_id.is_some() => found = Ok((node.calls(patience)?, told)),
            Err(error) if found.is_err() => found = Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    }
    found
}

/// Whether a node of no cluster has the addresses of this member.
async fn is_emptied(target: &Target, member: &NodeBody) -> Result<bool, Failure> {
    let told = target.at(&member.address)?.calls(Duration::ZERO)?.cluster().status().await;
    Ok(told
        .is_ok_and(|told| told.cluster_id.is_none() && told.nodes.iter().any(|new| new.peer == member.peer)))
}

fn check_quorum(cluster: &ClusterBody, emptied: &[&NodeBody]) -> Result<(), Failure> {
    let all = voters(cluster).count();
    let whole = all - emptied.len();
    if whole * 2 > all {
        return Ok(());
    }
    let text = format!(
        "only {whole} of {all} voters have their data, which is no quorum, so acknowledged changes may be lost; see \"Lose the \
         quorum\" in docs/operations.md"
    );
    Err(Failure::new(Exit::Refused, text))
}

fn human_form(body: &MendedJson) -> String {
    if body.replaced.is_empty() {
        return "no member that answers has lost its data".to_owned();
    }
    body.replaced.iter().map(|new| is_voter(new.node_id, new.replaces)).collect::<Vec<_>>().join("\n")
}
