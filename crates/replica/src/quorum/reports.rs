//! Each member of a quorum reports its health to the leader once a second, and gets the reports of the others in return.

use super::Quorum;
use super::lost_entries::ShownLosses;
use crate::lead::Lead;
use crate::members::member_health::MemberHealth;
use crate::members::member_report::{MemberReport, MemberReports};
use kunci_types::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The interval between two reports.
const EVERY: Duration = Duration::from_secs(1);

/// Answers a member's report.
pub(super) fn answer(
    member_health: &MemberHealth,
    lead: &watch::Receiver<Lead>,
    node_id: NodeId,
    from: NodeId,
    report: MemberReport,
) -> MemberReports {
    member_health.note(from, report);
    match &*lead.borrow() {
        Lead::Here => MemberReports { leader: Some(node_id), members: member_health.all_lately() },
        Lead::At { node_id: leader, .. } => {
            MemberReports { leader: Some(*leader), ..MemberReports::default() }
        }
        Lead::Nobody { .. } => MemberReports::default(),
    }
}

/// Reports to the leader once a second, and checks the disk, the clocks, the members' logs and the digests. Ends with the replica.
pub(super) async fn report_regularly(quorum: Arc<Quorum>) {
    let parts = &quorum.parts;
    let mut every = kunci_process::interval(EVERY);
    let mut lead = parts.leadership.lead_changes();
    let (mut compared, mut losses) = (None, ShownLosses::new());
    loop {
        tokio::select! {
            biased;
            () = parts.tasks.stopped.cancelled() => return,
            _ = every.tick() => {}
            // Report at once when the leader changes, because a new leader has no reports yet.
            _ = lead.changed() => {}
        }
        parts.disk.look().await;
        parts.clocks.look();
        let report = quorum.report();
        parts.member_health.note(parts.me.node_id, report.clone());
        let lead = parts.leadership.lead();
        match lead {
            Lead::Here => parts.member_health.count_low(&quorum.membership().voters),
            Lead::At { node_id, .. } => {
                quorum.tell(node_id, &report).await;
            }
            // The leader may not know this node's new address, so this node can't wait to hear from it.
            Lead::Nobody { .. } => {
                let others: Vec<NodeId> =
                    quorum.membership().members.into_keys().filter(|id| *id != parts.me.node_id).collect();
                let requests = others.into_iter().map(|node_id| quorum.tell(node_id, &report));
                futures::future::join_all(requests).await;
            }
        }
        quorum.report_lost_entries(&mut losses);
        quorum.compare_digests(&mut compared).await;
    }
}

impl Quorum {
    /// This node's health report.
    pub(super) fn report(&self) -> MemberReport {
        MemberReport { digest: *self.digest.borrow(), last_entry: self.last_entry(), ..self.parts.report() }
    }

    async fn tell(&self, node_id: NodeId, report: &MemberReport) {
        let Some(member) = self.parts.roster.member(node_id) else { return };
        // No error is needed: an unreachable member is noticed by its missing reports.
        if let Ok(reports) =
            self.peer_requests.report(node_id, &member.peer, report, self.timeouts.report).await
            && reports.leader == Some(node_id)
        {
            self.note_applied(&reports);
            self.parts.member_health.note_reports(reports);
        }
    }
}
