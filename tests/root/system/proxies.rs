//! The proxies of `docs/proxies.md`, with the files of `deploy/proxy`, in front of a real node.
//! `tests/programs/foreign/proxy` runs `haproxy.cfg` in front of three nodes with TLS.
//!
//! The files name fixed ports, so each test runs in a network namespace of its own, which needs root.

use crate::helpers::until_seen;
use kunci_harness::node::{Node, metrics_text};
use kunci_harness::processes::Background;
use kunci_harness::{HANG, root, tempdir, until};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::time::Instant;

const PROXY: &str = "127.0.0.1:8080";
/// How long a node holds a waiting call open.
const HELD_OPEN: Duration = Duration::from_secs(20);
const OWN: (&str, &str) = ("locks.example.org", "");
const BELOW: (&str, &str) = ("tools.example.org", "/kunci");

/// Runs this test again in a network namespace of its own; returns true inside it.
fn is_alone() -> bool {
    let is_inside = kunci_harness::is_in_own_process_under(&["unshare", "--net"]);
    if is_inside {
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
    }
    is_inside
}

/// A node at the port that the files name, once it is ready. After one failed health check, a proxy would avoid it for seconds.
fn ready_node(directory: &Path, flags: &[&str]) -> Node {
    Node::serving(&directory.join("node"), 7400, flags)
}

/// Starts a proxy, and waits until the node answers through it.
fn start_proxy(program: &str, arguments: &[&str], file: &Path) -> Background {
    let proxy = Background::start(Command::new(program).args(arguments).arg(file));
    let is_ready = |_: &String| call(OWN, "GET", "/readyz", None).is_some_and(|(status, _)| status == 200);
    until_seen("the node answers through the proxy", || proxy.said(), is_ready);
    proxy
}

fn ask((host, prefix): (&str, &str), method: &str, path: &str, body: Option<&Value>) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(PROXY).ok()?;
    stream.set_read_timeout(Some(HANG)).ok()?;
    let body = body.map(Value::to_string).unwrap_or_default();
    let length = body.len();
    write!(
        stream,
        "{method} {prefix}{path} HTTP/1.1\r\nHost: {host}:8080\r\nOrigin: http://{host}:8080\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .ok()?;
    Some(stream)
}

