//! The audit log of real nodes is complete after kills, has no secrets, blocks no lock on a full disk, and can be read.

use kunci_harness::node::{Node, call};
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::{Cluster, HANG, free_port, tempdir, until, until_some};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

fn acquire(http: SocketAddr, resource: &str, owner: &str, id: &str) -> std::io::Result<(u16, Value)> {
    let body =
        json!({ "clientId": owner, "requestId": id, "leaseDurationMs": 600_000, "metadata": "hush-hush" });
    call(http, "POST", &format!("/locks/{resource}/acquire"), Some(&body))
}

fn release(http: SocketAddr, resource: &str, grant: &Value) -> std::io::Result<(u16, Value)> {
    call(http, "DELETE", &format!("/locks/{resource}"), Some(&json!({ "leaseId": grant["leaseId"] })))
}

/// All files of an audit log, oldest first, as text.
fn text_of(directory: &Path) -> String {
    let mut names: Vec<PathBuf> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    names.retain(|path| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("audit") && name.ends_with(".jsonl")
    });
    // The older `audit-…` files sort before `audit.jsonl`.
    names.sort();
    // The node may have renamed a file since.
    names.iter().filter_map(|path| std::fs::read_to_string(path).ok()).collect()
}

fn records(directory: &Path) -> Vec<Value> {
    let whole = text_of(directory);
    whole
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|why| panic!("{why}: {line}")))
        .collect()
}

/// Waits until a record with this token and kind is there.
fn recorded(directory: &Path, kind: &str, token: &Value) -> Value {
    until_some(&format!("{kind} {token} is recorded"), || {
        let text = text_of(directory);
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.into_iter().find(|record| record["kind"] == kind && record["fencingToken"] == *token)
    })
}

fn kunci(words: &[&str]) -> (Option<i32>, String) {
    let ran = Command::new(kunci_harness::program()).args(words).stdin(Stdio::null()).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (ran.status.code(), text(&ran.stdout) + &text(&ran.stderr))
}

/// The answers that clients got, and the secrets in them.
#[derive(Default)]
struct ReceivedAnswers {
    granted: BTreeMap<u64, String>,
    released: Vec<u64>,
    secrets: Vec<String>,
}

fn client(number: usize, http: SocketAddr, received: &Mutex<ReceivedAnswers>, stop: &CancellationToken) {
    for turn in 0.. {
        if stop.is_cancelled() {
            return;
        }
        let (resource, id) = (format!("job-{number}-{turn}"), format!("request-{number}-{turn}"));
        received.lock().unwrap().secrets.push(id.clone());
        let answer = acquire(http, &resource, &format!("client-{number}"), &id);
        let Ok((200, grant)) = answer else {
            // A starting node refuses until it leads. It records 50 refusals a second from one address, and then a gap.
            std::thread::sleep(Duration::from_millis(if answer.is_ok() { 250 } else { 5 }));
            continue;
        };
        let token = grant["fencingToken"].as_u64().unwrap();
        {
            let mut received = received.lock().unwrap();
            received.granted.insert(token, resource.clone());
            received.secrets.push(grant["leaseId"].as_str().unwrap().to_owned());
        }
        if turn % 2 == 1
            && let Ok((200, _)) = release(http, &resource, &grant)
        {
            received.lock().unwrap().released.push(token);
        }
    }
}

