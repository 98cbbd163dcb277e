//! A command that acts in several cells or nodes fails if one of them is left, and names it.

use super::{DevCells, exits, lone_node, run, token};
use kunci_harness::Cluster;
use kunci_harness::cluster::until;

#[test]
fn with_a_cell_down_each_command_does_its_part_in_the_others_and_fails() {
    let cells = DevCells::start("3");
    cells.done(0, "cells assign eu cell-1");
    cells.done(0, "cells assign asia cell-2");
    cells.done(0, "acquire us/1 --owner here --ttl 10m");
    until("it is recorded", || cells.done(0, "audit us/1").stdout.find("granted"));
    cells.done(0, "close eu/1 --reason repair");
    cells.kill(1);

    cells.fails(0, "open eu/1 --retry-timeout 200ms", 3, "not confirmed by cell-1");
    cells.fails(0, "token-floor 5000000 --retry-timeout 200ms", 3, "cell cell-1 has failed");
    assert!(token(&cells.json(0, "acquire asia/1")) > 5_000_000);
    std::fs::write(cells.directory.path().join("file.toml"), "policy.waitersMax = 77").unwrap();
    for words in [
        "apply file.toml",
        "apply file.toml",
        "apply file.toml --dry-run",
        "open --all --retry-timeout 200ms",
    ] {
        cells.fails(2, words, 3, "not confirmed by cell-1");
    }
    cells.fails(0, "closures", 69, "cell cell-1 has failed");
    cells.fails(0, "top --once", 69, "not all lists of locks could be read");
    let held = exits(69, &mut cells.at(0, "audit --held us/1"));
    assert!(held.stdout.contains("here") && held.stderr.contains("no node of cell-1"), "{held:?}");
}

#[test]
fn a_cell_is_restored_from_its_directory_and_opened_from_another_cell() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign eu cell-1");
    let last = token(&cells.json(0, "acquire eu/1 --ttl 10m"));
    let saved = cells.done(0, "backup save root.backup").stdout;
    assert!(saved.contains("root only; each other cell needs a backup of its own: cell-1"), "{saved}");
    cells.kill(1);
    let saved =
        cells.json(0, &format!("backup save backup --data {}", cells.dev.of_node(1, "data").display()));
    assert_eq!(saved["cell"], "cell-1");
    cells.done(0, "backup restore backup --data new --close-for 1h");
    let node = lone_node(cells.directory.path(), "new", &[]);
    until("the lost cell has been silent for long enough", || {
        (run(&mut cells.at(0, &format!("cells join cell-1 {} --replace", node.http()))).code == Some(0))
            .then_some(())
    });

    let listed = cells.json(0, "closures");
    assert_eq!(
        (&listed["closures"][0]["id"], &listed["closures"][0]["cell"]),
        (&"restored".into(), &"cell-1".into())
    );
    cells.done(0, "close --all --reason upgrade");
    let opened = cells.done(0, "open --all").stdout;
    assert!(
        opened.contains("(upgrade)") && opened.contains("but in cell cell-1, every resource"),
        "{opened}"
    );
    for words in ["open --all", "open --all --id restored", "open eu/1"] {
        cells.fails(0, words, 1, "only --cell ends that");
    }
    cells.fails(0, "acquire eu/2 --try", 1, "restored from a backup");
    let opened = cells.done(0, "open --all --cell cell-1").stdout;
    assert!(
        opened.contains("ended the closure of every resource in cell cell-1")
            && opened.contains("backup: eu/1"),
        "{opened}"
    );

    assert!(token(&cells.json(0, "acquire eu/1 --try")) > last);
}

#[test]
fn cluster_repair_names_the_member_that_it_could_not_ask() {
    let mut cluster = Cluster::of(3).start();
    cluster.kill(2);

    assert_eq!(
        cluster.done(&format!("cluster repair --after 0s --json --endpoints {}", cluster.address(0))).json()
            ["unreached"],
        serde_json::json!([3])
    );
}
