//! The rules of cells at their limits, and results that a transcript doesn't show.

use super::{Clusters, shard};
use crate::replay::harness::{parse, show};
use kunci_core::cell::{CellCommand, CellNumber, CellRefusal, LOST_REVISIONS, Placement, ShardSurvey};
use kunci_core::command::{Command, Entry};
use kunci_types::{Revision, SlotRange};
use std::sync::Arc;

/// The first and the second half of a live move of the namespace `n`.
const SEAL: &str = "root @0 move n eu\nroot @0 seal\nroot @0 unbind";
const RECEIVE: &str = "eu @0 receive root\neu @0 receive root\neu @0 receive root\nroot @0 learn eu";

/// The cells `root` and `eu`, after these lines of a transcript.
fn two_cells(lines: &[&str]) -> Clusters {
    let mut clusters = Clusters::default();
    clusters
        .run("root @0 take-over & level 8\neu @0 take-over & level 8\nroot @0 add eu eu\neu @0 join root");
    let output = clusters.run(&lines.join("\n"));
    assert!(!output.contains("-> refused"), "{output}");
    clusters
}

/// Applies a command that a transcript can't express, and returns its output.
fn at_root(clusters: &mut Clusters, command: CellCommand) -> String {
    let root = clusters.tables.get_mut("root").unwrap();
    let entry = Entry::new(root.now(), vec![Command::Cell(command.into())]);
    show::applied(&entry, &root.apply(&entry), &clusters.names)
}

#[test]
fn a_cluster_above_the_highest_token_floor_is_not_added() {
    let is_refused = |more| {
        let raise = format!("us @0 raise {}{more}", Revision::FLOOR_MAX);
        two_cells(&[&raise]).line("root @0 add us us").contains("TooMany")
    };
    assert_eq!(["", " & close m r why"].map(is_refused), [false, true]);
}

#[test]
fn the_root_inherits_only_if_it_has_as_many_revisions_left_as_it_skips() {
    let is_refused = |left: u64| {
        let loss = "root @0 add us us\nus @0 level 8\nus @0 join root\nroot @0 give-up eu\nus @0 learn root";
        let mut clusters = two_cells(&[SEAL, RECEIVE, loss]);
        let mut report = clusters.table("us").cell_report().unwrap();
        report.revision = Revision::new(Revision::MAX.get() - left).unwrap();
        at_root(&mut clusters, CellCommand::Inherit(vec![report], None)).contains("TooMany")
    };
    assert_eq!([2 * LOST_REVISIONS, 2 * LOST_REVISIONS - 1].map(is_refused), [false, true]);
}

#[test]
fn a_full_map_allows_only_the_move_of_a_whole_namespace_that_it_lists() {
    let mut clusters = two_cells(&[]);
    let mut report = clusters.table("eu").cell_report().unwrap();
    let (eu, epoch) = (report.view.me, Revision::new(1).unwrap());
    for number in 0..16_384 {
        let placement = Placement { slots: SlotRange::ALL, cell: CellNumber::ROOT, epoch };
        Arc::make_mut(&mut report.view).placements.merge(&format!("n{number}"), placement);
    }
    at_root(&mut clusters, CellCommand::Learn(report));

    let refusal = |name| clusters.table("root").shards_to_move(&shard(name), eu, &[]).err();
    let full = || Some(CellRefusal::TooMany { what: "placements", max: 16_384 });
    assert_eq!(["n0", "n0:0-511", "other"].map(refusal), [None, full(), full()]);
}

#[test]
fn the_end_of_an_access_token_is_copied_again_if_it_has_changed_by_a_second() {
    let is_copied = |end| {
        let first = "root @0 access caller ann roles=admin + token t1 ann ends=1m\neu @0 adopt root";
        let mut clusters =
            two_cells(&[first, &format!("root @0 access token t1 ann ends={end}"), "eu @0 adopt root"]);
        clusters.line("eu @1m-1 tick");
        clusters.line("eu ? may t1 lock r").contains("nobody")
    };
    assert_eq!(["1m-999", "59s", "30s"].map(is_copied), [false, true, true]);
}

#[test]
fn a_target_is_receiving_only_the_names_of_the_move() {
    let eu = two_cells(&[SEAL, "eu @0 receive root"]).table("eu");
    assert_eq!(["n/", "other/"].map(|prefix| eu.is_receiving(prefix)), [true, false]);
}

#[test]
fn a_source_relays_only_for_the_namespace_that_has_moved() {
    let root = two_cells(&["root @0 acquire n/1 a/q & release n/1 q.1", SEAL, RECEIVE]).table("root");
    assert_eq!(["n/1", "other/1"].map(|name| root.relays(&parse::resource(name))), [true, false]);
}

#[test]
fn a_source_lists_no_key_that_has_moved_away() {
    let mut clusters = two_cells(&["root @0 txn a then put:n/1:v:1m put:other:v:1m", SEAL, RECEIVE]);
    let found = clusters.line("root @0 txn a then get:~");
    assert!(found.contains("other=v") && !found.contains("n/1"), "{found}");
}

#[test]
fn holders_and_waiters_both_fill_a_page_of_a_survey() {
    let locks = "root @0 acquire n/1 a/q & acquire n/1 b/w wait=1m & acquire n/2 a/x & acquire n/3 a/y";
    let mut root = two_cells(&[locks]).table("root");
    root.set_due_max(3);
    assert_eq!(root.survey(&shard("n"), None, &mut ShardSurvey::default()), Some(parse::resource("n/2")));
}

#[test]
fn a_lease_that_arrives_replaces_the_key_of_a_channel_with_its_name() {
    let both = "root @0 acquire n/1#channel a/q\neu @0 txn a then put:n/1#channel:signal:1s";
    let eu = two_cells(&[both, SEAL, RECEIVE]).table("eu");
    assert_eq!((eu.held_count(), eu.key_count()), (1, 0));
}

/// The lost cluster may have taken the lease over, and given the lock to somebody else.
#[test]
fn a_lease_arrives_as_a_lock_delay_if_the_target_was_lost_after_the_seal() {
    let restore = "! restore eu new 10000 0\nroot @0 replace eu new\nnew @0 join root\nnew @0 learn root";
    let mut clusters = two_cells(&["root @0 acquire n/1 a/q", SEAL, restore, &RECEIVE.replace("eu", "new")]);
    let found = clusters.line("new ? status n/1");
    assert!(found.starts_with("   closed left="), "{found}");
}
