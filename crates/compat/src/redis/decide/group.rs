//! A group: jobs that run one after another, each on what those before it have written, and that one transaction commits.
//!
//! The transaction has one write for each name. So a job stays out of the group if that write would hide something that matters:
//!
//! - No name is put by one job and deleted by another. A release would otherwise not pass the lock to the waiters of other
//!   protocols, and a closure would not see an acquire.
//! - No job needs what only the commit decides: a fencing token, a revision, or the time that a key has left.
//! - A transaction has one owner. So one connection creates all its keys, except for messages and the helper keys of libraries.

use crate::redis::answer::RedisAnswer;
use crate::redis::clock::ClockUse;
use crate::redis::command::messages_of;
use crate::redis::derived::is_derived;
use crate::redis::draft::{Footprint, NameSource, NameState};
use crate::redis::job::Run;
use crate::redis::limits::UNSENT_BYTES_MAX;
use crate::redis::names::{is_channel, without_database};
use crate::redis::value::RedisType;
use kunci_core::key::{
    KeyLife, KeyView, SMALL_TRANSACTION_SIZE_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_SIZE_MAX, ValueTag,
    ViewOf,
};
use kunci_types::{KeyValue, ResourceName, Revision};
use std::time::Duration;

/// What a group may contain.
#[derive(Clone, Copy)]
pub(super) struct GroupRules {
    /// Whether a job may use a name that an earlier one writes.
    pub(super) may_overlap: bool,
    /// Whether the jobs wait for one name. Then the transaction may be a large one, and each job's time of day is later than that
    /// of those before it.
    pub(super) is_hot: bool,
}

pub(super) struct Group {
    /// What all jobs together read and wrote.
    pub(super) footprint: Footprint,
    /// The answers of each connection. The first is the one that runs the group.
    pub(super) answers: Vec<Vec<RedisAnswer>>,
    /// What the first job of each further connection read and wrote.
    pub(super) of_others: Vec<Footprint>,
    /// The connection that creates keys, as an index of `answers`.
    pub(super) creator: Option<usize>,
    /// The last job's time of day, if that is later than the cluster's. The cluster must reach it before the group counts.
    pub(super) time_ahead: Option<Duration>,
    answer_bytes: usize,
}

impl Group {
    pub(super) fn new((answer, footprint): Run) -> Self {
        let creator = created(&footprint).next().map(|_| 0);
        let answer_bytes = answer.size();
        Self {
            footprint,
            answers: vec![vec![answer]],
            of_others: Vec::new(),
            creator,
            time_ahead: None,
            answer_bytes,
        }
    }

    pub(super) fn job_count(&self) -> usize {
        self.answers.iter().map(Vec::len).sum()
    }

    /// The names as the group leaves them.
    pub(super) fn over<'a>(&'a self, source: &'a mut (dyn NameSource + Send)) -> impl NameSource + Send {
        AfterGroup { source, group: &self.footprint }
    }

    /// Adds a job of the last connection, or the first job of the next. Returns whether it fits.
    pub(super) fn add(&mut self, connection: usize, (answer, job): Run, rules: GroupRules) -> bool {
        let creates = created(&job)
            .any(|name| job.replaced.contains(name) || !self.footprint.written.contains_key(name));
        // A key that this job replaces is then its own connection's, whoever had created it.
        let has_one_creator = !creates
            || self.creator.is_none_or(|creator| creator == connection)
            || created(&self.footprint).all(|name| job.replaced.contains(name));
        let newly_looked: Vec<_> =
            job.looked.iter().filter(|(name, _)| !self.footprint.looked.contains_key(*name)).collect();
        // A job that needs no request doesn't share the error of one.
        let fits = job.is_empty() == self.footprint.is_empty()
            && !job.is_over_budget
            && has_one_creator
            && self.answer_bytes + answer.size() <= UNSENT_BYTES_MAX
            && self.has_room_for(&job, newly_looked.len(), rules)
            && self.may_precede(&job, rules);
        if !fits {
            return false;
        }
        self.footprint
            .looked
            .extend(newly_looked.into_iter().map(|(name, changed)| (name.clone(), *changed)));
        self.merge(&job);
        self.answer_bytes += answer.size();
        self.creator = creates.then_some(connection).or(self.creator);
        if connection == self.answers.len() {
            self.answers.push(Vec::new());
            self.of_others.push(job);
        }
        self.answers[connection].push(answer);
        true
    }

    fn has_room_for(&self, job: &Footprint, newly_looked: usize, rules: GroupRules) -> bool {
        let all = &self.footprint;
        let looked = all.looked.len() + newly_looked;
        let (writes, bytes) = (all.write_count() + job.write_count(), all.value_bytes() + job.value_bytes());
        if rules.is_hot {
            looked + writes <= TRANSACTION_SIZE_MAX && bytes <= TRANSACTION_BYTES_MAX / 2
        } else {
            2 * looked + writes <= SMALL_TRANSACTION_SIZE_MAX && bytes <= UNSENT_BYTES_MAX
        }
    }

    fn may_precede(&self, job: &Footprint, rules: GroupRules) -> bool {
        let all = &self.footprint;
        if !all.written.keys().any(|name| job.looked.contains_key(name) || job.written.contains_key(name)) {
            return true;
        }
        // `TIME` must be later than it was for a script whose writes it sees.
        let repeats_time =
            !rules.is_hot && job.clock_use == ClockUse::Reads && all.clock_use == ClockUse::Reads;
        // Only the leader knows when a key ends that keeps its TTL.
        let lacks_ttl = |(name, after): (_, &Option<_>)| {
            job.looked.contains_key(name)
                && !matches!(after, None | Some((_, KeyLife::For(_) | KeyLife::Endless)))
        };
        let is_unknown = job.uses_revision || (job.is_timed && all.written.iter().any(lacks_ttl));
        let can_be_merged = |(name, later): (_, &Option<(KeyValue, _)>)| match (all.written.get(name), later)
        {
            (None, _) => true,
            (Some(Some((earlier, _))), Some((later, _))) if is_channel(name) => {
                both_messages(earlier, later).is_some()
            }
            // The later put would take the earlier one through a closure.
            (Some(Some(_)), Some((later, _))) => !ValueTag::of(later).has(ValueTag::EXEMPT),
            (Some(_), _) => false,
        };
        rules.may_overlap && !is_unknown && !repeats_time && job.written.iter().all(can_be_merged)
    }

    /// Adds all that a job has done, except for the names that it has looked at.
    fn merge(&mut self, job: &Footprint) {
        let all = &mut self.footprint;
        for (name, later) in &job.written {
            let mut later = later.clone();
            if let (Some(Some((earlier, earlier_life))), Some((value, life))) =
                (all.written.get(name), &mut later)
            {
                if *life == KeyLife::Kept {
                    *life = *earlier_life;
                }
                if is_channel(name)
                    && let Some(both) = both_messages(earlier, value)
                {
                    *value = both;
                }
            }
            all.written.insert(name.clone(), later);
        }
        all.replaced.extend(job.replaced.iter().cloned());
        all.tracked.extend(job.tracked.iter().cloned());
        all.clock_use = all.clock_use.max(job.clock_use);
        all.does_more_than_extend |= job.does_more_than_extend;
        all.is_timed |= job.is_timed;
        all.has_guessed_time |= job.has_guessed_time;
    }
}

