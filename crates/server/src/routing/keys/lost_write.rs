//! Finds out from this node's own log what became of a write whose answer was lost.
//!
//! If the write's ticket appears in the log, the write took effect, and this node has computed its reply too. If an entry of a later
//! term appears first, the write never takes effect. If the same leader goes on, as after a broken link, this node sends it a
//! barrier, whose entry shows the same.

use super::single::Forwarded;
use super::{KeyCall, LEADER_WITHIN, batch};
use crate::service::CallSource;
use kunci_api::wire::{Code, Problem};
use kunci_compat::{KeyAnswer, ProtocolResult};
use kunci_core::key::{KeyRequest, Transaction};
use kunci_process::fair::CallerTurn;
use kunci_process::{now, sleep, timeout, timeout_at};
use kunci_replica::{AwaitedTicket, Lead, NoLead, RequestSize, TicketKind, TicketOutcome};
use kunci_types::Owner;
use std::time::Duration;

/// How long a node with a leader waits for its log to show the outcome.
const OUTCOME_WITHIN: Duration = Duration::from_secs(10);
/// The pause after a barrier that has failed.
const BARRIER_AGAIN_AFTER: Duration = Duration::from_millis(50);

impl KeyCall<'_> {
    /// The true answer to a write that was sent with this ticket. `None` if this node can't learn it.
    pub(super) async fn look_up(&self, mut ticket: AwaitedTicket) -> Option<ProtocolResult<KeyAnswer>> {
        let outcome = tokio::select! {
            biased;
            outcome = ticket.outcome() => outcome,
            _ = timeout(OUTCOME_WITHIN, self.without_quorum()) => TicketOutcome::Unknown,
            () = self.pass_barrier() => ticket.outcome_after_barrier(),
        };
        self.answer_of(&outcome)
    }

    /// The answer to a write with this outcome. One that never takes effect gets an error after which it is retried.
    pub(super) fn answer_of(&self, outcome: &TicketOutcome) -> Option<ProtocolResult<KeyAnswer>> {
        let answer = match outcome {
            TicketOutcome::Applied(applied) => self.service.answer_from_log(applied),
            TicketOutcome::NeverApplied => Err(self.service.refuse(Problem::new(
                Code::NoLeader,
                "the leader, or the way to it, failed before the request was carried out; nothing was changed",
            ))),
            TicketOutcome::Unknown => return None,
        };
        Some(answer.map_err(|refused| Box::new(refused.problem)))
    }

    /// Sends barriers to the leader, until this node has applied one.
    async fn pass_barrier(&self) {
        loop {
            if let Some(mut barrier) = self.service.issue_ticket(TicketKind::Barrier)
                && self.is_committed(&barrier).await
                && matches!(barrier.outcome().await, TicketOutcome::Applied(_))
            {
                return;
            }
            sleep(BARRIER_AGAIN_AFTER).await;
        }
    }

    async fn is_committed(&self, barrier: &AwaitedTicket) -> bool {
        let owner = Owner::from_log("kunci");
        let nothing = Transaction { owner, compares: Vec::new(), then: Vec::new(), otherwise: Vec::new() };
        let request = KeyRequest::Transact(nothing);
        let from = CallSource { delay: None, ..self.source_with(Some(barrier)) };
        let lead = self.service.lead_changes().borrow().clone();
        match lead {
            Lead::Here => self.service.ask_keys(request, &from).await.is_ok(),
            Lead::At { node_id, .. } => {
                let (to, turn) = ((node_id, now() + LEADER_WITHIN), CallerTurn::default());
                let forwarded =
                    batch::forward(self.routing, to, &request, &from, RequestSize::Small, &turn).await;
                matches!(forwarded, Forwarded::Answered(Ok(_)))
            }
            Lead::Nobody { .. } => false,
        }
    }

    /// Waits until this node is cut off, so that its client should look for another one. An election alone doesn't end this.
    async fn without_quorum(&self) {
        let mut changes = self.service.lead_changes();
        loop {
            let lead = changes.borrow_and_update().clone();
            let changed = match lead {
                Lead::Nobody { why: NoLead::NoQuorum | NoLead::Removed, since } => {
                    timeout_at(since + LEADER_WITHIN, changes.changed()).await.ok()
                }
                Lead::Nobody { .. } | Lead::Here | Lead::At { .. } => Some(changes.changed().await),
            };
            if !matches!(changed, Some(Ok(()))) {
                return;
            }
        }
    }
}
