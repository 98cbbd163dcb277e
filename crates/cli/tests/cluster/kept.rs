//! The data directories and backups that earlier releases wrote: see tests/upgrade/README.md.

use kunci_harness::cluster::{acquire, done, holder, refused, until};
use kunci_harness::node::{Node, free_port};
use kunci_harness::releases;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

const REPLICATION_MODES: [&str; 2] = ["quorum", "priority"];
/// As an expression of Lua.
const LONGEST_KEY: &str = r"string.rep('\255', 1024)";
const SECRET: &str = "mC1uJ0x9Rk2fVq7sYp3LeA";

/// Starts a node that is the only running one of its cluster.
pub(super) fn start(data: &Path, replication: &str) -> Node {
    let peer = format!("127.0.0.1:{}", free_port());
    let peers = format!("{peer},127.0.0.1:1");
    let flags =
        ["--protocols=http,native,redis", "--peer", &peer, "--replication", replication, "--peers", &peers];
    let mut node = Node::spawn(data, free_port(), &flags[..if replication == "priority" { 7 } else { 5 }]);
    node.until_ready();
    node
}

/// Runs a check for the directory of each release, all at once.
pub(super) fn for_each_release(check: impl Fn(&Path) + Sync) {
    let (all, check) = (releases::all(), &check);
    std::thread::scope(|scope| all.iter().for_each(|release| _ = scope.spawn(move || check(release))));
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-rT").args([from, to]).status().unwrap().success());
    // Git doesn't keep who may read a file.
    assert!(Command::new("chmod").args(["-R", "go="]).arg(to).status().unwrap().success());
}

fn post(node: &Node, path: &str, body: &Value) -> Value {
    let (status, answer) = node.call("POST", path, Some(body)).unwrap();
    assert_eq!(status, 200, "{path}: {answer}");
    answer
}

/// Takes the lock `in-session` in a new session, and returns the session's id.
fn hold_in_session(node: &Node) -> Value {
    let begun = post(node, "/sessions", &json!({"secret": SECRET, "clientId": "s", "ttlMs": 600_000}));
    let id = begun["sessionId"].clone();
    let asked = json!({"clientId": "s", "sessionId": id, "sessionSecret": SECRET});
    post(node, "/locks/in-session/acquire", &asked);
    id
}

/// Runs a script through the Redis protocol, and returns the first line of its reply.
fn eval(node: &Node, script: &str) -> String {
    let (mut stream, mut reply) = (TcpStream::connect(node.http()).unwrap(), String::new());
    write!(stream, "*3\r\n$4\r\nEVAL\r\n${}\r\n{script}\r\n$1\r\n0\r\n", script.len()).unwrap();
    BufReader::new(stream).read_line(&mut reply).unwrap();
    reply.trim_end().to_owned()
}

/// Leaves the longest binary key without a TTL, and a log with tickets and with a transaction that only level 9 takes.
fn write_keys(node: &Node) {
    for script in [
        format!("return redis.call('setnx', {LONGEST_KEY}, 'r')"),
        "for n = 1, 550 do redis.call('psetex', 'k' .. n, 600000, '') end return 1".to_owned(),
        "for n = 1, 1600 do redis.call('del', 'k' .. n) end return 1".to_owned(),
    ] {
        assert_eq!(eval(node, &script), ":1");
    }
}

/// Writes a backup, and for each replication mode the directory of a killed node: a snapshot from that backup, and a log after
/// it.
fn keep(release: &Path) {
    let (directory, backup) = (kunci_harness::tempdir(), release.join("backup"));
    let first = start(&directory.path().join("first"), "quorum");
    let at = first.http();
    done(&format!("close db/ --prefix --reason migration --endpoints {at}"));
    let role = first.call(
        "PUT",
        "/access/callers/ops",
        Some(&json!({ "roles": ["admin"], "identities": ["dns:ops"] })),
    );
    assert_eq!(role.unwrap().0, 200);
    acquire(at, "in-backup", "a");
    post(&first, "/sessions", &json!({"secret": "AAAAAAAAAAAAAAAAAAAAAQ", "clientId": "a"}));
    done(&format!("backup save {} --endpoints {at}", backup.display()));
    for replication in REPLICATION_MODES {
        let (data, kept) = (directory.path().join(replication), release.join(replication));
        done(&format!(
            "backup restore {} --data {} --close-for 0s --replication {replication}",
            backup.display(),
            data.display()
        ));
        let node = start(&data, replication);
        let mut grant = acquire(node.http(), "in-log", "b");
        grant["otherSession"] = hold_in_session(&node);
        write_keys(&node);
        grant["hasKeys"] = true.into();
        // A node of a priority cluster writes to disk after it has answered, so it needs a moment before it is killed.
        std::thread::sleep(std::time::Duration::from_secs(1));
        node.kill();
        drop(std::fs::remove_dir_all(&kept));
        copy(&data, &kept);
        std::fs::write(kept.with_extension("json"), format!("{grant}\n")).unwrap();
    }
}

