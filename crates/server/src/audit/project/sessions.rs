//! Converts the beginning, the keeps and the end of a native session to lines of the audit log.

use super::{EntryContext, from};
use crate::audit::outcome::{self, Action};
use crate::audit::subject::{Subject, of_session_command};
use kunci_api::wire::{AUDIT_SESSION_BEGAN, AUDIT_SESSION_ENDED};
use kunci_core::reply::Repeated;
use kunci_core::session::{SessionChange, SessionCommand, SessionEnding, SessionReply};
use kunci_types::Origin;

impl EntryContext<'_> {
    /// Writes the line of a session that began or ended. `asked_by` is the client whose command caused it.
    pub(super) fn session_change(&mut self, change: &SessionChange, asked_by: &Origin) {
        let SessionChange { id, owner, origin, ttl, ending, .. } = change;
        // As for a lease, an expiry names the client that began the session, and any other end the one that asked for it.
        let (kind, origin) = match ending {
            None => (AUDIT_SESSION_BEGAN, origin),
            Some(SessionEnding::Expired) => (AUDIT_SESSION_ENDED, origin),
            Some(_) => (AUDIT_SESSION_ENDED, asked_by),
        };
        self.line_of_kind(kind, |line| {
            line.text("outcome", "done");
            line.text_if("end", ending.as_ref().map(|ending| ending.name().as_str()));
            line.text("owner", owner.as_str());
            from(line, origin);
            line.session(Some(*id));
            line.number("ttlMs", ttl.as_ms());
            if let Some(SessionEnding::Forced(reason, _)) = ending {
                line.text("reason", reason.as_str());
            }
        });
    }

    /// Writes the line of a keep or of a denial. A repeated begin is a keep.
    pub(super) fn session_reply(
        &mut self,
        command: &SessionCommand,
        reply: &SessionReply,
        revision: u64,
        origin: &Origin,
    ) {
        let (action, subject) = of_session_command(command);
        if let SessionReply::Kept(kept) = reply
            && (action == Action::Renew || kept.repeated == Repeated::Yes)
        {
            self.renewed(revision, Subject { session: Some(kept.id), ..subject }, origin, kept.remaining_ms);
        }
        self.denied(action, revision, subject, origin, outcome::session(reply));
    }
}