/// The name for which a job competes with others: that of its lock, rather than of a message or a library's helper key. `None` if
/// the job writes nothing.
pub(super) fn contested_name(job: &Footprint) -> Option<&ResourceName> {
    let first = job.written.keys().next()?;
    Some(job.written.keys().chain(job.looked.keys()).find(|name| !is_helper(name)).unwrap_or(first))
}

fn is_helper(name: &ResourceName) -> bool {
    is_channel(name) || is_derived(without_database(name.as_str()).1)
}

/// The keys that get a new owner, except for helpers.
fn created(footprint: &Footprint) -> impl Iterator<Item = &ResourceName> {
    let is_new = |name: &&ResourceName| {
        footprint.replaced.contains(*name) || footprint.looked.get(*name).is_none_or(|changed| *changed == 0)
    };
    let put = footprint.written.iter().filter(|(_, after)| after.is_some()).map(|(name, _)| name);
    put.filter(is_new).filter(|name| !is_helper(name))
}

/// One value with the messages of two. It must stay small enough to pass a closure, as each of them would.
fn both_messages(earlier: &KeyValue, later: &KeyValue) -> Option<KeyValue> {
    let both = RedisType::List.of_parts(&[messages_of(earlier), messages_of(later)].concat()).ok()?;
    let are_exempt = [earlier, later].iter().all(|value| ValueTag::of(value).has(ValueTag::EXEMPT));
    (are_exempt && both.as_bytes().len() <= KeyValue::BYTES_MAX).then(|| ValueTag::EXEMPT.on(both))
}

struct AfterGroup<'a> {
    source: &'a mut (dyn NameSource + Send),
    group: &'a Footprint,
}

impl NameSource for AfterGroup<'_> {
    fn state(&mut self, name: &ResourceName) -> NameState {
        let before = self.source.state(name);
        let Some(written) = self.group.written.get(name) else { return before };
        let Some((value, life)) = written else { return NameState::Free };
        // The token and the revision aren't known before the commit. A job that asks for them doesn't join the group.
        let (changed, kept_ms) = match before {
            NameState::Held(key) => (key.changed, key.remaining_ms),
            NameState::Free | NameState::Blocked { .. } => (Revision::ZERO, None),
        };
        let remaining_ms = match life {
            KeyLife::For(ttl) => Some(ttl.as_ms()),
            KeyLife::Kept => kept_ms,
            KeyLife::Longest | KeyLife::Endless | KeyLife::Session(_) => None,
        };
        NameState::Held(KeyView {
            name: name.clone(),
            value: value.clone(),
            token: changed.token(),
            changed,
            version: 1,
            session: None,
            remaining_ms,
            of: ViewOf::Key,
        })
    }

    fn fact(&self, name: &ResourceName) -> Option<&NameState> {
        self.source.fact(name)
    }

    fn knows_time(&self, name: &ResourceName) -> bool {
        matches!(self.group.written.get(name), Some(Some((_, KeyLife::For(_) | KeyLife::Endless))))
            || self.source.knows_time(name)
    }

    fn may_read(&self, name: &ResourceName) -> bool {
        self.source.may_read(name)
    }
}
