//! Sessions at their limits: how many requests they take, and how they end over several entries.

use crate::replay::harness::names::Names;
use crate::replay::harness::{parse, show};
use kunci_core::command::{Acquire, Command, Entry};
use kunci_core::{DUE_PER_ENTRY_MAX, LockTable, Restore};
use kunci_types::{Attempt, ClusterTime, RequestId, ResourceName};

#[derive(Default)]
struct Script {
    table: LockTable,
    names: Names,
}

impl Script {
    fn apply(&mut self, line: &str) -> String {
        let entry = parse::entry(line, &self.table, &mut self.names);
        show::applied(&entry, &self.table.apply(&entry), &self.names)
    }

    /// Applies an acquire `count` times, each under a new request id and for the resource that `name` gives.
    fn acquire_many(&mut self, line: &str, count: u64, name: impl Fn(u64) -> String) {
        let entry = parse::entry(line, &self.table, &mut self.names);
        let [Command::Acquire(first)] = &entry.commands[..] else { unreachable!("the line is an acquire") };
        let numbered = |number: u64| Acquire {
            locks: ResourceName::from_log(&name(number)).into(),
            request_id: RequestId::from_log(&format!("{}{number}", first.request_id)),
            attempt: Attempt::new(0),
            ..first.clone()
        };
        self.table.apply(&Entry::new(entry.now, (0..count).map(numbered).map(Command::Acquire).collect()));
    }
}

#[test]
fn a_session_takes_a_limited_number_of_leases_and_waiters_and_ends_over_many_entries() {
    let mut script = Script::default();
    script.apply("0 begin a 1 ttl=5s");
    script.acquire_many("0 acquire r a/q in=1", 100_000 - 4_097, |number| format!("r/{number}"));
    script.acquire_many("0 acquire r a/w in=1 wait=1m", 4_096, |number| format!("r/{number}"));

    assert!(script.apply("0 acquire r/0 a/w in=1 wait=1m").contains("waiters of the session at most 4096"));
    assert!(script.apply("0 acquire last a/q in=1").contains("granted"));
    assert!(script.apply("0 acquire more a/more in=1").contains("leases of the session at most 100000"));

    let before = script.table.held_count();
    script.apply("1s end 1");
    assert_eq!(
        (script.table.waiter_count(), before - script.table.held_count()),
        (0, DUE_PER_ENTRY_MAX as u64)
    );
    let mut entries = 1;
    while script.table.is_behind() {
        script.table.apply(&Entry::new(ClusterTime::from_ms(1_000), Vec::new()));
        entries += 1;
    }
    assert_eq!((script.table.held_count(), script.table.native_session_count(), entries), (0, 0, 24));
}

#[test]
fn no_command_sees_a_lease_of_an_ended_session_that_is_still_stored() {
    for (end, how) in [("1s force-end 1 why", "forced"), ("5s tick", "expired")] {
        let mut script = Script::default();
        script.table.set_due_max(1);
        script.apply("0 begin a 1 ttl=5s");
        script.acquire_many("0 acquire r a/q in=1", 8, |number| format!("r{number}"));
        script.apply("0 acquire x a/x in=1 & acquire y a/y in=1 & acquire z a/z in=1");

        script.apply(end);
        let mut copy = Restore::default();
        script.table.snapshot().chunks().for_each(|chunk| copy.chunk(&chunk).unwrap());
        script.table = copy.finish().unwrap();
        script.table.set_due_max(1);
        let found = script.apply("5s keep 1 & renew x x.1 & acquire y b/q & release z z.1 in=1");

        let replies: Vec<_> =
            found.lines().filter_map(|line| line.strip_prefix("   -> ")?.split(" [").next()).collect();
        assert_eq!(replies[..2], [format!("refused: session_{how}"), format!("refused: {how}")]);
        assert!(replies[2].starts_with("granted") && replies[3] == format!("refused: {how}"), "{found}");
        assert!(script.table.held_count() > 1, "some leases are left for later entries");
        script.table.check();
    }
}

#[test]
fn a_command_after_the_end_of_a_session_in_the_same_entry_finds_its_resources_free() {
    let mut script = Script::default();
    script.table.set_due_max(1);
    script.apply("0 begin a 1 guard=7 & acquire x a/x in=1 & acquire y a/y in=1 & acquire z a/z in=1");

    let found = script.apply("0 exited 7 & acquire z b/q");

    assert!(found.contains("-> granted"), "{found}");
}
