//! The part of a decision that deals with a hot name: waiting for it, and deciding the jobs of those who wait behind.

use super::group::Group;
use super::{Decided, KeyUser, WaitingJobs};
use crate::redis::draft::{Footprint, NameSource, NameState};
use crate::redis::helper::HelperName;
use crate::redis::hot::{HotWaiter, QueueTurn};
use crate::redis::limits::HOT_GROUP_CONNECTIONS_MAX;
use crate::redis::names::is_channel;
use crate::redis::value::RedisType;
use kunci_types::{ResourceName, Revision};

/// After so many runs that have guessed a time, no further waiter joins a group, so that its reads come to an end.
const GUESSING_RUNS_MAX: usize = 2;

/// The turn for a hot name, and the waiters whose jobs are being tried. If it is dropped, they learn that the outcome is unknown.
pub(super) struct SharedTurn {
    waiters: Vec<HotWaiter<WaitingJobs, Box<Decided>>>,
    turn: QueueTurn<WaitingJobs, Box<Decided>>,
    /// The waiters up to this number had arrived before the known states were read. For a later one those would be stale.
    arrivals: u64,
    may_take_waiters: bool,
    /// How many runs have only shown which times have to be read.
    guessing_runs: usize,
}

impl SharedTurn {
    /// `has_facts` says whether states are known that were read before the turn began.
    pub(super) fn new(turn: QueueTurn<WaitingJobs, Box<Decided>>, has_facts: bool) -> Self {
        let arrivals = if has_facts { 0 } else { u64::MAX };
        Self { waiters: Vec::new(), turn, arrivals, may_take_waiters: true, guessing_runs: 0 }
    }

    pub(super) fn name(&self) -> &ResourceName {
        self.turn.name()
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.turn.is_overdue()
    }

    pub(super) fn waiting_jobs(&self) -> Vec<&WaitingJobs> {
        self.waiters.iter().map(|waiter| &waiter.work).collect()
    }

    /// Takes the waiters whose requests the leader would judge as those of `user`. Returns whether it has taken any.
    ///
    /// Between two runs it usually takes no further ones, because each may need names that haven't been read.
    pub(super) fn take_waiters(&mut self, user: &KeyUser) -> bool {
        let writer_facts = user.keys.writer_facts();
        let is_alike = |waiting: &WaitingJobs| {
            writer_facts.is_some()
                && !waiting.jobs.is_empty()
                && waiting.user.keys.writer_facts() == writer_facts
        };
        if !self.may_take_waiters {
            self.keep_waiters(self.waiters.iter().take_while(|waiter| is_alike(&waiter.work)).count());
            return false;
        }
        self.keep_waiters(0);
        self.waiters = self.turn.take((self.arrivals, HOT_GROUP_CONNECTIONS_MAX), is_alike);
        !self.waiters.is_empty()
    }

    /// Returns the waiters that aren't in a group to the queue. A group that has guessed a time can't count and is cut short, so
    /// the next one starts anew.
    pub(super) fn note_run(&mut self, group: &Group) {
        self.may_take_waiters = group.footprint.has_guessed_time && self.guessing_runs < GUESSING_RUNS_MAX;
        self.guessing_runs += usize::from(self.may_take_waiters);
        self.keep_waiters(group.of_others.len());
    }

    /// Returns all waiters but the first `count` to the queue.
    pub(super) fn keep_waiters(&mut self, count: usize) {
        self.turn.put_back(self.waiters.split_off(count));
    }

    /// The connection that has to send a group's transaction, if that is a waiter.
    pub(super) fn creator(&self, group: &Group) -> Option<&KeyUser> {
        Some(&self.waiters[group.creator?.checked_sub(1)?].work.user)
    }

    pub(super) fn before_request(&mut self) {
        self.turn.note_request();
        self.arrivals = self.turn.arrivals();
    }

    /// Starts anew after a compare has failed, so that the overdue waiters are refused and later ones can join.
    pub(super) fn note_failed_write(&mut self) {
        self.keep_waiters(0);
        (self.may_take_waiters, self.guessing_runs) = (true, 0);
        self.turn.keep_hot();
        self.turn.note_request();
    }

    /// Gives the waiters their part of a group that counts.
    pub(super) fn answer_waiters(&mut self, group: &mut Group, revision: Option<Revision>) {
        if !group.footprint.written.is_empty() && (!self.waiters.is_empty() || self.turn.is_awaited()) {
            self.turn.keep_hot();
        }
        let parts = group.answers.drain(1..).zip(group.of_others.drain(..));
        for (waiter, (answers, footprint)) in self.waiters.drain(..).zip(parts) {
            waiter.finish(Box::new(Decided {
                answers,
                footprint,
                revision,
                has_met_block: false,
                is_closed: false,
            }));
        }
    }
}

/// Whether an overdue job may be refused. One that may release or extend a lock must be served: its client might not repeat it,
/// and it ends the waits of others.
pub(super) fn may_be_refused(job: &Footprint, source: &mut dyn NameSource) -> bool {
    let may_release_or_extend = job.written.iter().any(|(name, after)| {
        let Some((after, _)) = after else { return true };
        let is_kept_or_shrunk = |before: &[u8]| {
            let is_collection = RedisType::of(after) != RedisType::String;
            after.as_bytes() == before || (is_collection && after.as_bytes().len() < before.len())
        };
        is_channel(name)
            || HelperName::of(name).is_some()
            || matches!(source.state(name), NameState::Held(key) if is_kept_or_shrunk(key.value.as_bytes()))
    });
    // A run that was stopped has lost its writes.
    let may_write = !job.written.is_empty() || (job.is_over_budget && job.does_more_than_extend);
    may_write && job.released.is_empty() && !may_release_or_extend
}
