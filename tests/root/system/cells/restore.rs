//! Restoring a cell from its backup.

use super::{DevCells, exits, lone_node, pairs, restored_node, run, token};
use kunci_harness::cluster::{cluster, signal, until};
use kunci_harness::node::{Node, free_port};
use std::time::Duration;
use tokio::time::Instant;

/// Checks that a token is larger than `last`, and comes from the clock without being ahead of it.
#[track_caller]
pub(super) fn assert_follows_at_the_clock(last: u64, next: u64) {
    let clock = u64::try_from(kunci_process::since_1970().as_micros()).unwrap();
    assert!(
        last < next && (clock - 86_400_000_000..=clock).contains(&next),
        "{next} after {last}, at {clock}"
    );
}

/// Two cells, and a backup of the cell `lost` from when it owned `kept` and `left`. Then `left` has moved, and the cell has died.
/// Also returns the last token of `kept`.
fn after_loss(lost: u16, name: &str, other: &str) -> (DevCells, u64) {
    let cells = DevCells::start("2");
    cells.done(0, &format!("cells assign kept {name}"));
    cells.done(0, &format!("cells assign left {name}"));
    cells.done(lost, "backup save backup");
    cells.done(0, &format!("cells assign left {other}"));
    cells.done(0, "acquire left/1 --owner survivor --ttl 10m");
    let last = token(&cells.json(0, "acquire kept/1"));
    cells.done(0, "close later/1 --reason upgrade");
    cells.kill(lost);
    (cells, last)
}

fn replace(lost: u16, name: &str, other: &str) {
    let (cells, last) = after_loss(lost, name, other);
    assert!(cells.done(0, "backup restore backup --data new --close-for 0s").stdout.contains("--replace"));
    let node = restored_node(cells.directory.path(), "new", &[]);
    let (alive, at_new) = (1 - lost, format!("--endpoints {}", node.http()));
    exits(69, &mut cells.at(alive, &format!("acquire left/1 --try --retry-timeout 1s {at_new}")));
    let join = format!("cells join {name} {}", node.http());
    exits(if lost == 0 { 69 } else { 1 }, &mut cells.at(alive, &format!("{join} --retry-timeout 1s")));
    let report = exits(1, &mut cells.at(alive, &format!("doctor {at_new}"))).stdout;
    assert!(report.contains(&format!("cell_restored, cell {name}")), "{report}");

    let replace = format!("{join} --replace");
    let first = until("the lost cell has been silent for long enough", || {
        Some(run(cells.at(alive, &replace).arg("--json")).json())
            .filter(|body| body["code"] != "unsafe_change")
    });
    for joined in [first, cells.json(alive, &replace)] {
        assert_eq!(pairs(&joined["cells"], ["name", "state"]), ["root serving", "cell-1 serving"]);
    }

    let next = token(&cells.json(alive, "acquire kept/1"));
    assert!(next > last && next % 64 == u64::from(lost), "{next} after {last}");
    cells.fails(alive, &format!("acquire left/1 --try {at_new}"), 1, "survivor");
    cells.fails(alive, "acquire later/1 --try", 1, "upgrade");
}

#[test]
fn a_restored_cell_grants_only_after_its_join_and_never_what_has_left_it() {
    replace(1, "cell-1", "root");
}

#[test]
fn a_restored_root_grants_only_after_its_join_and_never_what_has_left_it() {
    replace(0, "root", "cell-1");
}

#[test]
fn tokens_grow_when_all_cells_are_lost_and_restored_from_the_same_backups_twice() {
    let (cells, names) = (DevCells::start("2"), ["root", "cell-1"]);
    cells.done(0, "cells assign cell-1 cell-1");
    (0..2).for_each(|cell| drop(cells.done(cell, &format!("backup save {}", names[usize::from(cell)]))));
    let mut last = names.map(|name| token(&cells.json(0, &format!("acquire {name}/first"))));
    (0..2).for_each(|cell| cells.kill(cell));

    for turn in 0..2 {
        let nodes = names.map(|name| {
            cells.done(0, &format!("backup restore {name} --data {name}-{turn} --close-for 0s"));
            restored_node(cells.directory.path(), &format!("{name}-{turn}"), &[])
        });
        let at = |cell: usize, words: &str| format!("{words} --endpoints {}", nodes[cell].http());
        let joins = |cell: usize| {
            let join = format!("cells join {} {} --replace --within 1s", names[cell], nodes[cell].http());
            run(&mut cells.at(0, &at(1 - cell, &join))).code == Some(0)
        };
        until("both serve", || ([0, 1].map(joins) == [true; 2]).then_some(()));

        for (name, last) in names.iter().zip(&mut last) {
            let next = token(&cells.json(0, &at(0, &format!("acquire {name}/first --try"))));
            assert_follows_at_the_clock(std::mem::replace(last, next), next);
        }
    }
}

