//! Injected bugs in keys, sessions and the Redis and etcd protocols.
//!
//! The lock table's own assertions are off while a bug is injected into it, so one of the simulator's checks has to find the bug.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry};
use kunci_core::injected::{Bug, inject};
use kunci_core::key::{KeyReply, TransactionOutcome};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_replica::injected::{self, Injected, LocalAnswer};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "compare_ignored",
        what: "a transaction takes its first branch, whatever its compares say",
        breaks: &["key_one_holder"],
        aim: with_keys,
        begin: || inject(Bug::CompareIgnored),
    },
    InjectedBug {
        name: "key_past_its_end",
        what: "a key that is due gets its life once more",
        breaks: &["key_life"],
        aim: with_keys,
        begin: || inject(Bug::KeyPastItsEnd),
    },
    InjectedBug {
        name: "key_and_lease_on_one_name",
        what: "a lease is granted although a key has its name",
        breaks: &["key_one_holder"],
        aim: with_keys,
        begin: || inject(Bug::LeaseBesideKey),
    },
    InjectedBug {
        name: "range_read_before_commit",
        what: "the ranges of a transaction are read when it is proposed, not when it is applied",
        breaks: &["key_reads", "key_one_holder"],
        aim: with_keys,
        begin: || injected::inject(Rc::new(RangeBeforeCommit::default())),
    },
    InjectedBug {
        name: "session_outlives_its_keys",
        what: "time ends the keys of a session, and the session goes on",
        breaks: &["key_sessions"],
        aim: with_keys,
        begin: || inject(Bug::SessionOutlivesKeys),
    },
    InjectedBug {
        name: "watch_misses_a_delete",
        what: "a watch isn't notified of keys that expire",
        breaks: &["key_watches"],
        aim: with_keys,
        begin: || inject(Bug::WatchMissesDelete),
    },
    InjectedBug {
        name: "counter_expires",
        what: "a counter without a TTL expires, and so starts again",
        breaks: &["key_counters"],
        aim: with_keys,
        begin: || inject(Bug::CounterExpires),
    },
    InjectedBug {
        name: "redlock_ends_at_once",
        what: "a Redlock client's late release at one node ends the lock that it holds through the others",
        breaks: &["key_redlock"],
        aim: with_keys,
        begin: || inject(Bug::RedlockEndsAtOnce),
    },
    InjectedBug {
        name: "time_of_day_forgotten",
        what: "the time of day is the wall clock of the client's node, even if another client got a later one",
        breaks: &["key_counters"],
        aim: |plan| plan.has_keys = true,
        begin: || inject(Bug::TimeOfDayForgotten),
    },
    InjectedBug {
        name: "closure_stops_release",
        what: "a closure refuses a release for the list with which it wakes the waiters",
        breaks: &["every_answer"],
        aim: with_keys,
        begin: || inject(Bug::ClosureStopsRelease),
    },
];

/// These bugs show when clients contend for the same keys, so faults are rare here.
fn with_keys(plan: &mut Plan) {
    plan.has_keys = true;
    plan.fault_every = Duration::from_secs(3);
}

/// A bug that answers a transaction with the results it had when it was proposed, not when it was committed. It keeps each
/// proposed transaction with that early outcome.
#[derive(Default)]
struct RangeBeforeCommit(RefCell<Vec<(Command, TransactionOutcome)>>);

impl Injected for RangeBeforeCommit {
    fn answers_alone(&self, table: &LockTable, command: &Command) -> Option<LocalAnswer> {
        let reply = table.clone().apply(&Entry::new(table.now(), vec![command.clone()])).replies.pop()?;
        if let Reply::Keys(Ok(KeyReply::Transacted(outcome))) = reply.value {
            self.0.borrow_mut().push((command.clone(), outcome));
        }
        None
    }

    fn apply(&self, table: &mut LockTable, entry: &Entry) -> AppliedEntry {
        let (mut applied, proposed) = (table.apply(entry), self.0.borrow());
        for (command, reply) in entry.commands.iter().zip(&mut applied.replies) {
            if let Reply::Keys(Ok(KeyReply::Transacted(outcome))) = &mut reply.value
                && let Some((_, early)) = proposed.iter().rfind(|(known, _)| known == command)
                && early.succeeded == outcome.succeeded
            {
                outcome.results.clone_from(&early.results);
            }
        }
        applied
    }
}
