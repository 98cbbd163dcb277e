//! The steps of a history, as a failure prints them.

use kunci_core::command::Entry;
use kunci_core::reply::AppliedEntry;
use std::fmt;

#[expect(clippy::large_enum_variant, reason = "nearly every step is an entry")]
pub(super) enum LoggedStep {
    /// The name of a cluster, its entry, and what came of that unless it panicked.
    Entry(String, Entry, Option<AppliedEntry>),
    Other(String),
}

impl fmt::Display for LoggedStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cluster, Entry { now, commands, .. }, applied) = match self {
            Self::Entry(cluster, entry, applied) => (cluster, entry, applied),
            Self::Other(text) => return writeln!(out, "{text}"),
        };
        writeln!(out, "{cluster} @{} {commands:?}", now.as_ms())?;
        let Some(AppliedEntry { replies, events, .. }) = applied else { return Ok(()) };
        replies.iter().try_for_each(|reply| writeln!(out, "    -> {:?}", reply.value))?;
        events.iter().try_for_each(|event| writeln!(out, "    event {} {:?}", event.revision, event.kind))
    }
}