#[test]
fn the_closure_of_a_restored_cell_counts_from_its_join() {
    let (cells, _) = after_loss(1, "cell-1", "root");
    assert!(
        cells.done(0, "backup restore backup --data new --close-for 2s").stdout.contains("from its join")
    );
    let node = restored_node(cells.directory.path(), "new", &[]);
    std::thread::sleep(Duration::from_secs(2));

    let before_join = until("the lost cell has been silent for long enough", || {
        let (now, join) = (Instant::now(), format!("cells join cell-1 {} --replace", node.http()));
        (run(&mut cells.at(0, &join)).code == Some(0)).then_some(now)
    });
    cells.done(0, "acquire kept/1 --wait 2m");

    assert!(before_join.elapsed() >= Duration::from_secs(2));
}

#[test]
fn a_backup_that_leaves_its_federation_is_a_lone_cluster_with_every_name() {
    let (cells, last) = after_loss(1, "cell-1", "root");
    let restored = cells.done(0, "backup restore backup --data new --close-for 0s --leave-federation");
    assert!(!restored.stdout.contains("--replace"));
    let node = lone_node(cells.directory.path(), "new", &[]);
    let alone = |words: &str| format!("{words} --endpoints {}", node.http());

    assert!(token(&cells.json(0, &alone("acquire us/1"))) > last);
    assert!(!cells.done(0, &alone("ls")).stdout.contains("CELL"));
    assert!(cells.done(0, &alone("cells")).stdout.contains("no federation"));
    cells.fails(0, &alone("cells assign us root"), 1, "no federation");
}

#[test]
fn a_root_whose_backup_would_switch_access_off_or_set_counters_back_is_refused() {
    let cells = DevCells::start("2");
    cells.done(0, "backup save backup");
    cells.done(0, "access caller put ops --role admin");
    cells.done(0, "access token new ops --file ops.token");
    cells.done(0, "access mode required --access-token-file ops.token");
    cells.kill(0);
    let restored = |data: &str, flags: &str| {
        cells.done(0, &format!("backup restore backup --data {data} --close-for {flags}"));
        let node = restored_node(cells.directory.path(), data, &[]);
        (format!("cells join root {} --replace", node.http()), node)
    };
    let (join, node) = restored("first", "0s --token-floor 3000000000000000");
    let join = format!("{join} --access-token-file ops.token");
    cells.fails(1, &join, 1, "the cells require access");
    let joined = super::outdated::replace(&cells, 1, &format!("{join} --accept-outdated-backup"));
    assert!(joined.stderr.contains("kunci access mode required"), "{joined:?}");
    drop(node);

    let (join, _node) = restored("second", "0s");
    cells.fails(1, &join, 1, "again with --token-floor 3001");
}

#[test]
fn no_cell_has_the_change_of_a_restored_root_that_only_some_have_confirmed() {
    let cells = DevCells::start("3");
    cells.done(0, "backup save backup");
    cells.kill(0);
    cells.kill(2);
    cells.done(1, "backup restore backup --data new");
    let node = restored_node(cells.directory.path(), "new", &[]);
    let join = format!("cells join root {} --replace --accept-outdated-backup --within 3s", node.http());
    until("the root has joined, and waits for cell-2", || {
        run(&mut cells.at(1, &join)).stderr.contains("has joined, but doesn't serve").then_some(())
    });

    let change = format!("policy ttlMsMax=7200000 --json --endpoints {}", node.http());
    let changed = exits(3, &mut cells.at(1, &change)).json();

    assert_eq!(changed["unconfirmedCells"], serde_json::json!(["cell-1", "cell-2"]));
}

#[test]
fn a_cell_that_has_missed_the_replacement_of_all_nodes_of_the_root_finds_it_after_a_repeated_join() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign jobs cell-1");
    cells.done(1, "acquire jobs/1 --ttl 1h");
    let (peer, paused) = (format!("127.0.0.1:{}", free_port()), cells.dev.pid(1).unwrap());
    let flags = [&["--peer", &peer, "--wait-for-cluster"], &super::WITH_KEYS[..]].concat();
    let mut new = Node::spawn(&cells.directory.path().join("new"), free_port(), &flags);
    new.until("the node answers", |node| cluster(node.http()).is_some());
    let states = |cell| pairs(&run(&mut cells.at(cell, "cells --json")).json()["cells"], ["name", "state"]);
    signal(paused, "STOP");
    // Its last request for the root's addresses is over by then.
    until("the root misses it", || (states(0)[1] == "cell-1 unreachable").then_some(()));
    cells.done(0, &format!("cluster add {peer}"));
    cells.done(0, "cluster remove 1");
    cells.kill(0);
    signal(paused, "CONT");
    assert_eq!(states(1), ["root unreachable", "cell-1 serving"]);

    cells.done(1, &format!("cells join cell-1 {} --replace --endpoints {}", cells.dev.http(1), new.http()));

    assert_eq!(states(1), ["root serving", "cell-1 serving"]);
    cells.fails(1, "acquire jobs/1 --try", 1, "held");
}