/// Release 0.2.0 wrote this directory, and panics at each start with it. It has restored a backup with two imported etcd keys of
/// one revision, `q/a` and `q/b`. Its log ends with an acquire of `q/a` that waits.
#[test]
fn a_directory_that_two_keys_with_one_token_have_stopped_starts() {
    let directory = kunci_harness::tempdir();
    let data = directory.path().join("data");
    copy(&releases::stopped("shared-token"), &data);

    let node = start(&data, "quorum");

    assert_eq!(until("the last acquire is granted", || holder(node.http(), "q%2Fa")).0, "w");
    acquire(node.http(), "q%2Fb", "b");
}

fn expect_state_of_backup(node: &Node) {
    let tried = |resource: &str| {
        refused(1, &format!("acquire {resource} --try --best-effort --endpoints {}", node.http()))
    };
    assert!(tried("db/1").contains("migration"));
    assert!(tried("in-backup").contains("closed for another"));
    assert!(node.call("GET", "/access", None).unwrap().1.to_string().contains("dns:ops"));
}

fn expect_goes_on(kept: &Path, replication: &str) {
    let directory = kunci_harness::tempdir();
    let data = directory.path().join("data");
    copy(kept, &data);
    let grant: Value = serde_json::from_slice(&std::fs::read(kept.with_extension("json")).unwrap()).unwrap();
    let token = grant["fencingToken"].as_u64().unwrap();

    let node = start(&data, replication);

    expect_state_of_backup(&node);
    assert_eq!(until("the lock is shown", || holder(node.http(), "in-log")), ("b".to_owned(), token));
    assert_eq!(
        acquire(node.http(), "in-log", "b")["leaseId"],
        grant["leaseId"],
        "a retry gets the same grant"
    );
    assert!(acquire(node.http(), "later", "c")["fencingToken"].as_u64().unwrap() > token);
    if let Some(id) = grant["otherSession"].as_str() {
        assert_eq!(holder(node.http(), "in-session").unwrap().0, "s");
        post(&node, &format!("/sessions/{id}/keep"), &json!({"secret": SECRET}));
        post(&node, &format!("/sessions/{id}/end"), &json!({"secret": SECRET}));
        assert_eq!(holder(node.http(), "in-session"), None);
    }
    if grant["hasKeys"] == true {
        assert_eq!(eval(&node, &format!("return redis.call('ttl', {LONGEST_KEY})")), ":-1");
        assert_eq!(eval(&node, "return redis.call('exists', 'k1')"), ":0");
    }
    // The oldest directories have feature level 1, which has no sessions.
    assert!(node.call("GET", "/cluster", None).unwrap().1["featureLevel"].as_u64() >= Some(8));
    post(&node, "/sessions", &json!({"secret": "AAAAAAAAAAAAAAAAAAAAAg", "clientId": "new"}));
    assert!(done(&format!("audit --data {} in-log", data.display())).contains("granted"));
}

#[test]
fn this_release_goes_on_with_the_data_directories_and_backups_of_every_release() {
    if let Some(release) = releases::to_write() {
        keep(&release);
    }
    for_each_release(|release| {
        for replication in REPLICATION_MODES {
            expect_goes_on(&release.join(replication), replication);
        }
        let directory = kunci_harness::tempdir();
        let (backup, data) = (release.join("backup"), directory.path().join("data"));
        done(&format!("backup restore {} --data {} --close-for 0s", backup.display(), data.display()));
        expect_state_of_backup(&start(&data, "quorum"));
    });
}
