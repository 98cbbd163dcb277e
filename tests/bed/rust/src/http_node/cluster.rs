//! Several nodes in one process, each with addresses of its own.

use super::{Node, Opening, until};
use crate::finished;
use kunci_replica::{Lead, PeerEndpoint, Replica, ReplicaConfig};
use kunci_server::http::HttpLimits;
use serde_json::{Value, json};

/// A cluster of three voters. The first leads.
pub async fn three() -> [Node; 3] {
    three_with(HttpLimits::default()).await
}

pub async fn three_with(limits: HttpLimits) -> [Node; 3] {
    let first = Node::start_with(limits.clone()).await;
    let second = join(&first, limits.clone()).await;
    let third = join(&first, limits).await;
    let nodes = [first, second, third];
    for node in &nodes {
        until("every node knows who leads", async || knows_leader(node)).await;
    }
    nodes
}

pub fn knows_leader(node: &Node) -> bool {
    !matches!(node.replica.lead(), Lead::Nobody { .. })
}

/// A new node, taken into the cluster of `member`, once it is a voter.
pub async fn join(member: &Node, limits: HttpLimits) -> Node {
    let node = Box::pin(enter(member, limits, "/cluster/add", json!({}))).await;
    let id = node.replica.node_id().get();
    until("the new node is a voter", async || {
        let cluster = member.get("/cluster").await;
        let nodes = cluster.body["nodes"].as_array().unwrap();
        nodes.iter().any(|node| node["id"] == id && node["role"] == "follower")
    })
    .await;
    node
}

/// A new node that will take the place of `old`; `member` is asked for it.
pub async fn replace(member: &Node, old: &Node) -> Node {
    let body = json!({ "nodeId": old.replica.node_id() });
    Box::pin(enter(member, HttpLimits::default(), "/cluster/replace", body)).await
}

async fn enter(member: &Node, limits: HttpLimits, path: &str, mut body: Value) -> Node {
    let opening = Opening::new(crate::tempdir(), limits).await;
    body["peer"] = json!(opening.me.peer);
    let joined = Box::pin(opening.serve(async |config: ReplicaConfig, mut peers: PeerEndpoint| {
        let invited = peers.invitation(&config.member, None).await;
        Replica::join(config, peers, invited).await.unwrap()
    }));
    let (taken, node) = finished(async { tokio::join!(member.post(path, body), joined) }).await;
    assert_eq!(taken.status, 200, "{}", taken.text);
    assert_eq!(taken.body["nodeId"], node.replica.node_id().get());
    node
}

/// Which of them leads, once exactly one does.
pub async fn leader(nodes: &[&Node]) -> usize {
    let mut leads = None;
    until("one of them leads", async || {
        leads = nodes.iter().position(|node| node.replica.lead() == Lead::Here);
        leads.is_some()
    })
    .await;
    leads.unwrap()
}
