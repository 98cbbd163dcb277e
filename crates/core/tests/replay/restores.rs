//! What a restore takes from the policy, from the age of its backup, and from a later state of the lost cluster.

use super::harness::names::Names;
use super::harness::{parse, show};
use super::table_after;
use kunci_core::LockTable;
use kunci_types::{CloseFor, Revision};

const HOUR_MS: u64 = 3_600_000;
const FIRST: &str = "0 take-over & level 9";

fn restored(backup: &LockTable, close_ms: u64) -> LockTable {
    backup.after_restore(Revision::new(1_000).unwrap(), CloseFor::from_ms(close_ms))
}

/// Applies one entry, and returns its output.
fn output(table: &mut LockTable, line: &str) -> String {
    table.check();
    let mut names = Names::default();
    let entry = parse::entry(line, table, &mut names);
    show::applied(&entry, &table.apply(&entry), &names)
}

fn callers_with_tokens(table: &LockTable) -> Vec<(&str, Option<u64>)> {
    let left = |end: kunci_types::ClusterTime| end.ms_since(table.now());
    table.access().tokens().map(|(_, token)| (token.caller.as_str(), token.ends_at.map(left))).collect()
}

#[test]
fn a_restore_is_closed_for_the_longest_hold_that_the_policy_allows() {
    let closed_ms = |policy: &str| table_after(&[FIRST, policy]).close_after_restore().as_ms();

    assert_eq!(closed_ms("0 tick"), 24 * HOUR_MS);
    assert_eq!(closed_ms("0 policy replaces=0 key_life=1m"), HOUR_MS + 600_000);
}

#[test]
fn the_access_rules_of_a_later_state_replace_those_of_the_backup() {
    let before = "0 access caller ops roles=admin + token t1 ops + caller gone roles=admin + token t2 gone";
    let after = "1h access drop-token t2 + caller new roles=viewer + token t3 new ends=2h + mode required";
    let (backup, later) = (table_after(&[FIRST, before]), table_after(&[FIRST, before, after]));
    let mut table = restored(&backup, 0);

    assert!(!table.correct_by(&backup));
    assert!(table.correct_by(&later));

    table.check();
    assert_eq!(callers_with_tokens(&table), callers_with_tokens(&later));
    assert_eq!(table.access().mode(), later.access().mode());
    // The node was started from an old copy of its directory.
    assert!(!table.correct_by(&backup));
    assert_eq!(callers_with_tokens(&table), callers_with_tokens(&later));
}

#[test]
fn an_entry_that_was_not_applied_still_removes_its_access_token() {
    let mut table = table_after(&[FIRST, "0 access caller ops roles=admin + token t1 ops"]);
    let unapplied = parse::entry("1s access drop-token t1", &table, &mut Names::default());

    table.account_for([&unapplied]);

    assert_eq!(callers_with_tokens(&table), []);
}

#[test]
fn a_lease_of_a_later_state_keeps_its_resource_closed_also_through_a_second_restore() {
    let before = "0 acquire tf,other a/q1 ttl=1s";
    let after = "2s acquire tf b/q2 until-released & acquire long b/q3 ttl=20m & txn a then put:key:v:20m";
    let backup = table_after(&[FIRST, before]);
    let (mut first, mut second) = (restored(&backup, 24 * HOUR_MS), restored(&backup, 0));

    first.correct_by(&table_after(&[FIRST, before, "2s tick", after]));
    second.correct_by(&first);

    assert!(output(&mut second, "0 acquire other c/q4").contains("granted"));
    assert!(!output(&mut second, "19m acquire long c/q5").contains("granted"));
    assert!(!output(&mut second, "19m acquire key c/q8").contains("granted"));
    assert!(output(&mut second, "21m acquire long c/q6").contains("granted"));
    assert!(!output(&mut second, "48h acquire tf c/q7").contains("granted"));
}

#[test]
fn sequence_numbers_skip_by_the_age_of_the_backup_and_above_a_later_state() {
    let before = "0 zk a 1 begin 1h & zk a 1 create:/l create:/l/n-:s";
    let (backup, later) =
        (table_after(&[FIRST, before]), table_after(&[FIRST, before, "0 zk a 1 create:/l/n-:s"]));
    let next = |later: &LockTable, age_ms| {
        let mut table = restored(&backup, 0);
        table.correct_by(later);
        table.skip_sequence_numbers(age_ms);
        let said = output(&mut table, "0 zk a 2 begin 1h & zk a 2 create:/l/n-:s");
        said.split_once("/l/n-").unwrap().1[..10].parse::<u32>().unwrap()
    };

    assert_eq!(
        [next(&backup, 0), next(&later, 0), next(&backup, HOUR_MS)],
        [1_000_001, 1_000_002, 1_360_001]
    );
    assert_eq!(next(&backup, u64::MAX), 1 << 30);
}
