//! The commands for locks and for inspection, at the address of a cell that doesn't own the names.

use super::{Background, DevCells, exits, lease, pairs, token};
use kunci_harness::cluster::until;
use serde_json::{Value, json};

/// Three cells, of which cell-1 owns `eu`.
fn with_home() -> DevCells {
    let cells = DevCells::start("3");
    cells.done(2, "cells assign eu cell-1");
    cells
}

#[test]
fn every_verb_works_at_another_cells_address_by_both_protocols() {
    let cells = with_home();
    for scheme in ["", "http://"] {
        let at = format!("--endpoints {scheme}{}", cells.dev.http(2));
        let ask = |words: &str| cells.json(2, &format!("{words} {at}"));
        let grant = ask("acquire eu/1 --owner a --ttl 10m");
        assert_eq!(token(&grant) % 64, 1);
        ask(&format!("renew eu/1 {}", lease(&grant)));

        let waiter = Background::start(
            cells.at(2, &format!("acquire eu/1 --owner w --request-id r{} {at}", scheme.len())),
        );
        until("it waits", || (ask("queue eu/1")["waiters"].as_array()?.len() == 1).then_some(()));
        ask(&format!("cancel eu/1 --request-id r{} --owner w", scheme.len()));
        waiter.exits(1, "cancel");

        let next = ask(&format!("transfer eu/1 --to b {}", lease(&grant)));
        assert_eq!(ask("status eu/1")["holder"], "b");
        ask(&format!("release eu/1 {}", lease(&next)));
        ask(&format!("force-release eu/1 --now --reason test --token {}", token(&ask("acquire eu/1 --try"))));
        assert!(ask("history eu/1")["events"].as_array().unwrap().len() >= 6);
        cells.done(2, &format!("exec eu/1 eu/2 --try {at} -- true"));
        cells.fails(2, &format!("acquire eu/1 us/1 {at}"), 1, "which cell owns what");
        cells.fails(2, &format!("exec eu/1 us/1 --try --skip-ok {at} -- true"), 77, "us/1");
    }
    let candidate = Background::start(cells.at(2, "elect eu/leader --owner c"));
    until("it leads", || (cells.json(0, "status eu/leader")["holder"] == "c").then_some(()));
    candidate.signal("TERM");
    candidate.exits(0, "");
    assert_eq!(cells.json(0, "status eu/leader")["held"], false);
}

#[test]
fn lists_name_each_cell_and_a_watch_goes_on_from_their_cursor() {
    let cells = with_home();
    let [eu, us] = ["eu/1", "us/1"].map(|name| cells.json(2, &format!("acquire {name} --ttl 10m")));
    let list = cells.json(2, "ls");
    assert_eq!(pairs(&list["locks"], ["resource", "cell"]), ["eu/1 cell-1", "us/1 root"]);
    assert!(cells.done(2, "ls").stdout.contains("CELL"));
    assert_eq!(pairs(&cells.json(2, "ls --cell root")["locks"], ["resource", "holder"]).len(), 1);
    assert!(cells.done(2, "top --once").stdout.contains("eu/1"));

    let watch = |from: &Value| {
        Background::start(cells.at(2, &format!("watch --json --after {}", from["cursor"].as_str().unwrap())))
    };
    cells.done(2, &format!("release eu/1 {}", lease(&eu)));
    let events = watch(&list).until_said("eu/1");
    cells.done(2, &format!("release us/1 {}", lease(&us)));
    let later = watch(&serde_json::from_str(events.lines().last().unwrap()).unwrap()).until_said("us/1");
    assert!(!events.contains("us/1") && !later.contains("eu/1"), "{events}{later}");
    cells.fails(2, "watch --after 1", 1, "cursor");

    let ended = watch(&list);
    ended.until_said("us/1");
    cells.done(2, "cells assign asia cell-2");
    ended.exits(1, "moved to another cell");
}

#[test]
fn sessions_of_other_cells_are_listed_shown_and_ended_by_an_operator_or_their_guardian() {
    let cells = with_home();
    let script =
        r#"for name in eu/1 us/1; do "$0" acquire $name --ttl 5m; done; echo holding; exec sleep 300"#;
    let mut guard = cells.at(2, "guard -- sh -c");
    guard.args([script, kunci_harness::program()]);
    let guard = Background::start(guard);
    guard.until_said("holding");

    let listed = |words| cells.done(2, words).stdout;
    assert!(listed("sessions").contains(" cell-1") && !listed("sessions --cell root").contains(" cell-1"));
    let session = &cells.json(2, "sessions --resource eu/1")["sessions"][0];
    assert_eq!(session["cell"], "cell-1");
    let id = session["sessionId"].as_str().unwrap();
    assert!(cells.done(2, &format!("sessions show {id}")).stdout.contains("eu/1"));
    cells.done(2, &format!("sessions end {id} --now --reason test"));
    assert_eq!(pairs(&cells.json(2, "ls")["locks"], ["resource", "cell"]), ["us/1 root"]);

    guard.signal("TERM");
    guard.exits(143, "");
    assert_eq!(cells.json(2, "ls")["locks"], json!([]));
}

#[test]
fn without_the_root_other_cells_grant_and_move_and_doctor_names_it() {
    let cells = with_home();
    cells.done(2, "cells assign asia cell-1");
    cells.kill(0);

    assert_eq!(token(&cells.json(2, "acquire eu/1 --ttl 10m")) % 64, 1);
    cells.done(2, "cells move asia cell-2");
    assert_eq!(token(&cells.json(1, "acquire asia/1")) % 64, 2);
    cells.fails(2, "acquire us/1 --try --retry-timeout 200ms", 69, "in cell root; `kunci cells` shows");
    cells.fails(2, "cells move eu root", 69, "cell root is unreachable");
    for list in ["ls", "sessions"] {
        cells.fails(2, list, 69, "cell root can't be reached from cell cell-2; --cell NAME");
    }
    assert!(cells.done(2, "ls --cell cell-1").stdout.contains("eu/1"));
    let report = exits(1, &mut cells.at(2, "doctor")).stdout;
    assert!(
        report.contains("cell_unreachable, cell root") && report.contains("looked at 2 nodes"),
        "{report}"
    );
}

#[test]
fn a_change_of_settings_reaches_the_other_cells_and_names_those_that_are_down() {
    let cells = with_home();
    cells.done(2, "close eu/ --prefix --reason repairs");
    until("cell-1 is closed", || cells.done(1, "closures").stdout.contains("repairs").then_some(()));
    cells.fails(0, "acquire eu/1 --try", 1, "repairs");
    cells.kill(2);

    let changes = ["policy waitersMax=77", "close us/ --prefix --reason x", "open eu/ --prefix"];
    for change in changes.map(|words| Background::start(cells.at(1, &format!("{words} --json")))) {
        change.until_said("unconfirmedCells");
        change.exits(3, "cell-2: a cell keeps its old settings");
    }
    cells.done(0, "acquire eu/1");
}
