//! What a merge keeps of keys and limits that have changed at either side of a partition.

use super::harness::names::Names;
use super::harness::parse;
use super::{apply, table_after};
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry};

/// Splits a table after `common`, and merges the side that applied `theirs` into the side that applied `ours`.
fn merged(common: &str, ours: &str, theirs: &str) -> LockTable {
    let [mut table, other] = [ours, theirs]
        .map(|side| table_after(&["0 level 7", common].into_iter().chain(side.lines()).collect::<Vec<_>>()));
    let entry = Entry::new(table.now(), other.snapshot().merges().map(Command::Merge).collect());
    apply(&mut table, &entry, &Names::default());
    table
}

fn value(table: &LockTable, name: &str) -> Option<String> {
    table.view().key(&parse::resource(name)).map(|key| key.value.as_bytes().escape_ascii().to_string())
}

#[test]
fn a_waiter_that_is_younger_than_the_winning_holder_keeps_its_place() {
    let table = merged(
        "0 session a begin 1 1m & session a begin 2 1m & session a begin 3 1m",
        "0 txn a then put:e/1:v:s1\n0 raise 300\n0 txn a then put:e/3:v:s3",
        "0 raise 200 & txn a then put:e/2:v:s2",
    );
    assert_eq!(["e/1", "e/2", "e/3"].map(|name| value(&table, name).is_some()), [false, true, true]);
}

#[test]
fn the_holder_of_a_queue_keeps_the_value_that_it_set_at_the_other_side() {
    let table = merged(
        "0 session a begin 1 1m & txn a then put:e/1:old:s1",
        "0 raise 300",
        "0 txn a then put:e/1:new:s1",
    );
    assert_eq!(value(&table, "e/1").unwrap(), "new");
}

#[test]
fn a_later_value_wins_although_it_ends_sooner() {
    let table = merged("0 txn a then put:k:old:1m", "0 raise 300", "0 txn a then put:k:new:10s");
    assert_eq!(value(&table, "k").unwrap(), "new");
}

#[test]
fn a_later_limit_on_keys_without_an_end_wins() {
    let table = merged("0 tick", "0 raise 300", "0 policy replaces=0 endless_max=7");
    assert_eq!(table.keys_without_end_max(), 7);
}

#[test]
fn a_merge_needs_at_least_the_revision_of_the_other_side() {
    let has_merged =
        |ours| value(&merged("0 tick", ours, "0 txn a then put:k:v:1m\n0 raise 300"), "k").is_some();
    assert_eq!(["0 raise 299", "0 raise 300"].map(has_merged), [false, true]);
}
