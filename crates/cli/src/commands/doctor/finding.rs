//! One thing that an operator should change.

use crate::output::card;
use crate::text::duration::{as_ms, human};
use crate::text::verdict::not_granting;
use serde::Serialize;
use std::time::Duration;

/// The advice for a check that couldn't run.
pub(super) const ASK_AGAIN: &str = "fix that, and run the command again";

/// What was found, and what to do about it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DoctorFinding {
    /// One word for its kind, on which programs can rely.
    pub(super) kind: &'static str,
    /// The cell, in a federation.
    #[serde(skip_serializing_if = "Option::is_none")]
    cell: Option<String>,
    /// The node, if it concerns one alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    node_id: Option<u64>,
    pub(super) found: String,
    pub(super) advice: &'static str,
    /// The alert rule for the same condition, after which its runbook is named.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) alert: Option<&'static str>,
    /// The code in the node's verdict, if no lock is granted because of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
}

impl DoctorFinding {
    pub(super) fn new(kind: &'static str, found: String, advice: &'static str) -> Self {
        Self { kind, cell: None, node_id: None, found, advice, alert: None, reason: None }
    }

    pub(super) fn not_checked(what: &str, why: &str) -> Self {
        Self::new("not_checked", format!("{what} can't be looked at: {why}"), ASK_AGAIN)
    }

    pub(super) fn of_node(self, node_id: u64) -> Self {
        Self { node_id: Some(node_id), ..self }
    }

    pub(super) fn of_cell(self, cell: &str) -> Self {
        Self { cell: Some(cell.to_owned()), ..self }
    }

    /// The line that a report begins with, if no lock is granted because of this finding.
    pub(super) fn headline(&self) -> Option<String> {
        self.reason.is_some().then(|| not_granting(self.cell.as_deref(), &self.found))
    }

    /// The finding as one warning.
    pub(super) fn line(&self) -> String {
        let node = self.node_id.map(|id| format!("node {id}: ")).unwrap_or_default();
        format!("{node}{}; {}", self.found, self.advice)
    }

    /// Formats the finding for people.
    pub(super) fn card(&self) -> String {
        let cell = self.cell.as_ref().map(|name| format!(", cell {name}")).unwrap_or_default();
        let node = self.node_id.map(|id| format!(", node {id}")).unwrap_or_default();
        let runbook = self.alert.map(|alert| format!("{alert} in docs/on-call.md"));
        let fields = [
            ("found", Some(self.found.clone())),
            ("to do", Some(self.advice.to_owned())),
            ("runbook", runbook),
        ];
        card(&format!("{}{cell}{node}", self.kind), &fields)
    }
}

/// Formats a metric's value in seconds for people.
pub(super) fn time(seconds: f64) -> String {
    human(as_ms(Duration::try_from_secs_f64(seconds).unwrap_or_default()))
}
