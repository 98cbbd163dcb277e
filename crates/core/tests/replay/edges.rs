//! The rules of one table at their limits, and results that a transcript doesn't show.

use super::harness::names::Names;
use super::harness::{access, import, parse, show};
use super::table_after;
use kunci_core::LockTable;
use kunci_core::event::EventKind;
use kunci_core::import::ImportAction;
use kunci_types::Ttl;

/// Applies one entry, and returns its output.
fn output(table: &mut LockTable, line: &str) -> String {
    let mut names = Names::default();
    let entry = parse::entry(line, table, &mut names);
    show::applied(&entry, &table.apply(&entry), &names)
}

fn is_refused(line: &str) -> bool {
    output(&mut table_after(&["0 level 8"]), line).contains("refused")
}

#[test]
fn a_role_has_at_most_64_rules() {
    let role = |rules| format!("0 access role many{}", " lock:r".repeat(rules));
    assert_eq!([64, 65].map(|rules| is_refused(&role(rules))), [false, true]);
}

#[test]
fn the_limit_on_keys_without_an_end_is_at_most_2_to_the_32() {
    let policy = |max: u64| format!("0 policy replaces=0 endless_max={max}");
    assert_eq!([1 << 32, (1 << 32) + 1].map(|max| is_refused(&policy(max))), [false, true]);
}

#[test]
fn the_101st_login_of_a_caller_replaces_the_one_that_ends_first() {
    let mut table = table_after(&["0 access caller ann roles=admin + token t0 ann"]);
    for number in 1..=101 {
        output(&mut table, &format!("0 access token t{number} ann session-of=t0 ends={number}m"));
    }
    let is_valid = |token| access::may(&table, token, "lock", "r").contains("to ann");
    assert_eq!(["t0", "t1", "t2", "t101"].map(is_valid), [true, false, true, true]);
}

#[test]
fn an_import_may_take_half_of_the_free_keys_and_all_free_keys_without_an_end() {
    let room = table_after(&[
        "0 level 8 & policy replaces=0 leases=100 leases_per_namespace=100 endless_max=10",
        "0 txn a then put:a:v:endless put:b:v:endless",
    ])
    .import_room();
    assert_eq!((room.keys, room.keys_without_end), (49, 8));
}

#[test]
fn a_key_of_an_import_counts_as_many_bytes_as_a_stored_one() {
    for put in ["put:k:v:1m", "put:k:large:endless"] {
        let ImportAction::Copy(_, records) = import::command(&["redis", "*", "copy", "1", put]).action else {
            panic!("the step is no copy")
        };
        let table = table_after(&["0 take-over & level 8", &format!("0 txn a then {put}")]);
        assert_eq!(records[0].state_bytes(), table.state_bytes(), "{put}");
    }
}

#[test]
fn an_import_copies_no_znode_outside_its_names() {
    let mut table = table_after(&["0 level 8 & raise 100", "0 import zookeeper app begin"]);
    let is_copied = |name| {
        output(&mut table, &format!("0 import zookeeper app copy 101 znode:{name}:7:0")).contains("-> Ok")
    };
    assert_eq!(["app", "other"].map(is_copied), [true, false]);
}

#[test]
fn the_timeout_of_a_zookeeper_session_and_a_tenth_more_fit_the_life_of_a_key() {
    let table = table_after(&["0 level 8 & policy replaces=0 key_life=110s"]);
    assert_eq!(table.tree_timeout(Ttl::from_ms(600_000)), Ttl::from_ms(100_000));
}

/// A node decides by this ACL which watchers may hear of the znode.
#[test]
fn the_event_of_a_new_znode_has_its_own_acl() {
    let mut table = table_after(&["0 level 8 & zk a 1 begin 1m"]);
    let entry = parse::entry("0 zk a 1 create:/secret::ann=31", &table, &mut Names::default());
    let applied = table.apply(&entry);
    let EventKind::Znode { acls, .. } = &applied.events[0].kind else { panic!("{applied:?}") };
    assert_eq!((acls.own.is_open(), acls.parent.is_open()), (false, true));
}

#[test]
fn an_acquire_first_ends_the_overdue_session_whose_key_has_its_name() {
    let mut table = table_after(&[
        "0 txn a then put:first:v:1s put:second:v:1s & session a begin 7 2s & txn a then put:k:v:s7",
    ]);
    table.set_due_max(1);
    let found = output(&mut table, "3s acquire k b/q");
    assert!(found.starts_with("   -> granted"), "{found}");
}

#[test]
fn a_hand_off_that_ends_a_wait_for_several_locks_counts_all_its_answers_as_work() {
    let (mut table, mut commands) = (LockTable::new(), Vec::new());
    for name in ["a", "b"] {
        commands.push(format!("acquire {name}1 x/{name} & acquire {name},{name}1 x/{name}-one wait=1s"));
        commands.push(format!("acquire {name},{name}2 x/{name}-both wait=2s"));
        commands.extend((0..10).map(|reader| format!("acquire {name} x/{name}{reader} shared wait=1m")));
    }
    output(&mut table, &format!("0 {}", commands.join(" & ")));
    table.set_due_max(10);
    let tick = parse::entry("3s tick", &table, &mut Names::default());
    // Two waits for `a` end, and its ten readers are granted. The queue of `b` is left for the next entry.
    assert_eq!(table.apply(&tick).answers.len(), 12);
}