fn call(site: (&str, &str), method: &str, path: &str, body: Option<&Value>) -> Option<(u16, String)> {
    let mut answer = String::new();
    ask(site, method, path, body)?.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

fn acquire(site: (&str, &str), owner: &str, wait_ms: u64) -> (u16, String) {
    let body = json!({ "clientId": owner, "leaseDurationMs": 600_000, "waitTimeoutMs": wait_ms });
    call(site, "POST", "/locks/orders%2F42/acquire", Some(&body)).unwrap()
}

/// Typical calls of clients and people through the proxy at `site`.
fn check(node: &Node, site: (&str, &str)) {
    let mut events = ask(site, "GET", "/events?prefix=orders", None).unwrap();
    let mut seen = String::new();
    read_until(&mut events, &mut seen, "after revision");

    let (status, granted) = acquire(site, "a", 0);
    assert_eq!(status, 200, "{granted}");
    // An event arrives at once, not when a buffer is full.
    read_until(&mut events, &mut seen, "event: granted");
    let (_, there) = node.call("GET", "/locks/orders%2F42", None).unwrap();
    assert_eq!(there["holder"], "a", "the name came through as it was");

    // A client that gives up leaves the queue, so the next waiter gets the lock.
    let wait = json!({ "clientId": "gone", "waitTimeoutMs": 600_000 });
    let began = Instant::now();
    let waiting = ask(site, "POST", "/locks/orders%2F42/acquire", Some(&wait)).unwrap();
    let waiters =
        || node.call("GET", "/locks/orders%2F42/queue", None).unwrap().1["waiters"].as_array().unwrap().len();
    until("it waits", || waiters() == 1);
    drop(waiting);
    until("it left the queue", || waiters() == 0);
    assert!(began.elapsed() < HELD_OPEN, "it left only when the node ended its call");

    // The proxy allows a call that is held open for 20 s.
    let began = Instant::now();
    let (status, queued) = acquire(site, "b", 600_000);
    assert!(status == 202 && began.elapsed() > HELD_OPEN - Duration::from_secs(1), "{status} {queued}");
    // The node has sent keep-alives meanwhile.
    read_until(&mut events, &mut seen, ": alive");

    let granted: Value =
        serde_json::from_str(&granted[granted.find('{').unwrap()..=granted.rfind('}').unwrap()]).unwrap();
    let (status, released) =
        call(site, "POST", "/locks/orders%2F42/release", Some(&json!({ "leaseId": granted["leaseId"] })))
            .unwrap();
    assert_eq!(status, 200, "{released}");

    for (path, part) in [("/", "./ui/app.js"), ("/ui/app.js", "function")] {
        let (status, page) = call(site, "GET", path, None).unwrap();
        assert!(status == 200 && page.contains(part), "{path}: {status}");
    }
}

/// Keep-alives would take hours to fill a proxy's buffer, so a stream that is buffered fails this.
fn read_until(stream: &mut TcpStream, seen: &mut String, part: &str) {
    let mut bytes = [0; 4096];
    stream.set_read_timeout(Some(HANG)).unwrap();
    while !seen.contains(part) {
        let Ok(count @ 1..) = stream.read(&mut bytes) else { panic!("{part} isn't in: {seen}") };
        seen.push_str(&String::from_utf8_lossy(&bytes[..count]));
    }
}

/// Runs a file of `deploy/proxy`. Each of `edits` is a text in the file and its replacement.
fn behind(program: &str, arguments: &[&str], file: &str, edits: &[(&str, &str)]) {
    let data = tempdir();
    let names = format!("{},{}", OWN.0, BELOW.0);
    let node = ready_node(data.path(), &["--http-hosts", &names]);
    let original = root().join("deploy/proxy").join(file);
    let mut text = std::fs::read_to_string(original).unwrap();
    for (from, to) in edits {
        assert!(text.contains(from), "{file} doesn't contain {from}");
        text = text.replace(from, to);
    }
    let copy = data.path().join(file);
    std::fs::write(&copy, text).unwrap();
    let _proxy = start_proxy(program, arguments, &copy);
    check(&node, OWN);
    let (status, page) = call(BELOW, "GET", "/", None).unwrap();
    assert!(status == 200 && page.contains("./ui/app.js"), "{status} {page}");
    let body = json!({ "clientId": "c" });
    let (status, granted) = call(BELOW, "POST", "/locks/other%2F%25/acquire", Some(&body)).unwrap();
    assert_eq!(status, 200, "{granted}");
    let (_, held) = node.call("GET", "/locks?prefix=other%2F%25", None).unwrap();
    assert_eq!(held["locks"][0]["resource"], "other/%", "a name comes through as it was, behind a path too");
    let (status, refused) = call(("evil.example", ""), "GET", "/locks", None).unwrap();
    assert!(status == 403 && refused.contains("--http-hosts"), "{status} {refused}");
}

/// nginx' settings outside its file. It removes its `pid` file when it ends.
fn in_directory(directory: &Path) -> String {
    format!("daemon off; master_process off; pid {}/nginx.pid;", directory.display())
}

#[test]
fn nginx_serves_kunci_with_the_documented_file() {
    if is_alone() {
        let directory = tempdir();
        behind("/usr/sbin/nginx", &["-g", &in_directory(directory.path()), "-c"], "nginx.conf", &[]);
    }
}

#[test]
fn haproxy_serves_kunci_with_the_documented_file() {
    if is_alone() {
        let for_one_node_without_tls = [
            ("stats socket", "# stats socket"),
            ("default-server ssl", "# default-server ssl"),
            ("node1:7400", "127.0.0.1:7400"),
            ("server node2", "# server node2"),
            ("server node3", "# server node3"),
        ];
        behind("/usr/sbin/haproxy", &["-db", "-f"], "haproxy.cfg", &for_one_node_without_tls);
    }
}

/// nginx and HAProxy with idle limits of an hour, on both sides.
const LONG_TIMEOUTS: [(&str, &str); 2] = [
    (
        "nginx",
        "events {}
        http {
            access_log off;
            upstream kunci { server 127.0.0.1:7400; keepalive 8; keepalive_timeout 1h; }
            server {
                listen 8080;
                keepalive_timeout 1h;
                location / {
                    proxy_http_version 1.1;
                    proxy_set_header Connection '';
                    proxy_set_header Host $http_host;
                    proxy_pass http://kunci;
                }
            }
        }
",
    ),
    (
        "haproxy",
        "defaults
            mode http
            timeout connect 2s
            timeout client 1h
            timeout server 1h
            timeout http-keep-alive 1h
            http-reuse always
        frontend clients
            bind :8080
            default_backend kunci
        backend kunci
            server node1 127.0.0.1:7400 pool-purge-delay 1h
",
    ),
];

/// A proxy may keep an idle connection for an hour. The node closes it much earlier, and no later call fails for it.
#[test]
fn a_call_succeeds_after_the_node_closed_a_connection_that_the_proxy_kept() {
    if !is_alone() {
        return;
    }
    let data = tempdir();
    let node = ready_node(data.path(), &["--http-hosts", OWN.0, "--http-idle-ms-max", "2000"]);
    let globals = in_directory(data.path());
    for (program, text) in LONG_TIMEOUTS {
        let file = data.path().join(program);
        std::fs::write(&file, text).unwrap();
        let arguments: &[&str] = if program == "nginx" { &["-g", &globals, "-c"] } else { &["-db", "-f"] };
        let _proxy = start_proxy(&format!("/usr/sbin/{program}"), arguments, &file);
        for round in 0..2 {
            let opened = connections_of_clients();
            for call in 0..5 {
                let (status, answer) = acquire(OWN, &format!("{program}-{round}-{call}"), 0);
                assert!(status == 200 || status == 409, "{status} {answer}");
            }
            assert!(connections_of_clients() < opened + 5, "{program} keeps its connections");
            let is_alone =
                || metrics_text(node.http()).contains("\nkunci_connections{protocol=\"http\"} 1\n");
            until("the node has closed the connections of the proxy", is_alone);
        }
    }
}

/// How many HTTP connections the node has accepted.
fn connections_of_clients() -> u64 {
    let (_, metrics) = call(OWN, "GET", "/metrics", None).unwrap();
    let opened = metrics
        .lines()
        .find_map(|line| line.strip_prefix("kunci_connections_opened_total{protocol=\"http\"}"));
    opened.unwrap().trim().parse().unwrap()
}

/// A minimal nginx configuration with only `proxy_pass`, which uses HTTP/1.0 and buffers responses.
#[test]
fn events_come_at_once_through_an_nginx_that_knows_nothing_of_them() {
    if !is_alone() {
        return;
    }
    let data = tempdir();
    let _node = ready_node(data.path(), &[]);
    let file = data.path().join("nginx.conf");
    let server = "server { listen 8080; location / { proxy_pass http://127.0.0.1:7400; } }";
    std::fs::write(&file, format!("events {{}} http {{ access_log off; {server} }}")).unwrap();
    let mut nginx = Command::new("/usr/sbin/nginx");
    nginx.args(["-g", &in_directory(data.path()), "-c"]).arg(&file);
    let _proxy = Background::start(&mut nginx);
    let plain = |path: &str| {
        let mut stream = TcpStream::connect(PROXY).ok()?;
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
        Some(stream)
    };
    until("the node answers through the proxy", || {
        let mut answer = String::new();
        plain("/readyz").is_some_and(|mut stream| {
            stream.read_to_string(&mut answer).is_ok() && answer.starts_with("HTTP/1.1 200")
        })
    });
    let (mut events, mut seen) = (plain("/events").unwrap(), String::new());
    read_until(&mut events, &mut seen, "after revision");
}
