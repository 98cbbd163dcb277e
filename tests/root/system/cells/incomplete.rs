//! Commands that reach only a part of a federation fail, and so do reads of records that are hidden.

use super::outdated::redis;
use super::{DevCells, WITH_KEYS, exits, restored_node, token};
use kunci_harness::cluster::{signal, until};
use kunci_harness::processes::run;
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

/// The exit code of a command that may have taken effect in part.
const UNKNOWN: i32 = 3;

/// Two cells that serve Redis and etcd clients, with a caller whose access token is in the file `app`.
fn with_caller() -> DevCells {
    let cells = DevCells::start("2");
    cells.done(0, "access caller put app --role admin");
    cells.done(0, "access token new app --file app");
    cells
}

fn hold(cells: &DevCells, name: &str) -> Value {
    cells.json(0, &format!("acquire {name} --ttl 10m --access-token-file app"))
}

/// The whole HTTP response of etcd's JSON gateway.
fn etcd(address: SocketAddr, path: &str, body: &Value) -> String {
    let (mut stream, body, mut response) =
        (TcpStream::connect(address).unwrap(), body.to_string(), String::new());
    let head = format!("host: {address}\r\nconnection: close\r\ncontent-type: application/json");
    write!(stream, "POST /v3/{path} HTTP/1.1\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// The keys from `jobs` up to `jobt`.
fn jobs() -> Value {
    json!({"key": "am9icw==", "range_end": "am9idA=="})
}

/// Holds a move of `jobs` after its seal. The move waits for the key of a lease, and is sealed once that has ended, because its
/// target has answered a moment before.
fn seal_jobs(source: SocketAddr, begin_move: impl FnOnce(), silence_target: impl FnOnce()) {
    assert!(etcd(source, "lease/grant", &json!({"ID": 7, "TTL": 600})).contains(" 200 "));
    assert!(etcd(source, "kv/put", &json!({"key": "am9icy9i", "lease": 7})).contains(" 200 "));
    begin_move();
    silence_target();
    assert!(etcd(source, "lease/revoke", &json!({"ID": 7})).contains(" 200 "));
    until("the seal", || redis(source, "GET jobs/a").contains("is moving").then_some(()));
}

/// Each request waits a second for the move, so they are sent together.
fn assert_ranges_fail(source: SocketAddr) {
    std::thread::scope(|scope| {
        for command in ["KEYS *", "SCAN 0", "DBSIZE"] {
            scope.spawn(move || {
                let answer = redis(source, command);
                assert!(answer.starts_with("-TRYAGAIN"), "{command}: {answer}");
            });
        }
        for path in ["kv/range", "kv/deleterange"] {
            scope.spawn(move || {
                let answer = etcd(source, path, &jobs());
                assert!(answer.contains(" 503 ") && answer.contains("is moving"), "{path}: {answer}");
            });
        }
    });
}

#[test]
fn the_leases_of_a_removed_caller_end_right_after_a_move_or_the_command_names_their_cell() {
    let cells = with_caller();
    cells.done(0, "cells assign a cell-1");
    cells.done(0, "cells assign z cell-1");
    for name in ["a/1", "z/1"] {
        hold(&cells, name);
    }
    cells.done(0, "cells move a root");

    cells.done(0, "access caller remove app --end-leases --now");

    assert_eq!(cells.json(0, "ls")["locks"], json!([]));
    cells.kill(1);
    cells.fails(0, "access caller remove app --end-leases --now", UNKNOWN, "may remain in cell cell-1");
}

#[test]
fn a_change_of_access_fails_if_a_cell_has_not_confirmed_it() {
    let cells = with_caller();
    cells.kill(1);

    cells.fails(0, "access token new app --file second", UNKNOWN, "not confirmed by cell-1: keep this token");
    cells.done(0, "whoami --access-token-file second");
    cells.fails(0, "access caller remove app", UNKNOWN, "not confirmed by cell-1");
}

#[test]
fn a_forced_end_names_the_lease_in_a_stopped_cell_and_its_advice_frees_it() {
    let cells = with_caller();
    let mut native = TcpStream::connect(cells.dev.http(0)).unwrap();
    let mut ask = |line: String| {
        writeln!(native, "{line}").unwrap();
        std::io::BufRead::lines(std::io::BufReader::new(&native)).next().unwrap().unwrap()
    };
    let secret = "mC1uJ0x9Rk2fVq7sYp3LeA";
    let begun = ask(format!("B {secret} 600"));
    let id = begun.split(' ').find_map(|word| word.strip_prefix("session=")).unwrap();
    ask(format!("A a/1 - try session={id} secret={secret}"));
    cells.done(0, "cells move a cell-1");
    let held = token(&cells.json(0, "status a/1"));
    signal(cells.dev.pid(1).unwrap(), "STOP");

    let ended = run(&mut cells.at(0, &format!("sessions end {id} --now --reason stuck")));

    signal(cells.dev.pid(1).unwrap(), "CONT");
    assert!(
        ended.code == Some(UNKNOWN) && ended.stderr.contains(&format!("a/1 with token {held}")),
        "{ended:?}"
    );
    // The request that has waited in the stopped cell may come first.
    run(&mut cells.at(1, &format!("force-release a/1 --now --token {held} --reason stuck")));
    assert_eq!(cells.json(1, "status a/1")["held"], false);
}

#[test]
fn a_sealed_move_fails_ranges_and_the_removal_of_a_holder_until_it_has_ended() {
    let cells = with_caller();
    let (root, target) = (cells.dev.http(0), cells.dev.http(1));
    assert!(etcd(root, "kv/put", &json!({"key": "am9icy9h", "value": "dg=="})).contains(" 200 "));
    let held = hold(&cells, "jobs/held");
    hold(&cells, "z/1");
    let stop = || signal(cells.dev.pid(1).unwrap(), "STOP");
    seal_jobs(root, || drop(cells.done(0, "cells move jobs cell-1 --no-wait")), stop);

    assert_ranges_fail(root);
    let removed = run(&mut cells.at(0, "access caller remove app --end-leases --now"));
    signal(cells.dev.pid(1).unwrap(), "CONT");

    let named = format!("jobs/held with token {}", token(&held));
    assert!(removed.code == Some(UNKNOWN) && removed.stderr.contains(&named), "{removed:?}");
    assert_eq!(cells.json(0, "status z/1")["held"], false);

    cells.done(0, "cells move jobs cell-1");
    cells.done(0, "access caller remove app --end-leases --now");
    assert_eq!(cells.json(0, "status jobs/held")["held"], false);
    assert!(etcd(root, "kv/deleterange", &jobs()).contains("is in cell cell-1"));
    assert!(etcd(target, "kv/range", &jobs()).contains("am9icy9h"));
    assert_eq!([redis(root, "DBSIZE"), redis(target, "DBSIZE")], [":0", ":1"]);
}

#[test]
fn a_restored_cell_lists_nothing_until_it_is_confirmed() {
    let cells = with_caller();
    cells.done(0, "cells assign jobs cell-1");
    assert_eq!(redis(cells.dev.http(1), "INCR jobs/count"), ":1");
    cells.done(1, "backup save backup");
    cells.kill(1);
    cells.done(0, "backup restore backup --data new");
    let node = restored_node(cells.directory.path(), "new", &WITH_KEYS);

    assert!(redis(node.http(), "KEYS *").starts_with("-LOADING"));
    for (path, body) in
        [("kv/range", jobs()), ("lease/timetolive", json!({"ID": 7})), ("lease/leases", json!({}))]
    {
        assert!(etcd(node.http(), path, &body).contains(" 503 "), "{path}");
    }
    for list in ["ls jobs/", "sessions --cell cell-1"] {
        let said = exits(69, &mut cells.at(0, &format!("{list} --endpoints {}", node.http()))).stderr;
        assert!(said.contains("restored from a backup"), "{list}: {said}");
    }
}
