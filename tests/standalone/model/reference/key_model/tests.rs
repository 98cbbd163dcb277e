//! Runs random histories with keys through the lock table and the reference model, which must agree on every answer, event and
//! watch; through restores from snapshots too.

use super::history::{EntryDraw, MAY_FORCE, MAY_LOCK, NAMES, name, origin};
use super::requests::selects;
use super::{KeyModel, NaiveEvent, NaiveReply};
use crate::reference::{config, restored};
use kunci_core::command::{
    AccessChange, ChangeAccess, Command, Entry, Provenance, RaiseFeatureLevel, SetPolicy,
};
use kunci_core::event::Event;
use kunci_core::key::{KeyEvent, KeyRefusal, KeyReply, KeyRequest, KeySelection};
use kunci_core::reply::Reply;
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{
    AccessRight, AccessRule, CallerName, CallerRecord, ClusterPolicy, ClusterTime, ResourceScope, Revision,
    RoleName,
};
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// What the histories must reach: errors by their first and last word, events, and answers without an entry.
const REACHED: [&str; 23] = [
    "Blocked Closed",
    "Blocked Held",
    "Blocked LockDelay",
    "OthersKey",
    "WrittenTwice",
    "TooLarge",
    "Endless",
    "OutOfPolicy",
    "OverLimit LeasesOfNamespace",
    "OverLimit Sessions",
    "UnknownSession",
    "SessionExists",
    "changed key",
    "released key",
    "expired key",
    "forced key",
    "released key of a session",
    "expired key of a session",
    "TooManyEndless",
    "lease after a key",
    "lease after an etcd queue",
    "read of keys",
    "read of a try",
];

/// The lock table and the model, and the cases that they have reached.
struct KeyReferences {
    table: LockTable,
    model: KeyModel,
    reached: BTreeSet<String>,
}

