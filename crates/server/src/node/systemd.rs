//! Reports readiness, status and watchdog pings to systemd, if it started the node: see sd_notify(3).
//!
//! Sending can block, so it never happens on a thread that serves locks.

use kunci_replica::{Lead, NoLead, Replica};
use sd_notify::NotifyState;
use tracing::debug;

/// Shows systemd's watchdog, if it has one for this process, that tasks still run.
///
/// A node without a quorum goes on doing so: a restart wouldn't bring the others back.
pub(super) async fn feed_watchdog() {
    let Some(within) = sd_notify::watchdog_enabled().filter(|within| !within.is_zero()) else { return };
    loop {
        notify(|| sd_notify::notify(&[NotifyState::Watchdog])).await;
        kunci_process::sleep(within / 3).await;
    }
}

/// Says that this node is ready to be given a cluster.
pub(super) async fn tell_awaiting() {
    tell_ready("waits for a cluster".to_owned()).await;
}

/// Says that this node is ready, and who leads from then on.
///
/// It doesn't wait for a leader: the start of the first node of three would hang until the second one's.
pub(super) async fn tell_lead(replica: Replica) {
    let (mut changes, mut said) = (replica.lead_changes(), String::new());
    loop {
        let status = format!("node {} {}", replica.node_id(), doing(&changes.borrow_and_update()));
        if status != said {
            said.clone_from(&status);
            tell_ready(status).await;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

fn doing(lead: &Lead) -> String {
    match lead {
        Lead::Here => "leads".to_owned(),
        Lead::At { node_id, .. } => format!("follows node {node_id}"),
        Lead::Nobody { why: NoLead::Electing | NoLead::HandingOver, .. } => "waits for a leader".to_owned(),
        Lead::Nobody { why: NoLead::NoQuorum, .. } => "reaches no quorum".to_owned(),
        Lead::Nobody { why: NoLead::Removed, .. } => "was removed from its cluster".to_owned(),
    }
}

async fn tell_ready(status: String) {
    notify(move || sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(&status)])).await;
}

/// A message blocks while systemd's queue is full.
async fn notify(send: impl FnOnce() -> std::io::Result<()> + Send + 'static) {
    if let Ok(Err(error)) = kunci_process::blocking(send).await {
        debug!(%error, "could not report this node's status to systemd");
    }
}