/// The node is killed repeatedly under load, once with half a line in the file. Every acknowledged grant and release is recorded
/// once, in log order and without a gap, and no secret is in the files.
#[test]
fn after_kills_nothing_is_missing_and_nothing_is_there_twice() {
    let directory = tempdir();
    let (data, port) = (directory.path().join("data"), free_port());
    // Small files, so that the log is rotated.
    let flags = ["--audit-file-bytes-max", "65536"];
    let mut node = Node::serving(&data, port, &flags);
    let (http, received, stop) =
        (node.http(), Mutex::new(ReceivedAnswers::default()), CancellationToken::new());
    // The last node lives until it has recorded what it acknowledged.
    let node = std::thread::scope(|scope| {
        // The clients stop after a panic too.
        let _stop = stop.drop_guard_ref();
        for number in 0..6 {
            let (received, stop) = (&received, &stop);
            scope.spawn(move || client(number, http, received, stop));
        }
        for round in 0..5_u64 {
            until("20 more grants", || received.lock().unwrap().granted.len() as u64 > 20 * (round + 1));
            std::thread::sleep(Duration::from_millis(50 + 30 * round));
            node.kill();
            if round == 2 {
                let mut file = std::fs::File::options()
                    .create(true)
                    .append(true)
                    .open(data.join("audit.jsonl"))
                    .unwrap();
                file.write_all(b"{\"kind\":\"granted\",\"wallTi").unwrap();
            }
            node = Node::serving(&data, port, &flags);
        }
        node
    });
    let received = received.into_inner().unwrap();
    assert!(received.granted.len() > 100, "only {} grants", received.granted.len());
    let last = *received.granted.last_key_value().unwrap().0;
    // Records are written in order, so all others are there once this one is. Then no file may change while it is read.
    let (_, marker) = acquire(http, "marker", "test", "marker").unwrap();
    recorded(&data, "granted", &marker["fencingToken"]);
    node.kill();

    let found = records(&data);
    let at = |record: &Value| {
        let (index, number) = record["at"].as_str()?.split_once('.')?;
        Some((index.parse::<u64>().unwrap(), number.parse::<u32>().unwrap()))
    };
    let places: Vec<(u64, u32)> = found.iter().filter_map(at).collect();
    assert!(places.windows(2).all(|pair| pair[0] < pair[1]), "a place is there twice, or out of order");
    let gaps: Vec<&Value> = found.iter().filter(|record| record["kind"] == "gap").collect();
    assert!(gaps.is_empty(), "{gaps:?}");
    for (kind, tokens) in [
        ("granted", received.granted.keys().copied().collect::<Vec<_>>()),
        ("released", received.released.clone()),
    ] {
        let mut times: BTreeMap<u64, u32> = BTreeMap::new();
        for record in found.iter().filter(|record| record["kind"] == kind) {
            *times.entry(record["fencingToken"].as_u64().unwrap()).or_default() += 1;
        }
        for token in tokens {
            assert_eq!(times.get(&token), Some(&1), "{kind} {token}");
        }
    }
    let grant = found.iter().find(|record| record["fencingToken"] == json!(last)).unwrap();
    assert_eq!(grant["resource"], json!(received.granted[&last]));
    assert!(grant["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{grant}");
    assert_eq!(grant["leaseFingerprint"].as_str().unwrap().len(), 10);

    let text = text_of(&data);
    let words: std::collections::HashSet<&str> = text.split('"').collect();
    for secret in received.secrets.iter().map(String::as_str).chain(["hush-hush"]) {
        assert!(!words.contains(secret), "{secret} is in the audit log");
    }
}

/// `--held` reads the holder from the files, whether the node runs or not, with the events before and after.
#[test]
fn who_held_a_resource_at_a_time_is_answered_from_the_files() {
    let directory = tempdir();
    let data = directory.path().join("data");
    let node = Node::serving(&data, free_port(), &[]);
    let http = node.http();
    let (_, first) = acquire(http, "orders%2F42", "worker-7", "a").unwrap();
    let (_, refused) = acquire(http, "orders%2F42", "worker-8", "b").unwrap();
    assert_eq!(refused["code"], "held");
    let begun = recorded(&data, "granted", &first["fencingToken"]);
    std::thread::sleep(Duration::from_millis(50));
    let (status, _) = release(http, "orders%2F42", &first).unwrap();
    assert_eq!(status, 200);
    let (_, second) = acquire(http, "orders%2F42", "worker-9", "c").unwrap();
    let force = json!({ "fencingToken": second["fencingToken"], "reason": "stuck \"job\"", "now": true });
    let (status, _) = call(http, "POST", "/locks/orders%2F42/force-release", Some(&force)).unwrap();
    assert_eq!(status, 200);
    let forced = recorded(&data, "forced", &second["fencingToken"]);
    assert_eq!((&forced["reason"], &forced["owner"]), (&json!("stuck \"job\""), &json!("worker-9")));

    let data_text = data.display().to_string();
    let at = begun["wallTime"].as_str().unwrap();
    let (code, said) = kunci(&["audit", "--data", &data_text, "--held", "orders/42", "--at", at]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("orders/42 was held by worker-7") && said.contains("released"), "{said}");
    assert!(!said.contains("doubtful"), "{said}");
    node.kill();
    let (_, said) = kunci(&["audit", "--data", &data_text, "--held", "orders/42", "--json"]);
    let body: Value = serde_json::from_str(&said).unwrap();
    assert_eq!(
        (&body["held"], &body["end"]["kind"], &body["doubts"]),
        (&json!(false), &json!("forced"), &json!([{ "why": "the audit log ends earlier" }]))
    );
    let (_, said) = kunci(&["audit", "--data", &data_text, "orders/42", "--kind", "denied"]);
    assert!(
        said.contains("acquire: held") && said.contains("worker-8") && said.lines().count() == 1,
        "{said}"
    );
    let (_, said) = kunci(&["audit", "--data", &data_text, "--owner", "worker-9", "--last", "1", "--json"]);
    assert_eq!(serde_json::from_str::<Value>(&said).unwrap()["kind"], "forced", "{said}");
    let (code, said) = kunci(&["audit", "--data", &directory.path().display().to_string()]);
    assert_eq!(code, Some(2), "{said}");
    assert!(said.contains("there is no audit log in"), "{said}");
}

/// `--follow` continues in the next file, and the node serves its records newest first.
#[test]
fn records_are_followed_and_served() {
    let directory = tempdir();
    let data = directory.path().join("data");
    let node = Node::serving(&data, free_port(), &["--audit-file-bytes-max", "65536", "--audit-renewals"]);
    let http = node.http();
    let (_, grant) = acquire(http, "followed", "w", "f").unwrap();
    recorded(&data, "granted", &grant["fencingToken"]);
    let mut following = Command::new(kunci_harness::program())
        .args(["audit", "--data", &data.display().to_string(), "--prefix", "foll", "--follow", "--json"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines();
    let mut next = || serde_json::from_str::<Value>(&lines.next().unwrap().unwrap()).unwrap();
    assert_eq!(next()["kind"], "granted");
    // Records about other resources fill more than one file before the next record about this one.
    for number in 0..400 {
        acquire(http, &format!("filler-{number}"), "w", &format!("f-{number}")).unwrap();
    }
    let renew = json!({ "leaseId": grant["leaseId"] });
    call(http, "POST", "/locks/followed/renew", Some(&renew)).unwrap();
    release(http, "followed", &grant).unwrap();
    assert_eq!(next()["kind"], "renewed");
    assert_eq!(next()["kind"], "released");
    let files = std::fs::read_dir(&data)
        .unwrap()
        .filter(|entry| entry.as_ref().unwrap().file_name().to_string_lossy().starts_with("audit-"));
    assert!(files.count() > 0, "no file was put aside");
    following.kill().unwrap();
    following.wait().unwrap();

    let (status, body) = call(http, "GET", "/audit?resource=followed&limit=2", None).unwrap();
    let kinds: Vec<&str> =
        body["records"].as_array().unwrap().iter().map(|record| record["kind"].as_str().unwrap()).collect();
    assert_eq!((status, kinds), (200, vec!["released", "renewed"]));
    let next = format!("/audit?resource=followed&before={}", body["next"].as_str().unwrap());
    let (_, body) = call(http, "GET", &next, None).unwrap();
    assert_eq!((&body["records"][0]["kind"], &body["next"]), (&json!("granted"), &Value::Null));
    let (status, body) = call(http, "GET", "/audit?frm=1", None).unwrap();
    assert_eq!((status, &body["code"]), (400, &json!("invalid")));
    drop(node);
    let node = Node::serving(&data, free_port(), &["--audit=false"]);
    assert_eq!(node.call("GET", "/audit", None).unwrap().0, 404);
}

/// A full disk under the audit log blocks no lock. Once there is room, the node writes the records that it kept in
/// memory.
#[test]
fn a_full_disk_under_the_audit_log_stalls_no_lock() {
    let directory = tempdir();
    let disk = SmallDisk::mount(directory.path(), 256);
    let data = directory.path().join("data");
    let node = Node::serving(&data, free_port(), &["--audit-dir", &disk.path.display().to_string()]);
    let http = node.http();
    std::fs::write(disk.path.join("ballast"), vec![1; 1 << 20]).unwrap_err();
    let mut tokens = Vec::new();
    for number in 0..300 {
        let (status, grant) = acquire(http, &format!("r-{number}"), "w", &format!("full-{number}")).unwrap();
        assert_eq!(status, 200, "{grant}");
        tokens.push(grant["fencingToken"].as_u64().unwrap());
    }
    until("the node says that it can't write", || node.words().contains("can't write the audit log"));
    let found = text_of(&disk.path);
    assert!(
        !found.contains(&format!("\"fencingToken\":{},", tokens.last().unwrap())),
        "the disk wasn't full"
    );
    std::fs::remove_file(disk.path.join("ballast")).unwrap();
    recorded(&disk.path, "granted", &json!(tokens.last().unwrap()));
    let found = records(&disk.path);
    let granted: Vec<u64> = found
        .iter()
        .filter(|record| record["kind"] == "granted")
        .map(|record| record["fencingToken"].as_u64().unwrap())
        .collect();
    assert_eq!(granted, tokens);
    drop(node);
}

/// The address in the records is the client's own, also where the leader got the call from another node.
#[test]
fn the_address_of_a_client_survives_being_passed_on() {
    let nodes = Cluster::of(3).start();
    let from: SocketAddr = "127.0.0.77:0".parse().unwrap();
    // From an address of its own, through a node that doesn't lead.
    let body = json!({ "clientId": "far", "requestId": "far-1", "leaseDurationMs": 600_000 }).to_string();
    let answer = call_from(
        from,
        nodes.address((nodes.leader() + 1) % 3),
        &format!(
            "POST /locks/far/acquire HTTP/1.1\r\nHost: localhost\r\nKunci-Client: 9.9.9.9:9\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        ),
    );
    assert!(answer.contains("\"acquired\":true"), "{answer}");
    for at in 0..3 {
        let data = nodes.data(at);
        let record = until_some("the grant is recorded", || {
            let text = text_of(&data);
            let mut records = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            records.find(|record| record["kind"] == "granted")
        });
        assert!(record["address"].as_str().unwrap().starts_with("127.0.0.77:"), "node {at}: {record}");
        let changed = records(&data).into_iter().filter(|record| record["kind"] == "members_changed").count();
        assert!(changed >= 3, "node {at} recorded {changed} changes of the members");
    }
}

/// One call from a local address of its own; the whole answer.
fn call_from(from: SocketAddr, to: SocketAddr, request: &str) -> String {
    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&socket, &from).unwrap();
    connect(&socket, &to).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(HANG)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}
