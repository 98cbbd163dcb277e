//! `kunci cluster form`: makes one cluster of the named nodes, and skips the steps that are already done.
//!
//! It forms no cluster while a named node is unreachable, since that node may already belong to one.

use super::args::FormArgs;
use super::formed_record::FormedRecord;
use super::init::admin_token;
use super::join::own_peer;
use super::named::{NamedNode, member_among};
use super::take_in::take_in;
use super::voter::{Joined, PAUSE, REMOVED_AFTER, looks_removed, until_voter};
use crate::cluster::target::Target;
use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use kunci_api::wire::{ClusterBody, Code};
use kunci_client::unstable::wire::Calls;
use kunci_process::boot_now;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

pub(crate) struct WantedCluster<'a> {
    /// All its nodes. They get their ids in this order.
    pub(crate) nodes: Target,
    /// The file of its first access token; without one, access control is off.
    pub(crate) admin_token_file: Option<&'a Path>,
    /// Its next fencing token is larger than this. A cluster that exists already is only checked.
    pub(crate) token_floor: Option<u64>,
    /// How long a call is retried while no node or no quorum answers.
    pub(crate) retry_timeout: Duration,
    /// How long one node may take to become a full member.
    pub(crate) within: Duration,
}

/// Runs the command.
pub(super) async fn run(args: &FormArgs, output: &Output) -> Result<Exit, Failure> {
    let wanted = WantedCluster {
        nodes: args.ask.target()?,
        admin_token_file: args.admin_token_file.as_deref(),
        token_floor: args.token_floor,
        retry_timeout: args.times.retry.retry_timeout,
        within: args.times.within,
    };
    let cluster = wanted.form(output).await?;
    if let Some((record, cluster_id)) = FormedRecord::from_environment().zip(cluster.cluster_id.as_deref()) {
        record.write(cluster_id).await?;
    }
    output.answer(&cluster.without_own_state(), |cluster| {
        let id = cluster.cluster_id.as_deref().unwrap_or_default();
        let voting = if cluster.is_best_effort() { "" } else { " as voters" };
        let members = cluster.nodes.len();
        format!(
            "cluster {id} has all these nodes{voting}, and {members} member{}",
            if members == 1 { "" } else { "s" }
        )
    })?;
    Ok(Exit::Done)
}

