//! `kunci backup save --data` and `kunci repair` on the directories of real nodes.

use kunci_harness::Cluster;
use kunci_harness::cluster::{acquire, done, refused, until};
use kunci_harness::log_store::log_files;
use kunci_harness::node::{Node, free_port};
use kunci_harness::releases;
use kunci_harness::stopped_node::{append_commands, contents, counter, false_znode, floor, lease, write};
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

const FLOOR: u64 = 1 << 51;

fn save(data: &Path, file: &Path) -> String {
    format!("backup save {} --data {}", file.display(), data.display())
}

/// Restores a backup beside its file, and starts the node.
fn restored(file: &Path, flags: &str) -> Node {
    let data = file.with_extension("data");
    done(&format!("backup restore {} --data {} {flags}", file.display(), data.display()));
    Node::serving(&data, free_port(), &[])
}

fn token(node: &Node, resource: &str) -> u64 {
    acquire(node.http(), resource, "w")["fencingToken"].as_u64().unwrap()
}

#[tokio::test]
async fn a_node_that_an_entry_stops_at_each_start_names_the_way_to_a_new_cluster() {
    let directory = kunci_harness::tempdir();
    let [data, file] = ["data", "saved"].map(|name| directory.path().join(name));
    let node = Node::serving(&data, free_port(), &[]);
    for words in ["policy waitersMax=77", "access caller put ops --role admin", "acquire held --ttl 10m"] {
        done(&format!("{words} --endpoints {}", node.http()));
    }
    assert!(refused(1, &save(&data, &file)).contains("in use by a running node"));
    node.kill();
    append_commands(&data, vec![write(false_znode()), floor(FLOOR), lease(1, 3_000_000)]).await;

    let mut node = Node::spawn(&data, free_port(), &["--peer", "127.0.0.1:0"]);
    assert_eq!(node.wait().code(), Some(70), "{}", node.words());
    assert!(node.words().contains("`kunci backup save FILE --data DIR`"), "{}", node.words());
    assert!(refused(1, &format!("repair --data {}", data.display())).contains("can't be applied"));
    let before = contents(&data);
    refused(2, &save(&data, &data.join("saved")));
    let said = refused(0, &save(&data, &file));
    assert!(said.contains("can't be applied: I11") && !said.contains("panicked"), "{said}");
    assert!(contents(&data) == before, "the directory has changed");

    let node = restored(&file, "--close-for 0s --token-floor 1");
    let at = |words: &str| format!("{words} --endpoints {}", node.http());
    assert!(done(&at("policy --json")).contains("\"waitersMax\":77") && done(&at("export")).contains("ops"));
    assert!(refused(1, &at("acquire r/1 --try")).contains("restored from a backup"));
    done(&at("open --all"));
    assert!(token(&node, "r%2F1") > FLOOR);
}

#[test]
fn after_zeroed_writes_repair_fails_and_a_backup_still_goes_on_above_a_lost_token_floor() {
    let directory = kunci_harness::tempdir();
    let [data, file] = ["data", "saved"].map(|name| directory.path().join(name));
    let node = Node::serving(&data, free_port(), &[]);
    token(&node, "first");
    let log = log_files(&data.join("log")).remove(0);
    let kept = std::fs::read(&log).unwrap().iter().rposition(|byte| *byte != 0).unwrap() + 1;
    done(&format!("token-floor {FLOOR} --endpoints {}", node.http()));
    let last = (0..5).map(|number| token(&node, &format!("later-{number}"))).max().unwrap();
    until("the audit log has it", || done(&format!("audit --data {}", data.display())).find("later-4"));
    node.kill();
    let mut bytes = std::fs::read(&log).unwrap();
    bytes[kept..].fill(0);
    std::fs::write(&log, bytes).unwrap();

    for _ in 0..2 {
        let said = refused(1, &format!("repair --data {}", data.display()));
        assert!(said.contains("is gone though the disk had confirmed it"), "{said}");
    }
    assert!(done(&save(&data, &file)).contains("some entries can't be read"));
    assert!(token(&restored(&file, "--close-for 0s --token-floor 1"), "later-4") > last);
}

#[test]
fn verify_names_the_newest_of_the_backups_from_the_directories_of_a_cluster() {
    let mut cluster = Cluster::of(3).start();
    let leader = cluster.leader();
    let http = cluster.address(leader);
    let mut stop = |index| {
        let file = cluster.directory().join(format!("saved-{index}"));
        cluster.kill(index);
        done(&save(&cluster.data(index), &file));
        file.display().to_string()
    };
    let older = stop((leader + 1) % 3);
    acquire(http, "later", "w");
    let newer = stop(leader);

    let lines = done(&format!("backup verify {older} {newer} --json"));

    let [older, newer] = [0, 1].map(|at| lines.lines().nth(at).unwrap().parse::<Value>().unwrap());
    assert!(older["newest"].is_null() && newer["newest"].is_string(), "{lines}");
    assert_eq!((&older["leases"], &newer["leases"]), (&0.into(), &1.into()));
}

