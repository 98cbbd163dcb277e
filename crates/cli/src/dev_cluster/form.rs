//! Waits for the started nodes, forms a cluster of them, and waits until all of them serve.

use super::layout::{Layout, NodeLayout};
use crate::commands::cluster::WantedCluster;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::target::Target;
use kunci_api::ClusterBody;
use kunci_client::unstable::Calls;
use kunci_process::boot_now;
use std::time::Duration;
use tokio::time::sleep;

/// How long any single step may take; each takes far less on an idle machine.
const STEP_WITHIN: Duration = Duration::from_secs(60);
/// The pause between two questions to a node.
const PAUSE: Duration = Duration::from_millis(50);

/// Waits for the nodes, forms a cluster of those that have none, and returns its state as a member reports it in the end.
pub(super) async fn form(layout: &Layout, output: &Output) -> Result<ClusterBody, Failure> {
    let mut all = Vec::new();
    for node in layout.nodes() {
        let reads = Target::find(Some(&node.address().to_string()), None)?.calls(Duration::ZERO)?;
        up(node, &reads).await?;
        all.push((node, reads));
    }
    let addresses: Vec<_> = layout.nodes().iter().map(|node| node.address().to_string()).collect();
    let wanted = WantedCluster {
        nodes: Target::find(Some(&addresses.join(",")), None)?,
        admin_token_file: None,
        token_floor: None,
        patience: STEP_WITHIN,
        within: STEP_WITHIN,
    };
    let mut cluster = wanted.form(output).await?;
    for (node, reads) in &all {
        cluster = serving(node, reads).await?;
    }
    Ok(cluster)
}

/// Waits until a node answers at all.
async fn up(node: &NodeLayout, reads: &Calls) -> Result<(), Failure> {
    let give_up_at = boot_now().plus(STEP_WITHIN);
    loop {
        match reads.cluster().status().await {
            Ok(_) => return Ok(()),
            Err(_) if boot_now() >= give_up_at => return Err(too_slow(node, "doesn't answer")),
            Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Waits until a node serves requests and sees every other node healthy.
async fn serving(node: &NodeLayout, reads: &Calls) -> Result<ClusterBody, Failure> {
    let give_up_at = boot_now().plus(STEP_WITHIN);
    loop {
        if reads.ready().await.is_ok()
            && let Some(cluster) = reads.cluster().status().await.ok().filter(is_well)
        {
            return Ok(cluster);
        }
        if boot_now() >= give_up_at {
            return Err(too_slow(node, "doesn't serve, or misses others,"));
        }
        sleep(PAUSE).await;
    }
}

fn is_well(cluster: &ClusterBody) -> bool {
    cluster.leader.is_some() && cluster.nodes.iter().all(|member| member.healthy)
}

fn too_slow(node: &NodeLayout, what: &str) -> Failure {
    Failure::new(
        Exit::Refused,
        format!("node-{} {what} after {STEP_WITHIN:?}; its log: {}", node.index, node.log().display()),
    )
}
