//! Converts an event of the lock table to its line in the audit log.

use super::{EntryContext, from};
use crate::audit::line::AuditLine;
use crate::audit::outcome::Action;
use kunci_api::wire::{AUDIT_CELLS_CHANGED, REASON_HOLD_LIMIT};
use kunci_core::cell::{CellEvent, CellStep};
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::job::RunOutcome;
use kunci_types::{AuditKind, ClosureId, FencingToken, LockMode, Origin, Permits, ResourceScope, WaitEnd};

impl EntryContext<'_> {
    /// Writes the line of an event. `asked_by` is the client whose command caused it.
    pub(super) fn event(&mut self, event: &Event, asked_by: &Origin) {
        match &event.kind {
            EventKind::Resource { resource, owner, mode, change, requester, .. } => {
                let Some((kind, outcome, token)) = recorded_as(change) else { return };
                self.line(kind, |line| {
                    line.number("revision", event.revision.get());
                    if kind == AuditKind::Denied {
                        line.text("action", Action::Acquire.as_str());
                    }
                    line.text("outcome", outcome);
                    line.text("resource", resource.as_str());
                    line.text("owner", owner.as_str());
                    if let Requester::Key(_) = requester {
                        line.json("key", "true");
                    }
                    // A release, forced release or transfer names the client that asked for it. Other lines name the client that
                    // sent the acquire.
                    if matches!(kind, AuditKind::Released | AuditKind::Forced | AuditKind::Transferred) {
                        from(line, asked_by);
                    } else {
                        line.text_if("caller", requester.proven_caller());
                        line.address(requester.address());
                    }
                    if let Some(token) = token {
                        line.number("fencingToken", token.get());
                        line.lease(requester.lease_id());
                    }
                    line.session(requester.session());
                    details(line, change, *mode);
                });
            }
            EventKind::Closed(closure) => self.line(AuditKind::Closed, |line| {
                about_closure(line, event, &closure.scope, Some(&closure.id));
                from(line, asked_by);
                line.number_if("closedMs", closure.remaining_ms);
                line.text("reason", closure.reason.as_str());
            }),
            EventKind::Opened { scope, id } => self.line(AuditKind::Opened, |line| {
                about_closure(line, event, scope, id.as_ref());
                from(line, asked_by);
            }),
            EventKind::Cell(step) => self.line_of_kind(AUDIT_CELLS_CHANGED, |line| {
                line.number("revision", event.revision.get());
                line.text("outcome", "done");
                from(line, asked_by);
                line.json("changes", &serde_json::to_string(&[words_of_step(step)]).unwrap_or_default());
            }),
            // No lock has begun or ended.
            EventKind::Znode { .. } => {}
            // The lines for these events are made from their commands, which say what changed.
            EventKind::PolicyChanged | EventKind::AccessChanged | EventKind::RevisionRaised => {}
        }
    }
}

fn words_of_step(CellEvent { step, cell, shard }: &CellEvent) -> String {
    let what = shard
        .as_ref()
        .map(|shard| format!("slots {} of {}", shard.slots, shard.namespace))
        .unwrap_or_default();
    match step {
        CellStep::Added => format!("cell {cell} added"),
        CellStep::Replaced => format!("cell {cell} replaced by a restored cluster"),
        CellStep::Joined => format!("joined the federation of cell {cell}"),
        CellStep::Confirmed => format!("restore confirmed by cell {cell}"),
        CellStep::Drained => format!("{what} draining for cell {cell}"),
        CellStep::Began => format!("{what} about to move to cell {cell}"),
        CellStep::Receiving => format!("{what} arriving from cell {cell}"),
        CellStep::Removed => format!("cell {cell} removed"),
        CellStep::GaveUp => format!("cell {cell} given up as lost"),
        CellStep::Inherited => format!("{what} inherited from the lost cell {cell}"),
        CellStep::Closed => format!("{what} closed, because their history is lost"),
        CellStep::Opened => format!("{what} opened without their history"),
        CellStep::Sealed => format!("{what} sealed for cell {cell}"),
        CellStep::Dropped => format!("{what} moved to cell {cell}"),
        CellStep::Aborted => format!("{what} stay: the move to cell {cell} was aborted"),
        CellStep::TookOver => format!("{what} taken over from cell {cell}"),
        CellStep::Declined => format!("{what} left to cell {cell}"),
    }
}

/// The kind, the outcome and the fencing token for the record of a change. Joining a queue has no record, nor has overwriting a
/// key, which keeps its holder and its token.
fn recorded_as(change: &ResourceChange) -> Option<(AuditKind, &'static str, Option<FencingToken>)> {
    Some(match change {
        ResourceChange::Queued | ResourceChange::Changed { .. } => return None,
        ResourceChange::Granted { token, .. } => (AuditKind::Granted, "done", Some(*token)),
        ResourceChange::Released { token, .. } => (AuditKind::Released, "done", Some(*token)),
        ResourceChange::Expired { token, .. } => (AuditKind::Expired, "done", Some(*token)),
        ResourceChange::Forced { token, .. } => (AuditKind::Forced, "done", Some(*token)),
        ResourceChange::Abandoned { token } => (AuditKind::Abandoned, "done", Some(*token)),
        ResourceChange::Transferred { token, .. } => (AuditKind::Transferred, "done", Some(*token)),
        ResourceChange::TimedOut => (AuditKind::Denied, WaitEnd::TimedOut.as_str(), None),
        ResourceChange::Cancelled => (AuditKind::Denied, WaitEnd::Cancelled.as_str(), None),
        ResourceChange::Dropped => (AuditKind::Denied, WaitEnd::Dropped.as_str(), None),
    })
}

fn details(line: &mut AuditLine<'_>, change: &ResourceChange, mode: LockMode) {
    if !mode.is_exclusive() {
        line.text("mode", mode.name().as_str());
        line.number_if("permits", mode.permits().map(Permits::count));
        line.number_if("permitsOf", mode.permits().map(Permits::total));
    }
    match change {
        ResourceChange::Granted { fence_epoch, ttl_ms, .. } => {
            line.number_if("fenceEpoch", (!mode.is_exclusive()).then_some(fence_epoch.get()));
            line.number("ttlMs", *ttl_ms);
        }
        ResourceChange::Released { closed_ms, .. } => {
            line.number_if("closedMs", *closed_ms);
            line.text_if("reason", change.run_outcome().map(RunOutcome::as_str));
        }
        ResourceChange::Expired { is_at_hold_limit: true, .. } => line.text("reason", REASON_HOLD_LIMIT),
        ResourceChange::Forced { reason, closed_ms, .. } => {
            line.number_if("closedMs", *closed_ms);
            line.text("reason", reason.as_str());
        }
        ResourceChange::Transferred { to, .. } => line.text("to", to.as_str()),
        _ => {}
    }
}

fn about_closure(line: &mut AuditLine<'_>, event: &Event, scope: &ResourceScope, id: Option<&ClosureId>) {
    line.number("revision", event.revision.get());
    line.text("outcome", "done");
    match scope {
        ResourceScope::Resource(resource) => line.text("resource", resource.as_str()),
        ResourceScope::Prefix(prefix) => line.text("prefix", prefix),
    }
    line.text_if("closure", id.map(ClosureId::as_str));
}