#[test]
fn the_directories_of_every_release_give_a_backup_with_all_their_locks() {
    let check = |release: &Path, replication: &str| {
        let directory = kunci_harness::tempdir();
        let (kept, file) = (release.join(replication), directory.path().join("saved"));
        let grant: Value =
            serde_json::from_slice(&std::fs::read(kept.with_extension("json")).unwrap()).unwrap();
        done(&save(&kept, &file));
        let clock_us = u64::try_from(kunci_process::since_1970().as_micros()).unwrap();

        // A priority cluster's tokens can be ahead of the clock, and a restore with a quorum refuses those.
        let data = file.with_extension("data");
        let flags = format!("--data {} --close-for 0s --replication {replication}", data.display());
        done(&format!("backup restore {} {flags}", file.display()));
        let node = super::kept::start(&data, replication);

        for (resource, why) in
            [("in-log", "closed for another"), ("in-backup", "closed for another"), ("db/1", "migration")]
        {
            let said =
                refused(1, &format!("acquire {resource} --try --best-effort --endpoints {}", node.http()));
            assert!(said.contains(why), "{}: {said}", kept.display());
        }
        assert!(token(&node, "later") > grant["fencingToken"].as_u64().unwrap().max(clock_us));
    };
    super::kept::for_each_release(|release| {
        ["quorum", "priority"].into_iter().for_each(|mode| check(release, mode));
    });
}

#[test]
fn no_command_calls_a_backup_restorable_whose_restore_would_fail() {
    let directory = kunci_harness::tempdir();
    let [old, file] = [releases::all().remove(0).join("backup"), directory.path().join("saved")];
    std::fs::copy(old, &file).unwrap();
    let before = std::fs::read(&file).unwrap();
    let node = restored(&file, &format!("--token-floor {}", 1_u64 << 52));

    let said = refused(1, &format!("backup save {} --endpoints {}", file.display(), node.http()));

    assert!(said.contains("its restore would fail") && std::fs::read(&file).unwrap() == before, "{said}");
    // A response to HTTP/1.0 isn't in chunks, and ends with the connection.
    let (mut stream, mut response) = (TcpStream::connect(node.http()).unwrap(), Vec::new());
    write!(stream, "GET /backup HTTP/1.0\r\nHost: {}\r\n\r\n", node.http()).unwrap();
    stream.read_to_end(&mut response).unwrap();
    std::fs::write(&file, &response[response.windows(8).position(|bytes| bytes == b"KUNCIBAK").unwrap()..])
        .unwrap();
    assert!(refused(1, &format!("backup verify {}", file.display())).contains("its restore would fail"));
}

#[tokio::test]
async fn verify_names_a_counter_that_only_an_older_backup_has_and_save_keeps_the_backup_of_another_cluster() {
    let directory = kunci_harness::tempdir();
    let [one, two, other, first, second] =
        ["one", "two", "other", "first", "second"].map(|name| directory.path().join(name));
    for data in [&one, &other] {
        let node = Node::serving(data, free_port(), &[]);
        token(&node, "a");
        node.kill();
    }
    assert!(std::process::Command::new("cp").arg("-a").args([&one, &two]).status().unwrap().success());
    append_commands(&one, vec![write(counter("m", "2"))]).await;
    append_commands(&two, vec![lease(1, 1_000), lease(2, 1_000)]).await;
    done(&save(&one, &first));
    let saved: Value = done(&format!("{} --json", save(&two, &second))).parse().unwrap();

    let said = done(&format!("backup verify {} {}", first.display(), second.display()));
    assert!(said.contains("set at least m to 1"), "{said}");

    assert!(refused(0, &save(&other, &second)).contains("was a backup of another cluster"));
    done(&format!("backup verify {}.{}", second.display(), saved["clusterId"].as_str().unwrap()));
}

#[test]
fn a_backup_from_an_older_directory_neither_replaces_a_newer_one_nor_is_preferred_to_it() {
    let directory = kunci_harness::tempdir();
    let [data, older, file] = ["data", "older", "saved"].map(|name| directory.path().join(name));
    Node::serving(&data, free_port(), &[]).kill();
    assert!(std::process::Command::new("cp").arg("-a").args([&data, &older]).status().unwrap().success());
    let node = Node::serving(&data, free_port(), &[]);
    let kept = file.with_added_extension(format!("revision-{}", token(&node, "later")));
    done(&format!("backup save {} --endpoints {}", file.display(), node.http()));

    done(&save(&older, &file));

    let lines = done(&format!("backup verify {} {} --json", file.display(), kept.display()));
    let is_newest = |line: &str| line.parse::<Value>().unwrap()["newest"].is_string();
    assert_eq!(lines.lines().map(is_newest).collect::<Vec<_>>(), [false, true], "{lines}");
}

#[test]
fn the_end_of_a_maintenance_block_leaves_closed_what_was_held_in_the_backup() {
    let directory = kunci_harness::tempdir();
    let [data, file] = ["data", "saved"].map(|name| directory.path().join(name));
    let lost = Node::serving(&data, free_port(), &[]);
    for words in ["acquire pay --ttl 1h", "close pay --reason deploy"] {
        done(&format!("{words} --endpoints {}", lost.http()));
    }
    lost.kill();
    done(&save(&data, &file));
    let node = restored(&file, "--close-for 0s");
    let at = |words: &str| format!("{words} --endpoints {}", node.http());

    assert!(done(&at("open pay")).contains("no holder of the lost cluster"));

    refused(1, &at("acquire pay --try"));
    done(&at("open pay"));
    done(&at("acquire pay --try"));
}
