//! `kunci cluster status`.

use super::args::ClusterStatusArgs;
use crate::commands::doctor::status_with_faults;
use crate::exit::{Exit, Failure};
use crate::output::{Output, or_dash, table};
use crate::text::verdict::not_granting;
use kunci_api::wire::{BEST_EFFORT, ClusterBody, NodeBody};

/// Shows why no lock is granted, if that is so, and then the members and who leads.
pub(super) async fn run(args: &ClusterStatusArgs, output: &Output) -> Result<Exit, Failure> {
    let (status, unreached) = status_with_faults(&args.ask).await?;
    output.answer(&status, |status| {
        // The warnings have the advice.
        let headlines =
            status.verdict.reasons.iter().map(|reason| not_granting(None, reason.fact_and_advice().0));
        headlines.chain([human_form(status, &unreached)]).collect::<Vec<_>>().join("\n")
    })?;
    Ok(Exit::Done)
}

/// A line about the cluster, a table of its nodes, and the warnings.
fn human_form(cluster: &ClusterBody, unreached: &[u64]) -> String {
    let row = |node: &NodeBody| {
        let pending = node.pending.as_deref().map(|pending| match pending {
            "becomes_voter" => " (becomes a voter)".to_owned(),
            pending => format!(" ({pending})"),
        });
        let healthy = match (node.healthy, unreached.contains(&node.id)) {
            (true, false) => "yes",
            (true, true) => "unknown",
            (false, _) => "no",
        };
        vec![
            node.id.to_string(),
            format!("{}{}", node.role, pending.unwrap_or_default()),
            or_dash(node.zone.as_ref()),
            node.priority.to_string(),
            healthy.to_owned(),
            or_dash(Some(node.applied_index).filter(|index| node.healthy || *index > 0)),
            or_dash(Some(&node.address).filter(|address| !address.is_empty())),
            node.peer.clone(),
            or_dash(node.version.as_ref()),
            level(cluster, node),
        ]
    };
    let heads =
        ["ID", "ROLE", "ZONE", "PRIORITY", "HEALTHY", "APPLIED", "ADDRESS", "PEER", "VERSION", "LEVEL"];
    let rows: Vec<_> = cluster.nodes.iter().map(row).collect();
    let warnings = cluster.warnings.iter().map(|warning| format!("\nwarning: {warning}"));
    let replication = cluster
        .is_best_effort()
        .then(|| format!("\nreplication {}, best effort: {BEST_EFFORT}", cluster.agreement));
    format!(
        "{}{}\n{}{}",
        title(cluster),
        replication.unwrap_or_default(),
        table(&heads, &rows),
        warnings.collect::<String>()
    )
}

/// The feature level in force, and the one that a node knows if that is another.
fn level(cluster: &ClusterBody, node: &NodeBody) -> String {
    match (cluster.feature_level, node.feature_level) {
        (Some(level), Some(known)) if level != known => format!("{level} (knows {known})"),
        (level, _) => or_dash(level.as_ref()),
    }
}

fn title(cluster: &ClusterBody) -> String {
    let Some(id) = &cluster.cluster_id else {
        let joining = match cluster.is_best_effort() {
            true => "their leader takes it in",
            false => "let it join with `kunci cluster join MEMBER`",
        };
        return format!(
            "this node belongs to no cluster yet: if other nodes have one, {joining}; only if all nodes are new, form one with \
             `kunci cluster form --admin-token-file FILE`"
        );
    };
    let leader = match cluster.leader {
        Some(leader) => format!("node {leader} leads"),
        None => "nobody leads, as far as this node knows".to_owned(),
    };
    let source = cluster.node_id.map(|id| format!(" (told by node {id})")).unwrap_or_default();
    format!("cluster {id}: {leader}{source}")
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use kunci_api::wire::VerdictBody;

    pub(in crate::commands::cluster) fn node(id: u64, role: &'static str, applied_index: u64) -> NodeBody {
        NodeBody {
            id,
            role: role.into(),
            pending: None,
            peer: "p:1".to_owned(),
            address: format!("h{id}:1"),
            zone: Some("a".to_owned()),
            priority: 0,
            tls: false,
            must_prove: false,
            version: Some(format!("0.{id}.0")),
            feature_level: id.try_into().ok(),
            healthy: true,
            disk: None,
            applied_index,
        }
    }

    /// A cluster led by node 1, as node 2 answers it.
    pub(in crate::commands::cluster) fn cluster(nodes: Vec<NodeBody>) -> ClusterBody {
        ClusterBody {
            cluster_id: Some("c1".to_owned()),
            agreement: "quorum".into(),
            leader: Some(1),
            nodes,
            node_id: Some(2),
            next_node_id: Some(9),
            feature_level: Some(1),
            warnings: vec!["node 2 is down".to_owned()],
            revision: 1,
            cluster_time_ms: 1,
            verdict: VerdictBody::new(Vec::new(), Vec::new()),
            recent: None,
            peer_authorities: Vec::new(),
            own_peer_authorities: Vec::new(),
        }
    }

    #[test]
    fn a_person_sees_who_leads_each_node_and_every_warning() {
        let follower = NodeBody { healthy: false, ..node(2, "follower", 7) };
        let body = cluster(vec![node(1, "leader", 7), follower.clone()]);
        assert_eq!(
            human_form(&body, &[]),
            "cluster c1: node 1 leads (told by node 2)\n\
             ID  ROLE      ZONE  PRIORITY  HEALTHY  APPLIED  ADDRESS  PEER  VERSION  LEVEL\n\
             1   leader    a     0         yes      7        h1:1     p:1   0.1.0    1\n\
             2   follower  a     0         no       7        h2:1     p:1   0.2.0    1 (knows 2)\n\
             warning: node 2 is down"
        );
        let leaving = cluster(vec![NodeBody { pending: Some("leaves".into()), ..follower }]);
        assert!(
            human_form(&leaving, &[]).contains("\n2   follower (leaves)  a "),
            "{}",
            human_form(&leaving, &[])
        );
    }

    #[test]
    fn a_node_of_no_cluster_says_how_it_gets_one() {
        let body = ClusterBody { cluster_id: None, leader: None, ..cluster(Vec::new()) };
        assert!(human_form(&body, &[]).contains("`kunci cluster form "));
    }
}
