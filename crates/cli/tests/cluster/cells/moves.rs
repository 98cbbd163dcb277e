//! `kunci cells assign`, `spread`, `move` and `abort`.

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
fn a_move_waits_for_its_holder_and_can_be_aborted_and_waiters_live_through_it() {
    let cells = DevCells::start("2");
    cells.done(1, "policy retryWindowMs=10s");
    let held = cells.json(0, "acquire eu/1 --owner slow --ttl 10m");
    cells.fails(0, "cells assign eu cell-1", 1, "which waits for the holders\n");
    let job = Background::start(cells.at(0, "exec eu/1 -- echo ran"));
    job.until_said("waiting for");

    let moving = Background::start(cells.at(1, "cells move eu cell-1"));
    let said = moving.until_said("slow");
    assert!(said.contains("retry window of 10") && said.contains("draining, 1 still held"), "{said}");
    cells.fails(
        0,
        "exec eu/2 --try --skip-ok --retry-timeout 1s -- true",
        69,
        "shows the progress; the command was not started",
    );
    let findings = &exits(1, &mut cells.at(1, "doctor --json")).json()["findings"];
    assert!(pairs(findings, ["kind", "cell"]).contains(&"move root".to_owned()), "{findings}");
    cells.done(1, "cells abort eu");
    moving.exits(1, "the move was aborted");
    cells.done(1, "exec eu/2 --try -- true");

    let moving = Background::start(cells.at(0, "cells move eu cell-1"));
    moving.until_said("slow");
    moving.signal("INT");
    moving.exits(130, "to abort: kunci cells abort");
    assert_eq!(pairs(&cells.json(0, "cells")["moves"], ["to", "phase"]), ["cell-1 draining"]);
    cells.done(1, &format!("release eu/1 {}", lease(&held)));
    let waiter = Background::start(cells.at(0, "acquire eu/3 --ttl 10m"));

    let moving = Background::start(cells.at(0, "cells move eu cell-1"));
    moving.until_said("NAMESPACE");
    moving.exits(0, "0-1023  cell-1");
    job.exits(0, "ran\n");
    waiter.exits(0, "is yours");
    let next = token(&cells.json(0, "acquire eu/1"));
    assert!(next % 64 == 1 && next > token(&held), "{next}");
}
