//! A cell that is restored from a backup which is older than a move, and a lease that moves to a young cell.

use super::{DevCells, WITH_KEYS, exits, lease, lone_node, pairs, restored_node, run};
use kunci_harness::cluster::until;
use kunci_harness::node::Node;
use kunci_harness::processes::{Ran, kunci};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

/// The first line of the answer to a Redis command.
pub(super) fn redis(address: SocketAddr, command: &str) -> String {
    let (mut stream, mut line) = (TcpStream::connect(address).unwrap(), String::new());
    stream.set_read_timeout(Some(kunci_harness::HANG)).unwrap();
    let words: Vec<_> = command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    stream.write_all(format!("*{}\r\n{}", words.len(), words.concat()).as_bytes()).unwrap();
    BufReader::new(stream).read_line(&mut line).unwrap();
    line.trim_end().to_owned()
}

/// Runs a `cells join --replace` until the lost cell has been silent for long enough.
pub(super) fn replace(cells: &DevCells, at: u16, words: &str) -> Ran {
    let ran = until("the lost cell is silent", || {
        Some(run(&mut cells.at(at, words))).filter(|ran| !ran.stderr.contains("within the last seconds"))
    });
    assert_eq!(ran.code, Some(0), "{ran:?}");
    ran
}

pub(super) fn findings(cells: &DevCells, at: u16) -> Vec<String> {
    pairs(&run(&mut cells.at(at, "doctor --json")).json()["findings"], ["kind", "cell"])
}

#[test]
fn a_cell_whose_backup_is_older_than_a_move_keeps_those_names_closed_until_they_are_opened() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign kept cell-1");
    assert_eq!(redis(cells.dev.http(0), "INCRBY jobs/number 1000"), ":1000");
    cells.done(0, "acquire jobs/long --ttl 1h");
    cells.done(1, "backup save backup");
    cells.done(0, "cells move jobs cell-1");
    cells.kill(1);
    cells.done(0, "backup restore backup --data new --close-for 0s");
    let node = restored_node(cells.directory.path(), "new", &WITH_KEYS);

    let joined = replace(&cells, 0, &format!("cells join cell-1 {} --replace", node.http()));

    let why = "backup is older than the move";
    assert!(joined.stdout.contains("jobs/") && joined.stdout.contains(why), "{joined:?}");
    for words in ["cells", "closures", "status jobs/long", "open --all"] {
        assert!(cells.done(0, words).stdout.contains(why), "{words}");
    }
    cells.done(0, &format!("open --all --endpoints {}", node.http()));
    assert!(findings(&cells, 0).contains(&"names_closed cell-1".to_owned()));
    cells.fails(0, "acquire jobs/long --try", 1, why);
    for command in ["INCR jobs/number", "GET jobs/number", "SET jobs/lock me NX PX 1000", "KEYS *"] {
        let answer = redis(node.http(), command);
        assert!(answer.starts_with("-ERR") && answer.contains(why), "{command}: {answer}");
    }
    cells.fails(0, "cells move jobs root", 1, "can't move before it is opened");
    cells.done(0, "acquire kept/1 --try");

    cells.done(0, "close jobs/ --prefix --reason deploy");
    assert!(cells.done(0, "open jobs/ --prefix").stdout.contains(why));
    cells.fails(0, "open jobs/ --prefix", 1, "only --cell ends that");
    cells.fails(0, "acquire jobs/long --try", 1, why);

    cells.done(0, "open jobs/ --prefix --cell cell-1");

    cells.done(0, "acquire jobs/long --try");
    assert_eq!(redis(node.http(), "INCRBY jobs/number 2000"), ":2000");
    assert!(!findings(&cells, 0).contains(&"names_closed cell-1".to_owned()));
}

#[test]
fn a_move_and_doctor_ask_for_a_new_backup_of_the_target_until_one_is_saved() {
    let cells = DevCells::start("3");
    let outdated = || {
        findings(&cells, 0).into_iter().filter(|one| one.starts_with("backup_outdated")).collect::<Vec<_>>()
    };
    let advice = |cell: u16| format!("kunci backup save FILE --endpoints {}", cells.dev.http(cell));
    (0..3).for_each(|cell| drop(cells.done(cell, &format!("backup save first-{cell}"))));

    assert!(!cells.done(0, "cells move jobs cell-1 --dry-run").stderr.contains("backup"));
    assert!(cells.done(0, "cells assign jobs cell-1").stderr.contains(&advice(1)));
    assert!(!cells.done(0, "cells move jobs cell-1").stderr.contains("backup"), "nothing has moved");
    assert_eq!(outdated(), ["backup_outdated cell-1"]);
    assert!(cells.done(0, "cells").stdout.contains(&advice(1)));
    cells.done(1, "backup save second");
    assert_eq!(outdated(), [""; 0]);

    let spread = cells.done(0, "cells spread orders root cell-2").stderr;
    assert!(spread.contains(&advice(2)) && !spread.contains(&advice(0)), "{spread}");
    assert!(cells.done(0, "cells remove cell-2").stdout.contains(&advice(0)));
    until("both know of the removal", || (outdated().len() == 2).then_some(()));
}

#[test]
fn a_lease_that_moves_to_a_younger_cell_keeps_its_age_and_its_closing_time() {
    let cells = DevCells::start("2");
    let grant = cells.json(0, "acquire jobs/1 --ttl 1h");
    let held_ms = || cells.json(0, "status jobs/1")["heldMs"].as_u64().unwrap();
    until("the lease is old", || (held_ms() > 4_000).then_some(()));
    let young = lone_node(cells.directory.path(), "young", &[]);
    exits(0, &mut cells.at(0, &format!("cluster init --open --endpoints {}", young.http())));
    cells.done(0, &format!("cells join young {}", young.http()));

    let before = held_ms();
    cells.done(0, "cells move jobs young");

    let after = held_ms();
    assert!(after >= before, "{after} ms after {before} ms");
    cells.done(0, &format!("release jobs/1 {} --at-least {before}ms", lease(&grant)));
    cells.done(0, "acquire jobs/1 --try");
}

#[test]
fn a_root_that_began_at_feature_level_7_closes_the_names_that_its_backup_lacks() {
    let directory = kunci_harness::tempdir();
    let at = |node: &Node, words: &str| {
        let mut command = kunci(Some(&node.http().to_string()), words);
        command.current_dir(&directory);
        command
    };
    let restored = |backup: &Path, name: &str| {
        exits(
            0,
            kunci(None, "backup restore --close-for 0s --data").arg(directory.path().join(name)).arg(backup),
        );
        restored_node(directory.path(), name, &[])
    };
    let root = restored(&kunci_harness::root().join("tests/upgrade/0.2.0/backup"), "root");
    let eu = lone_node(directory.path(), "eu", &[]);
    exits(0, &mut at(&eu, "cluster init --open"));
    let join = format!("cells join eu {}", eu.http());
    let raise = "cluster raise-level --yes";
    for words in [&join, "cells assign moved eu", "backup save backup", raise, "cells assign moved root"] {
        exits(0, &mut at(&root, words));
    }
    drop(root);
    let new = restored(&directory.path().join("backup"), "new");
    let replace = format!("cells join root {} --replace", new.http());

    let joined = until("the lost cell is silent", || {
        Some(run(&mut at(&eu, &replace))).filter(|ran| ran.code != Some(1))
    });
    assert!(joined.code == Some(0) && joined.stdout.contains("moved/ is closed"), "{joined:?}");
}