impl WantedCluster<'_> {
    /// Returns the cluster as a member reports it once every node is a full member.
    pub(crate) async fn form(&self, output: &Output) -> Result<ClusterBody, Failure> {
        let mut nodes = Vec::new();
        for address in self.nodes.endpoints.addresses() {
            nodes.push(self.ask(address, output).await?);
        }
        check_one_mode(&nodes)?;
        if let Some(first) =
            nodes.first().filter(|_| nodes.iter().all(|node| node.status.cluster_id.is_none()))
        {
            check_distinct(&nodes)?;
            self.init(first.address, output).await?;
            nodes[0] = self.ask(first.address, output).await?;
        }
        let none = || Failure::new(Exit::Unavailable, "no node belongs to a cluster yet; repeat the command");
        let member = member_among(&nodes)?.ok_or_else(none)?;
        let calls = self.calls_at(member.address)?;
        if member.status.is_best_effort() {
            for node in &nodes {
                self.until_joined(&calls, node).await?;
            }
        } else {
            self.make_voters(&calls, &nodes, output).await?;
        }
        if let Some(floor) = self.token_floor {
            check_floor(&calls, floor).await?;
        }
        if let Some(file) = self.admin_token_file {
            check_admin_token(&calls, file).await?;
        }
        Ok(calls.cluster().status().await?)
    }

    async fn make_voters(
        &self,
        member: &Calls,
        nodes: &[NamedNode<'_>],
        output: &Output,
    ) -> Result<(), Failure> {
        // Nodes that are already members come first: a learner blocks every other change of members until it is a voter.
        for node_id in nodes.iter().filter_map(|node| node.status.node_id) {
            check_is_member(member, node_id).await?;
            until_voter(member, Joined { node_id, within: self.within }, output).await?;
        }
        for new in
            nodes.iter().filter(|node| node.status.cluster_id.is_none()).flat_map(|node| &node.status.nodes)
        {
            take_in(member, &new.peer, self.within, output).await?;
        }
        Ok(())
    }

    /// Waits until the leader of a priority cluster has added a node, and the node serves.
    async fn until_joined(&self, member: &Calls, node: &NamedNode<'_>) -> Result<(), Failure> {
        let (peer, own) = (own_peer(&node.status).unwrap_or_default(), self.calls_at(node.address)?);
        let give_up_at = boot_now().plus(self.within);
        loop {
            let cluster = member.cluster().status().await?;
            let (exit, found) = match cluster.nodes.iter().find(|listed| listed.peer == peer) {
                None => (
                    Exit::Refused,
                    "isn't in the --peers of the members; restart them with it, one at a time",
                ),
                Some(listed) if listed.healthy && own.cluster().status().await?.leader.is_some() => {
                    return Ok(());
                }
                Some(_) if boot_now() >= give_up_at => {
                    (Exit::Unknown, "hasn't joined in time; its log says why")
                }
                Some(_) => {
                    sleep(PAUSE).await;
                    continue;
                }
            };
            let text = format!("the node at {}, with the peer address {peer}, {found}", node.address);
            return Err(Failure::new(exit, text));
        }
    }

    async fn ask<'a>(&self, address: &'a str, output: &Output) -> Result<NamedNode<'a>, Failure> {
        let calls = self.calls_at(address)?;
        let status = explain_delay(&calls, self.retry_timeout, output, calls.cluster().status()).await?;
        Ok(NamedNode { address, status })
    }

    /// A client for the node at `address`, which uses the admin token once that token's file exists.
    fn calls_at(&self, address: &str) -> Result<Calls, Failure> {
        let node = self.nodes.at(address)?;
        match self.admin_token_file.filter(|file| file.exists()) {
            Some(file) => node.with_access_token_file(file).calls(self.retry_timeout),
            None => node.calls(self.retry_timeout),
        }
    }

    async fn init(&self, address: &str, output: &Output) -> Result<(), Failure> {
        if let Some(record) = FormedRecord::from_environment() {
            record.check_is_empty()?;
        }
        output.message(&format!("no node belongs to a cluster: forming one at {address}"));
        let token = self.admin_token_file.map(admin_token).transpose()?;
        // This call uses the user's own credentials, not the new admin token. From another machine it needs the node token.
        let cluster = self.nodes.at(address)?.calls(self.retry_timeout)?.cluster();
        match cluster.form(self.token_floor, token.as_ref()).await.map_err(Failure::from) {
            // `AlreadyFormed` is no error: the same command may run twice at once, or a response was lost.
            Err(failure) if failure.code != Some(Code::AlreadyFormed) => Err(failure),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Refuses nodes with different replication modes. A cluster has one mode, so a node with the other would never join.
fn check_one_mode(nodes: &[NamedNode<'_>]) -> Result<(), Failure> {
    let Some([one, other]) =
        nodes.array_windows().find(|[one, other]| one.status.agreement != other.status.agreement)
    else {
        return Ok(());
    };
    let text = format!(
        "the node at {} has --replication {}, and the one at {} has {}; start all with the same",
        one.address, one.status.agreement, other.address, other.status.agreement
    );
    Err(Failure::new(Exit::Refused, text))
}

/// Refuses new nodes that share a peer address, of which only one could become a member.
fn check_distinct(nodes: &[NamedNode<'_>]) -> Result<(), Failure> {
    let mut seen = BTreeMap::new();
    for node in nodes {
        if let Some(peer) = own_peer(&node.status)
            && let Some(earlier) = seen.insert(peer, node.address)
        {
            let text = format!(
                "{earlier} and {} both lead to a node with the peer address {peer}; name each node once, and give each its own --peer",
                node.address
            );
            return Err(Failure::new(Exit::Refused, text));
        }
    }
    Ok(())
}

/// Fails if the cluster was formed earlier, without this floor.
async fn check_floor(member: &Calls, floor: u64) -> Result<(), Failure> {
    // The status has the revision of the node that was asked, which may lag. The policy has the leader's.
    let revision = member.cluster().policy().await?.revision;
    if revision >= floor {
        return Ok(());
    }
    let text = format!(
        "the cluster was formed already, and its tokens are at {revision}, expected at least {floor}; to raise them, run \
         `kunci token-floor {floor}`"
    );
    Err(Failure::new(Exit::Refused, text))
}

/// Fails if the cluster was formed earlier, without the token in this file.
async fn check_admin_token(member: &Calls, file: &Path) -> Result<(), Failure> {
    let text = match (member.who_am_i().await?.caller, file.display()) {
        (Some(_), _) if file.exists() => return Ok(()),
        (Some(_), file) => format!(
            "the cluster was formed already, so no token was written to {file}; name the file with which it was formed"
        ),
        (None, file) => format!(
            "the cluster was formed already, requires no authentication, and has no token from {file}; to secure it, follow \
             docs/security.md#require-access-in-an-open-cluster"
        ),
    };
    Err(Failure::new(Exit::Refused, text))
}

async fn check_is_member(member: &Calls, node_id: u64) -> Result<(), Failure> {
    for _ in 0..REMOVED_AFTER {
        if !looks_removed(&member.cluster().status().await?, node_id) {
            return Ok(());
        }
        sleep(PAUSE).await;
    }
    let text = format!(
        "node {node_id} was removed from the cluster, and ids are used once; leave it out, or start it with an empty directory and --wait-for-cluster"
    );
    Err(Failure::new(Exit::Refused, text))
}
