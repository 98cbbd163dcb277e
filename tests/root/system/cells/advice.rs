//! The advice about a lost root, which can't be given up as another cell can.

use super::outdated::replace;
use super::{DevCells, exits, lone_node, run};
use crate::helpers::{has, until_seen};
use kunci_harness::cluster::signal;

#[test]
fn a_lost_root_is_replaced_as_advised_although_its_first_replacement_is_lost_too() {
    let cells = DevCells::start("3");
    let [first, second] = ["first", "second"].map(|name| {
        let node = lone_node(cells.directory.path(), name, &[]);
        exits(0, &mut cells.at(0, &format!("cluster init --open --endpoints {}", node.http())));
        node
    });
    let join = |at| format!("cells join root {at} --replace --without-backup");
    let doctor = || run(&mut cells.at(1, "doctor")).stdout;
    cells.kill(0);
    let found = until_seen("it is found", doctor, |said| said.contains("cell_unreachable, cell root"));
    assert!(found.contains("--replace --without-backup`") && !found.contains("--lost"), "{found}");

    // The replacement can't serve while another cell is silent.
    let silent = cells.dev.pid(2).unwrap();
    signal(silent, "STOP");
    let interrupted = until_seen(
        "the lost root has been silent for long enough",
        || run(&mut cells.at(1, &format!("{} --within 1s", join(first.http())))).stderr,
        |said| said.contains("doesn't serve after"),
    );
    drop(first);
    signal(silent, "CONT");
    has(&interrupted, "make another in the same way, and repeat the command");
    assert!(!interrupted.contains("--lost"), "{interrupted}");

    replace(&cells, 1, &join(second.http()));

    cells.done(1, "open --all --cell root");
    cells.done(2, "exec jobs/1 --try -- true");
    until_seen("it is cured", doctor, |said| said.contains("looked at 3") && !said.contains("cell_"));
}