impl KeyReferences {
    fn new() -> Self {
        let rule = AccessRule {
            rights: [AccessRight::Lock].into_iter().collect(),
            scope: ResourceScope::prefix("").unwrap(),
        };
        let put = |caller, role| AccessChange::PutCaller {
            caller: CallerName::from_log(caller),
            record: CallerRecord { roles: vec![RoleName::from_log(role)], ..CallerRecord::default() },
        };
        let role = AccessChange::PutRole { role: RoleName::from_log("locks"), rules: vec![rule] };
        let changes =
            vec![role, put(MAY_FORCE, "admin"), put(MAY_LOCK[0], "locks"), put(MAY_LOCK[1], "locks")];
        let policy = ClusterPolicy {
            failover_grace_ms: 1_500,
            keys_without_end_max: Some(0),
            ..ClusterPolicy::default()
        };
        let commands = vec![
            Command::ChangeAccess(ChangeAccess { replaces: None, changes }),
            Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::NEWEST }),
            // The new level has changed the hold limit.
            Command::SetPolicy(SetPolicy::new(Revision::new(2).unwrap(), policy.clone())),
        ];
        let mut table = LockTable::new();
        table.apply(&Entry::new(ClusterTime::START, commands));
        let model = KeyModel { revision: 3, policy_revision: 3, policy, ..KeyModel::default() };
        Self { table, model, reached: BTreeSet::new() }
    }

    fn apply(&mut self, entry: &Entry) {
        assert_eq!(Entry::decode(&entry.encode()).as_ref(), Ok(entry));
        entry.commands.iter().for_each(|command| self.read_first(command, entry.now));

        let expected = self.model.apply(entry);
        let applied = self.table.apply(entry);

        self.table.check();
        let events = std::mem::take(&mut self.model.events);
        for (at, (expected, revision)) in expected {
            let Reply::Keys(reply) = &applied.replies[at].value else { panic!("a reply of another kind") };
            self.agree(reply, &expected, &entry.commands[at]);
            assert_eq!(
                applied.replies[at].revision.get(),
                revision,
                "{entry:?}: {:?} {events:?}",
                applied.events
            );
        }
        assert_eq!(applied.events.len(), events.len(), "{entry:?}: {:?} {events:?}", applied.events);
        applied.events.iter().zip(&events).for_each(|(event, expected)| self.watch(event, expected));
        let is_hand_off = |pair: &[NaiveEvent]| {
            matches!((&pair[0].states, &pair[1].states), ([Some(key), None], [None, Some(next)])
                if key.lease.is_none() && next.lease.is_some() && key.name == next.name)
        };
        self.reached.extend(events.windows(2).any(is_hand_off).then(|| "lease after a key".to_owned()));
        let is_after_queue = |pair: &[NaiveEvent]| {
            matches!((&pair[0].states, &pair[1].states), ([Some(key), None], [None, Some(next)])
                if next.lease.is_some() && key.name.as_str().starts_with(&format!("{}/", next.name)))
        };
        self.reached
            .extend(events.windows(2).any(is_after_queue).then(|| "lease after an etcd queue".to_owned()));
        self.stand_alike();
    }

    /// Checks that a reply given without a log entry equals the reply that an entry would get, and that this entry would change
    /// nothing. While nothing is overdue, every request about keys that changes nothing must get such a reply.
    fn read_first(&mut self, command: &Command, now: ClusterTime) {
        let read = self.table.seen_at(now).answer(command, &origin(command));
        if read.is_none() && !matches!(command, Command::Keys(_)) {
            return;
        }
        if let Command::Keys(asked) = command
            && let Some(frozen) = self.table.seen_at(now).freeze_for(&asked.request)
        {
            let answer = frozen.answer(&origin(command)).map(Reply::Keys);
            assert!(
                answer.is_some() && (read.is_none() || answer == read),
                "{command:?}: {answer:?}, expected {read:?}"
            );
        }
        let (mut asked, mut left_alone) = (self.table.clone(), self.table.clone());
        let provenance = Provenance::new(None, vec![origin(command)]);
        let applied = asked.apply(&Entry { provenance, ..Entry::new(now, vec![command.clone()]) });
        left_alone.apply(&Entry::new(now, Vec::new()));
        let (reply, is_unchanged) = (&applied.replies[0].value, asked.digest() == left_alone.digest());
        if let Some(read) = read {
            assert_eq!((&read, is_unchanged, &applied.events[..]), (reply, true, &[][..]), "{command:?}");
            self.reached.insert(
                if matches!(read, Reply::Keys(_)) { "read of keys" } else { "read of a try" }.to_owned(),
            );
        } else if self.table.next_deadline().is_none_or(|due| due > now) && !command.is_renewal() {
            assert!(!is_unchanged, "{command:?} changes nothing and costs an entry: {reply:?}");
        }
    }

    fn agree(&mut self, reply: &Result<KeyReply, KeyRefusal>, expected: &NaiveReply, command: &Command) {
        if let (Command::Keys(asked), Ok(reply)) = (command, reply) {
            assert_eq!(KeyRequest::decode(&asked.request.encode()).as_ref(), Ok(&asked.request));
            assert_eq!(KeyReply::decode(&reply.encode()).as_ref(), Ok(reply));
        }
        match expected {
            Ok(expected) => assert_eq!(reply.as_ref(), Ok(expected), "{command:?}"),
            Err(faults) => {
                let word = word_of(reply);
                assert!(faults.contains(&word), "{command:?} gets {reply:?}: expected one of {faults:?}");
                let without_name: Vec<&str> = word.split(' ').filter(|part| !NAMES.contains(part)).collect();
                self.reached.insert(without_name.join(" "));
            }
        }
    }

    /// Every watch sees the event as the model has it.
    fn watch(&mut self, event: &Event, expected: &NaiveEvent) {
        assert_eq!(
            (event.revision.get(), event.kind.name()),
            (expected.revision, expected.name),
            "{event:?} {expected:?}"
        );
        let prefixes = [KeySelection::OfEtcd("a/".into()), KeySelection::WithoutSession("a".into())];
        for keys in (0..NAMES.len()).map(name).map(KeySelection::One).chain(prefixes) {
            let [before, after] = expected
                .states
                .each_ref()
                .map(|key| key.as_ref().filter(|key| selects(&keys, key)).map(|key| key.view(None)));
            let seen = (before.is_some() || after.is_some()).then_some(KeyEvent {
                revision: event.revision,
                before,
                after,
            });
            assert_eq!(event.of_key(&keys), seen, "{keys:?}");
        }
        if let Some(key) = expected.states[0].as_ref().filter(|key| key.lease.is_none()) {
            let whose = if key.session().is_some() { " of a session" } else { "" };
            self.reached.insert(format!("{} key{whose}", expected.name.as_str()));
        }
    }

    /// Asserts that every read gives the same result on the table and on the model.
    fn stand_alike(&self) {
        let (view, model) = (self.table.view(), &self.model);
        for name in (0..NAMES.len()).map(name) {
            let (key, status) = (model.names.get(&name), view.status(&name));
            assert_eq!(view.key(&name), key.map(|key| model.view(key)));
            let holder = status.holder.map(|holder| (holder.owner, holder.token.get(), holder.held_ms));
            assert_eq!(holder, key.map(|key| (key.owner.clone(), key.token, model.now - key.since)));
            assert_eq!(status.lock_delay_ms, model.delays.get(&name).map(|(until, _)| until - model.now));
            let waiters = model.waiters.iter().filter(|(acquire, _)| *acquire.locks.first() == name);
            assert_eq!(status.queue_length, waiters.count() as u64);
        }
        let leases = model.names.values().filter(|key| key.lease.is_some()).count();
        let counts = [self.table.held_count(), self.table.key_count(), self.table.session_count()];
        assert_eq!(
            counts.map(|count| count as usize),
            [leases, model.names.len() - leases, model.sessions.len()]
        );
    }
}

