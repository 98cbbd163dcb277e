//! What an import needs of each kind of old server, and the wait until that is quiet.

use crate::duration::{as_ms, human};
use crate::exit::{Exit, Failure};
use crate::output::{Output, quoted};
use kunci_api::import::ImportItem;
use kunci_process::{now, since};
use std::thread::sleep;
use std::time::Duration;
use tokio::time::Instant;

/// The longest default of `--watch`.
pub(super) const WATCH_MAX: Duration = Duration::from_secs(30);
/// The default of `--quiet-for`, where only changes show that a name is used.
pub(super) const QUIET_FOR: Duration = Duration::from_secs(2);
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long requests may still reach the old server after the switch.
const SETTLES_WITHIN: Duration = Duration::from_secs(2);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// A server whose names have been read once. No call changes its data.
pub(super) trait OldServer {
    /// What the last read has found. Holders may have been unable to renew since `paused_at`.
    fn contents(&self, paused_at: Instant) -> OldContents;

    /// Learns how the programs use the names, so that the check after the switch is short.
    fn watch(&mut self, _duration: Option<Duration>, _output: &Output) -> Result<(), Failure> {
        Ok(())
    }

    /// Connects again, since the switch may have taken long. Returns how long the names must be unused.
    fn resume_after_switch(&mut self) -> Result<Duration, Failure>;

    /// Reads the names again.
    fn look(&mut self) -> Result<OldActivity, Failure>;
}

/// What a look has found.
pub(super) enum OldActivity {
    /// A program has used a name since the last look, or is still attached.
    Used(String),
    /// Only more time can show that this holder has left.
    Undecided(String),
    Unused,
}

/// What the old server has under the prefixes.
#[derive(Default)]
pub(super) struct OldContents {
    pub(super) items: Vec<ImportItem>,
    /// Leases without a key. They may belong to other programs, so they are copied only as far as kunci takes them.
    pub(super) idle_leases: Vec<ImportItem>,
    /// The names that weren't read, each with the reason.
    pub(super) unread: Vec<String>,
    /// Its revision or zxid; 0 for Redis.
    pub(super) token_floor: u64,
    pub(super) notes: Vec<String>,
}

pub(super) fn wait_until_quiet(
    old: &mut dyn OldServer,
    quiet_for: Option<Duration>,
    output: &Output,
) -> Result<(), Failure> {
    let (quiet_for, switched_at) = (quiet_for.unwrap_or(old.resume_after_switch()?), now());
    let (mut used_at, mut last_look, mut progress_at) = (switched_at, switched_at, switched_at);
    loop {
        let began = now();
        match old.look()? {
            OldActivity::Used(how) if last_look > switched_at + SETTLES_WITHIN => {
                return Err(not_quiet(&how));
            }
            OldActivity::Used(_) => used_at = now(),
            OldActivity::Undecided(what) if began >= progress_at => {
                output.say(&format!("    waiting {what}"));
                progress_at = began + PROGRESS_EVERY;
            }
            OldActivity::Unused if began >= used_at + quiet_for => return Ok(()),
            OldActivity::Undecided(_) | OldActivity::Unused => {}
        }
        last_look = began;
        sleep(LOOK_EVERY.max(since(switched_at) / 50));
    }
}

/// Checks that nothing has happened during the copy.
pub(super) fn confirm_quiet(old: &mut dyn OldServer) -> Result<(), Failure> {
    if let OldActivity::Used(how) = old.look()? { Err(not_quiet(&how)) } else { Ok(()) }
}

fn not_quiet(how: &str) -> Failure {
    refused(format!(
        "the old server isn't quiet: {how}; stop that program, or move it to the switched address"
    ))
}

/// Warns of a lock whose holder the check can't find.
pub(super) fn warn_unrenewed(example: &str, watched: Duration, output: &Output) {
    output.say(&format!(
        "    {example} wasn't renewed in {}; if holders renew less often, only a longer --watch finds one that stays behind",
        shown(watched)
    ));
}

pub(super) fn refused(text: impl Into<String>) -> Failure {
    Failure::new(Exit::Refused, text)
}

pub(super) fn shown(duration: Duration) -> String {
    human(as_ms(duration))
}

/// The beginning of a key of any bytes, in quotes.
pub(super) fn shown_key(key: &[u8]) -> String {
    let beginning = &key[..key.len().min(300)];
    str::from_utf8(beginning).map_or_else(|_| format!("\"{}\"", beginning.escape_ascii()), quoted)
}
