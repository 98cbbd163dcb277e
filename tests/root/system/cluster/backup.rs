//! `kunci backup`, with real nodes.

use crate::helpers::AtNode as _;
use kunci_harness::cluster::{acquire, cluster, done, refused, voters};
use kunci_harness::node::{Node, call};
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::{Cluster, free_port, tempdir, until};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

fn json(line: &str) -> Value {
    serde_json::from_str(&done(&format!("{line} --json"))).unwrap()
}

fn names_in(directory: &Path) -> Vec<String> {
    let items = std::fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = items.map(|item| item.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Guarantee S2: fencing tokens keep growing, also across a restore.
#[test]
fn a_lost_cluster_goes_on_from_its_backup_with_larger_tokens() {
    let (old, mut new) = (Cluster::of(3).start(), Cluster::of(3).stopped());
    let file = new.directory().join("nightly").display().to_string();
    let follower = old.address((old.leader() + 1) % 3);
    let held = acquire(follower, "held", "a");
    done(&format!("close db/ --prefix --reason migration --endpoints {follower}"));
    let saved = json(&format!("backup save {file} --endpoints {follower}"));
    let later = acquire(follower, "later", "a")["fencingToken"].as_u64().unwrap();
    drop(old);

    let restored = json(&format!("backup restore {file} --data {} --close-for 1h", new.data(0).display()));
    new.start_all();
    new.form("--open");

    assert_eq!((&saved["leases"], &saved["closures"]), (&json!(1), &json!(1)), "{saved}");
    assert_eq!(restored["backup"], saved);
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let reported = cluster(new.address(1)).unwrap();
    assert_eq!(
        (voters(&reported), &reported["clusterId"]),
        (vec![1, 2, 3], &restored["clusterId"]),
        "{reported}"
    );
    assert_ne!(restored["clusterId"], saved["clusterId"]);
    // The nodes that joined have the state too, and know where the first one is.
    done(&format!("cluster transfer 2 --endpoints {}", new.address(0)));
    assert_eq!(reported["nodes"][0]["address"], new.address(0).to_string());
    let at = new.address(0);
    let tried = |resource: &str| refused(1, &format!("acquire {resource} --try --endpoints {at}"));
    assert!(tried("later").contains("restored from a backup"));
    // The lease had ten minutes, and the restore closed everything else for an hour.
    let is_rest_of_lease =
        |said: &str, words: &str| (1..10).any(|minutes| said.contains(&format!("{words} {minutes}m")));
    assert!(is_rest_of_lease(&new.done_at(0, "open --all --id restored"), "held stays closed for"));
    assert!(is_rest_of_lease(&tried("held"), "closed for another"), "{}", tried("held"));
    assert!(tried("db/1").contains("migration"));
    let renewed =
        call(at, "POST", "/locks/held/renew", Some(&json!({ "leaseId": held["leaseId"] }))).unwrap();
    assert_eq!(renewed.0, 409, "{renewed:?}");
    assert!(acquire(at, "later", "b")["fencingToken"].as_u64().unwrap() > later);
    assert_eq!(call(at, "GET", "/events?after=1", None).unwrap().1["code"], "compacted");
}

/// A later restore gives larger tokens, whether its backup is the same, a newer or an older one.
#[test]
fn tokens_grow_across_a_kill_of_a_restored_node_and_across_a_second_restore() {
    let directory = tempdir();
    let [older, newer, data] = ["older", "newer", "data"].map(|name| directory.path().join(name));
    let single = || Node::serving(&data, free_port(), &[]);
    let restore = |file: &Path| {
        let (file, data) = (file.display(), data.display());
        done(&format!("backup restore {file} --data {data} --close-for 0s --move-old-data"));
    };
    let mut tokens = Vec::new();
    let mut grant = |node: Node| {
        tokens
            .push(acquire(node.http(), &format!("r{}", tokens.len()), "a")["fencingToken"].as_u64().unwrap());
        node.kill();
    };
    let old = single();
    done(&format!("backup save {} --endpoints {}", older.display(), old.http()));
    // The newer backup's tokens are higher, as after a token floor.
    done(&format!("token-floor {} --endpoints {}", kunci_process::since_1970().as_micros(), old.http()));
    let said =
        refused(1, &format!("backup restore {} --data {} --move-old-data", older.display(), data.display()));
    assert!(said.contains("in use"), "{said}");
    grant(old);
    done(&format!("backup save {} --data {}", newer.display(), data.display()));

    restore(&older);
    grant(single());
    grant(single());
    for file in [&older, &newer, &older] {
        restore(file);
        grant(single());
    }

    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
    assert_eq!(names_in(&data).iter().filter(|name| name.starts_with("replaced-by-")).count(), 4);
}

#[test]
fn a_backup_whose_tokens_are_ahead_of_the_clock_is_restored_only_with_a_floor() {
    let directory = tempdir();
    let [old, new, file] = ["old", "new", "saved"].map(|name| directory.path().join(name));
    let node = Node::serving(&old, free_port(), &[]);
    done(&format!("backup save {} --endpoints {}", file.display(), node.http()));
    node.kill();
    let restore = |data: &Path| format!("backup restore {} --data {}", file.display(), data.display());
    done(&format!("{} --move-old-data --token-floor {}", restore(&old), 3_u64 << 50));
    // Only the old directory shows that floor.
    assert!(json(&format!("{} --move-old-data", restore(&old)))["revision"].as_u64() > Some(3 << 50));
    assert!(
        refused(0, &format!("backup save {} --data {}", file.display(), old.display()))
            .contains("--token-floor")
    );

    let said = refused(1, &restore(&new));

    assert!(!new.exists());
    let floor = said.split_once("give --token-floor ").unwrap().1.split(',').next().unwrap();
    assert!(json(&format!("{} --token-floor {floor}", restore(&new)))["revision"].as_u64() > Some(3 << 50));
}

#[test]
fn a_restore_that_fails_after_it_has_moved_the_old_data_lets_no_node_start_and_can_be_repeated() {
    let directory = tempdir();
    let disk = SmallDisk::mount(directory.path(), 600 << 10);
    let (data, file, filler) =
        (disk.path.join("data"), directory.path().join("saved"), disk.path.join("filler"));
    let node = Node::serving(&data, free_port(), &[]);
    done(&format!("backup save {} --endpoints {}", file.display(), node.http()));
    node.kill();
    let at_data = format!("--data {}", data.display());
    let restore = format!("backup restore {} {at_data} --move-old-data", file.display());
    let addresses = "--listen 127.0.0.1:0 --peer 127.0.0.1:0";
    done(&format!("{restore} --token-floor {}", 3_u64 << 50));
    let shrink = std::process::Command::new("mount").args(["-o", "remount,size=8m"]).arg(&disk.path).status();
    assert!(shrink.unwrap().success());
    assert!(std::fs::write(&filler, vec![1; 8 << 20]).is_err());
    assert!(refused(1, &format!("config check {at_data} {addresses}")).contains("is full"));

    let said = refused(1, &restore);

    assert!(said.contains("No space left") && said.contains("files are now in"), "{said}");
    std::fs::remove_file(filler).unwrap();
    assert_restore_is_unfinished(&data);
    assert!(json(&restore)["revision"].as_u64() > Some(3 << 50));
}

#[test]
fn a_restore_that_fails_in_an_empty_directory_lets_no_node_start_and_can_be_repeated() {
    let directory = tempdir();
    let disk = SmallDisk::mount(directory.path(), 8 << 10);
    let (data, file, filler) =
        (disk.path.join("data"), directory.path().join("saved"), disk.path.join("filler"));
    let node = Node::serving(&directory.path().join("old"), free_port(), &[]);
    done(&format!("backup save {} --endpoints {}", file.display(), node.http()));
    let restore = format!("backup restore {} --data {}", file.display(), data.display());
    assert!(std::fs::write(&filler, vec![1; 9 << 20]).is_err());

    let said = refused(1, &restore);

    assert!(said.contains("No space left") && said.contains("repeat this command"), "{said}");
    std::fs::remove_file(filler).unwrap();
    assert_restore_is_unfinished(&data);
    done(&restore);
    assert!(!data.join("restoring").exists());
    assert!(refused(1, &restore).contains("isn't empty"));
}

fn assert_restore_is_unfinished(data: &Path) {
    let addresses = "--listen 127.0.0.1:0 --peer 127.0.0.1:0";
    let save = format!("backup save {}", data.with_file_name("again").display());
    for command in [format!("config check {addresses}"), format!("server {addresses}"), save] {
        let said = refused(1, &format!("{command} --data {}", data.display()));
        assert!(said.contains("a restore there didn't finish"), "{said}");
    }
}

#[test]
fn a_restore_continues_above_the_audit_log_of_an_old_node_that_has_lost_its_log() {
    let directory = tempdir();
    let (data, file) = (directory.path().join("data"), directory.path().join("saved"));
    let node = Node::serving(&data, free_port(), &[]);
    done(&format!("backup save {} --endpoints {}", file.display(), node.http()));
    done(&format!("token-floor {} --endpoints {}", 1_u64 << 51, node.http()));
    done(&format!("acquire late --owner me --endpoints {}", node.http()));
    until("the grant is audited", || {
        std::fs::read_to_string(data.join("audit.jsonl")).is_ok_and(|lines| lines.contains("late"))
    });
    node.kill();
    std::fs::remove_dir_all(data.join("log")).unwrap();

    let restore = format!("backup restore {} --data {} --move-old-data", file.display(), data.display());

    assert!(json(&restore)["revision"].as_u64() > Some((1 << 51) + 1));
}

#[test]
fn a_file_or_a_directory_that_cannot_be_used_is_named_and_nothing_changes() {
    let directory = tempdir();
    let node = Node::serving(&directory.path().join("old"), free_port(), &[]);
    let home = directory.path().join("home");
    std::fs::create_dir(&home).unwrap();
    let path = |name: &str| home.join(name).display().to_string();
    done(&format!("backup save {} --endpoints {}", path("whole"), node.http()));
    let whole = std::fs::read(path("whole")).unwrap();
    std::fs::write(path("cut"), &whole[..whole.len() - 1]).unwrap();
    std::fs::write(path("other"), "listen = \"127.0.0.1:7400\"\n").unwrap();

    for (name, why) in
        [("cut", "ends in the middle"), ("other", "doesn't begin like"), ("none", "No such file")]
    {
        let said = refused(1, &format!("backup restore {} --data {}", path(name), path("data")));
        assert!(said.contains(&path(name)) && said.contains(why), "{said}");
        let said = refused(1, &format!("backup verify {} {}", path(name), path("whole")));
        assert!(said.contains(why) && said.contains("whole can be restored"), "{said}");
    }
    let said = refused(1, &format!("backup restore {} --data {}", path("whole"), home.display()));
    assert!(said.contains("isn't empty"), "{said}");
    let said = refused(
        2,
        &format!("backup restore {} --data {} --token-floor {}", path("whole"), path("data"), 1_u64 << 53),
    );
    assert!(said.contains("expected a number from 0 to"), "{said}");
    refused(2, &format!("backup save {} --endpoints {}", home.display(), node.http()));
    let at = node.http();
    node.kill();
    refused(69, &format!("backup save {} --endpoints {at} --retry-timeout 0s", path("whole")));

    assert_eq!(names_in(&home), ["cut", "other", "whole"]);
    assert_eq!(std::fs::read(path("whole")).unwrap(), whole);
}

/// Begins to fetch a backup, and reads no more than the beginning of its answer.
fn stalled_reader(at: SocketAddr) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(at).unwrap();
    stream.write_all(b"GET /backup HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    (stream, String::from_utf8_lossy(&status).into_owned())
}

#[test]
fn readers_that_stall_hold_up_no_lock_and_are_cut_off_when_they_lose_the_right() {
    let directory = tempdir();
    let node = Node::serving(&directory.path().join("node"), free_port(), &["--http-write-ms-max", "600000"]);
    let at = node.http();
    // Makes a backup of 8 MB, which is more than the socket buffers of both ends hold.
    let fill = |lane: u32| {
        for number in 0..100 {
            let names: Vec<_> = (0..16).map(|each| format!("{lane}-{number}-{each:0240}")).collect();
            let metadata = "m".repeat(1_000);
            let body = json!({ "clientId": "a", "leaseDurationMs": 600_000, "resources": names, "waitTimeoutMs": 600_000, "metadata": metadata });
            let granted = call(at, "POST", "/acquire", Some(&body)).unwrap();
            assert_eq!(granted.0, 200, "{granted:?}");
        }
    };
    std::thread::scope(|scope| (0..16).for_each(|lane| drop(scope.spawn(move || fill(lane)))));

    let readers = [(); 3].map(|()| stalled_reader(at));

    assert_eq!(readers.each_ref().map(|(_, status)| &status[9..]), ["200", "200", "503"]);
    acquire(at, "meanwhile", "b");
    drop(readers);
    let saved = json(&format!(
        "backup save {} --endpoints {at} --retry-timeout 2m",
        directory.path().join("f").display()
    ));
    assert_eq!(saved["leases"], 25_601);
    until("the node says so", || node.words().contains("a backup was sent only in part"));
    until("one backup is counted", || {
        kunci_harness::node::metrics_text(at).contains("\nkunci_backups_total 1\n")
    });

    let (mut reader, _) = stalled_reader(at);
    let admin = json!({ "roles": ["admin"], "identities": ["dns:ops"] });
    for (path, body) in [("/access/callers/ops", admin), ("/access/mode", json!({ "mode": "required" }))] {
        let changed = call(at, "PUT", path, Some(&body)).unwrap();
        assert_eq!(changed.0, 200, "{changed:?}");
    }
    until("the node gives up", || node.words().contains("its caller has lost the right"));
    let mut rest = Vec::new();
    drop(reader.read_to_end(&mut rest));
    assert!(!rest.ends_with(b"\r\n0\r\n\r\n"), "the answer ends as if it were whole");
}
