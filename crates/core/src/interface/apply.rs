//! Applies a log entry to the lock table, and defines the order in which its commands take effect.

mod abandon;
mod acquire;
mod cancel;
mod change_access;
mod close;
mod configure;
mod detach;
mod force_release;
mod import;
mod keys;
mod merge;
mod open;
mod raise_feature_level;
mod raise_revision;
mod release;
mod renew;
mod session;
mod set_policy;
mod take_over;
mod transfer;

use crate::maps::READ_AHEAD;
use crate::records::command::Command;
use crate::records::entry::Entry;
use crate::records::reply::{AppliedEntry, Placed, Reply};
use crate::rules::effects::Effects;
use crate::state::budget::due_max_of;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{Caller, Origin, RequestId};

impl LockTable {
    /// Applies one entry whole.
    ///
    /// Renewals, keep-alives and takeovers by a new leader come first, so that a lease is extended before it can expire. So do
    /// raises of the revision, so that no token of this entry is below the new floor. Next come the changes that are due by time,
    /// such as expiries, up to [`DUE_PER_ENTRY_MAX`](crate::DUE_PER_ENTRY_MAX). The other commands follow in order of arrival.
    pub fn apply(&mut self, entry: &Entry) -> AppliedEntry {
        self.head.now = self.head.now.max(entry.now);
        self.read_clock(&entry.commands);
        let due_max = due_max_of(&entry.commands, self.feature_level()).min(self.due_max);
        let mut effects = Effects::with_capacity(entry.commands.len(), due_max);
        let commands = entry.commands.iter().enumerate();
        let early = commands.clone().filter(|(_, command)| comes_before_time(command));
        let early: Vec<_> = early
            .map(|(at, command)| self.step(&mut effects, command, entry.provenance.origin(at)))
            .collect();
        self.apply_due(&mut effects, due_max);
        let mut is_behind = self.is_behind();
        let (mut early, mut replies) = (early.into_iter(), Vec::with_capacity(entry.commands.len()));
        for (at, command) in commands {
            if at.is_multiple_of(READ_AHEAD) {
                self.store.read_ahead(entry.commands[at..].iter().take(READ_AHEAD).filter_map(request_of));
            }
            if comes_before_time(command) {
                replies.extend(early.next());
                continue;
            }
            #[cfg(kunci_inject)]
            self.overlook_keys(command);
            if is_behind {
                self.catch_up_for(&mut effects, command);
            }
            replies.push(self.step(&mut effects, command, entry.provenance.origin(at)));
            if let Command::Session(_) = command {
                // An ended session may have more leases than its command could end.
                is_behind |= self.is_behind();
            }
        }
        self.note_settings(&effects.events);
        AppliedEntry {
            replies,
            answers: effects.answers,
            events: effects.events,
            sessions: effects.sessions,
            moved_away: effects.moved_away,
            steps: effects.steps,
            late_renewals: effects.late_renewals,
        }
    }

    fn step(&mut self, effects: &mut Effects, command: &Command, origin: &Origin) -> Placed<Reply> {
        effects.step();
        let reply = self.refusal_as_cell(command).unwrap_or_else(|| self.execute(effects, command, origin));
        effects.placed(reply, self.head.revision)
    }

    /// Executes one command, which came from `origin`, at the current instant.
    fn execute(&mut self, effects: &mut Effects, command: &Command, origin: &Origin) -> Reply {
        match command {
            Command::Acquire(acquire) => Reply::Acquire(self.acquire(effects, acquire, origin.address)),
            Command::Renew(renew) => Reply::Renew(self.renew(effects, renew)),
            Command::Release(release) => Reply::Release(self.release(effects, release)),
            Command::Cancel(cancel) => Reply::Cancel(self.cancel(effects, cancel, origin.address)),
            Command::Detach(detach) => Reply::Detach(self.detach(effects, detach)),
            Command::Abandon(abandon) => Reply::Abandon(self.abandon(effects, abandon)),
            Command::ForceRelease(force) => Reply::ForceRelease(self.force_release(effects, force)),
            Command::Transfer(transfer) => Reply::Transfer(self.transfer(effects, transfer, origin.address)),
            Command::Close(close) => Reply::Close(self.close(effects, close)),
            Command::Open(open) => Reply::Open(self.open(effects, open)),
            Command::RemoveJob(name) => Reply::RemoveJob(self.remove_job(effects, name)),
            Command::Keys(asked) => Reply::Keys(self.ask_keys(effects, asked, origin.address)),
            Command::Session(command) => {
                Reply::Session(self.session_command(effects, command, origin.address))
            }
            // The entry has taken its readings first.
            Command::SetClock(_) => Reply::SetClock,
            Command::TakeOver => self.take_over(),
            Command::SetPolicy(set) => Reply::SetPolicy(self.set_policy(effects, set)),
            Command::RaiseRevision(raise) => Reply::RaiseRevision(self.raise_revision(effects, raise)),
            Command::RaiseFeatureLevel(raise) => {
                Reply::RaiseFeatureLevel(self.raise_feature_level(effects, raise))
            }
            Command::ChangeAccess(change) => Reply::ChangeAccess(self.change_access(effects, change)),
            Command::Import(command) => Reply::Import(self.import(effects, command)),
            Command::Configure(configure) => self.configure(effects, configure),
            Command::Merge(merge) => Reply::Merge(self.merge(effects, merge)),
            Command::Cell(command) => Reply::Cell(self.cell_command(effects, command)),
        }
    }
}

/// The caller and request id of the command, if it is an acquire.
fn request_of(command: &Command) -> Option<(&Caller, &RequestId)> {
    let Command::Acquire(acquire) = command else { return None };
    Some((&acquire.caller, &acquire.request_id))
}

fn comes_before_time(command: &Command) -> bool {
    match command {
        Command::Renew(_) | Command::TakeOver | Command::RaiseRevision(_) => true,
        Command::Keys(_) | Command::Session(_) => command.is_renewal(),
        Command::Acquire(_)
        | Command::Release(_)
        | Command::Cancel(_)
        | Command::Detach(_)
        | Command::Abandon(_)
        | Command::ForceRelease(_)
        | Command::Transfer(_)
        | Command::Close(_)
        | Command::Open(_)
        | Command::RemoveJob(_)
        | Command::SetClock(_)
        | Command::SetPolicy(_)
        | Command::RaiseFeatureLevel(_)
        | Command::Merge(_)
        | Command::Import(_)
        | Command::Cell(_)
        | Command::Configure(_)
        | Command::ChangeAccess(_) => false,
    }
}