/// An error as the model says it.
fn word_of(reply: &Result<KeyReply, KeyRefusal>) -> String {
    let first = |what: String| what.split(['(', ' ']).next().unwrap().to_owned();
    match reply {
        Err(KeyRefusal::Blocked { resource, by }) => {
            format!("Blocked {resource} {}", first(format!("{by:?}")))
        }
        Err(KeyRefusal::OthersKey(name)) => format!("OthersKey {name}"),
        Err(KeyRefusal::WrittenTwice(name)) => format!("WrittenTwice {name}"),
        Err(KeyRefusal::OverLimit(limit)) => format!("OverLimit {}", first(format!("{limit:?}"))),
        Err(other) => first(format!("{other:?}")),
        Ok(other) => first(format!("{other:?}")),
    }
}

/// The same histories in every run, so that luck has no part in what they reach.
#[test]
fn the_table_and_a_naive_model_of_keys_agree() {
    let entries =
        prop::collection::vec((prop::collection::vec(any::<u8>(), 48), prop::bool::weighted(0.1)), 1..40);
    let mut runner =
        TestRunner::new_with_rng(config(1_000), TestRng::deterministic_rng(RngAlgorithm::XorShift));
    let reached = RefCell::new(BTreeSet::new());
    let lived = runner.run(&(entries, prop::bool::weighted(0.2)), |(entries, is_tight)| {
        let (mut references, mut requests) = (KeyReferences::new(), 0);
        for (bytes, is_restored) in entries {
            if is_restored {
                references.table = restored(&references.table);
            }
            let model = &references.model;
            let entry = EntryDraw { bytes: bytes.iter(), model, is_tight, requests: &mut requests }.entry();
            references.apply(&entry);
        }
        assert_eq!(restored(&references.table).digest(), references.table.digest());
        reached.borrow_mut().append(&mut references.reached);
        Ok(())
    });
    lived.unwrap();
    let missed: Vec<_> = REACHED.iter().filter(|turn| !reached.borrow().contains(**turn)).collect();
    assert!(missed.is_empty(), "{missed:?} are never reached: make their steps more likely");
}
