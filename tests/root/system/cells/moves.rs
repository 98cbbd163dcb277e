//! `kunci cells assign`, `spread`, `move`, `abort` and `remove`.

use super::{Background, DevCells, exits, lease, pairs, token};

#[test]
fn a_spread_namespace_has_equal_ranges_and_each_grants_in_its_own_cell() {
    let cells = DevCells::start("3");
    cells.fails(0, "cells spread orders cell-1 mars", 2, "expected one of root, cell-1, cell-2");
    cells.fails(0, "cells spread orders root root", 2, "named twice");
    cells.fails(0, "cells spread orders/", 2, "here `orders`");
    cells.fails(0, "cells spread /service", 2, "expected only `/`");
    exits(2, cells.at(0, "cells spread").arg(""));
    cells.fails(0, "cells move orders root --slots 9-1024", 2, "within 0-1023");
    assert!(cells.done(0, "cells list").stdout.contains("all namespaces are in root"));

    let placed = |words| pairs(&cells.json(1, words)["placements"], ["slots", "cell"]);
    assert_eq!(placed("cells spread orders"), ["0-340 root", "341-681 cell-1", "682-1023 cell-2"]);
    assert_eq!(placed("cells spread jobs cell-2 cell-1"), ["0-511 cell-2", "512-1023 cell-1"]);
    assert!(placed("cells move orders cell-2 --slots 456").contains(&"456-456 cell-2".to_owned()));

    // Their slots are 350 and 456.
    let granted_by = |name| token(&cells.json(0, &format!("acquire {name}"))) % 64;
    assert_eq!(["orders/42", "orders/43"].map(granted_by), [1, 2]);

    assert!(cells.done(0, "cells assign / cell-2").stdout.contains("\n/ "));
    assert_eq!(granted_by("/service/leader"), 2);
}

#[test]
fn a_move_waits_only_for_what_cannot_follow_and_can_be_aborted() {
    let cells = DevCells::start("2");
    let held = cells.json(0, "acquire eu/1 --ttl 10m");
    let both = cells.json(0, "acquire eu/2 us/2 --owner slow --ttl 10m");
    cells.fails(0, "cells assign eu cell-1", 1, "which moves a namespace in use\n");
    let job = Background::start(cells.at(0, "exec eu/1 -- echo ran"));
    job.until_said("waiting for");
    let said = cells.done(0, "cells move eu cell-1 --dry-run").stderr;
    for part in
        ["locks 2, waiters 1", "waits for 1", "slow", &format!("must connect to {}", cells.dev.http(1))]
    {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert_eq!(cells.json(0, "cells")["moves"], serde_json::json!([]));

    let moving = Background::start(cells.at(1, "cells move eu cell-1"));
    moving.until_said("draining, 1 still held");
    cells.done(1, "exec eu/3 --try -- true");
    cells.fails(
        0,
        "exec eu/3 us/3 --try --skip-ok --retry-timeout 1s -- true",
        69,
        "shows the progress; the command was not started",
    );
    let findings = &exits(1, &mut cells.at(1, "doctor --json")).json()["findings"];
    assert!(pairs(findings, ["kind", "cell"]).contains(&"move root".to_owned()), "{findings}");
    cells.done(1, "cells abort eu");
    moving.exits(1, "the move was aborted");

    let moving = Background::start(cells.at(0, "cells move eu cell-1"));
    moving.until_said("still held");
    moving.signal("INT");
    moving.exits(130, "to abort: kunci cells abort");
    assert_eq!(pairs(&cells.json(0, "cells")["moves"], ["to", "phase"]), ["cell-1 draining"]);

    cells.done(1, &format!("release eu/2 {}", lease(&both)));
    assert!(cells.done(0, "cells move eu cell-1").stdout.contains("0-1023  cell-1"));
    assert_eq!(token(&cells.json(0, "status eu/1")), token(&held));
    cells.done(0, &format!("release eu/1 {}", lease(&held)));
    job.exits(0, "ran\n");
    let next = token(&cells.json(0, "acquire eu/1"));
    assert!(next % 64 == 1 && next > token(&held), "{next}");
}

#[test]
fn a_cell_is_emptied_and_removed_once_no_holder_depends_on_it() {
    let mut cells = DevCells::start("3");
    let of_root = cells.json(0, "acquire eu/old --ttl 10m");
    cells.done(0, "cells move eu cell-1");
    cells.done(0, "cells spread orders");
    let own = cells.json(0, "acquire eu/new --ttl 10m");
    cells.fails(0, "cells remove root", 1, "the root can't be removed");
    cells.fails(0, "cells remove mars", 1, "no cell has this name");
    cells.fails(0, "cells remove cell-1 --to cell-1", 2, "expected another");

    let removing = Background::start(cells.at(0, "cells remove cell-1 --to cell-2"));
    let said = removing.until_said("eu/new");
    assert!(said.contains("moved 2 of 2") && said.contains("1 left"), "{said}");
    cells.done(1, &format!("release eu/new {}", lease(&own)));
    removing.exits(0, "cell-1 is removed");
    cells.kill(1);

    cells.done(0, "cells remove cell-1");
    cells.fails(0, "cells move eu cell-1", 2, "expected one of root, cell-2");
    let last = cells.json(0, "acquire eu/new --ttl 10m");
    assert_eq!(
        pairs(&cells.json(2, "cells remove cell-2 --ignore-holders")["cells"], ["name", "state"]),
        ["root serving"]
    );
    cells.kill(2);

    let locks = cells.json(0, "ls");
    assert_eq!([&locks["locks"][0], &locks["locks"][1]].map(token), [&last, &of_root].map(token));
    assert_eq!(cells.done(0, "policy retryWindowMs=10s").stderr, "");

    cells.dev.signal("TERM");
    cells.dev.wait();
    cells.dev =
        super::Dev::start_with(cells.directory.path(), cells.dev.http(0).port(), 1, &["--cells", "3"]);
    assert_eq!(token(&cells.json(0, "status eu/old")), token(&of_root));
}

#[test]
fn a_guardian_frees_a_lock_in_another_cell_while_its_own_is_down() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign eu cell-1");
    let mut guard = cells.at(0, "guard -- sh -c");
    guard.args([
        r#""$0" acquire eu/1 --ttl 10m; sleep 1; echo working; exec sleep 600"#,
        kunci_harness::program(),
    ]);
    let guard = Background::start(guard);
    guard.until_said("working");

    cells.kill(0);
    guard.signal("TERM");

    cells.done(1, "acquire eu/1 --wait 1m");
}
