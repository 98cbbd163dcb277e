//! `kunci elect`: what the sidecar reports, and when.

use kunci_harness::node::call;
use kunci_harness::processes::{Background, is_alive, pids};
use kunci_harness::server::{Server, deaf_pair, kunci, signal};
use kunci_harness::{HANG, free_port, tempdir, until};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// A running `kunci elect r`, in a directory of its own; killed when dropped.
struct Elector {
    process: Background,
    address: SocketAddr,
    directory: TempDir,
}

impl Elector {
    fn start(server: &Server, options: &str, [on_gain, on_loss]: [&str; 2]) -> Self {
        Self::with_hooks(server, options, &["--stop-first=false", "--on-gain", on_gain, "--on-loss", on_loss])
    }

    fn with_hooks(server: &Server, options: &str, hooks: &[&str]) -> Self {
        let (address, directory) = (SocketAddr::from(([127, 0, 0, 1], free_port())), tempdir());
        let mut command = kunci(&format!("elect r --listen {address} {options}"));
        command.args(server.option("native")).args(hooks);
        let process = Background::start(command.current_dir(&directory));
        process.until_said("serving at");
        Self { process, address, directory }
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.directory.path().join(file)).unwrap_or_default()
    }

    fn leader(&self) -> (u16, Value) {
        call(self.address, "GET", "/leader", None).unwrap()
    }

    fn until_it_leads(&self) {
        until("it leads", || self.leader().0 == 200);
    }

    fn send(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    /// The names of its events from now on, without `state`.
    fn changes(&self) -> impl Iterator<Item = String> + use<> {
        let lines = BufReader::new(self.send("GET /events HTTP/1.0\r\n\r\n")).lines().map(Result::unwrap);
        let names = lines.filter_map(|line| line.strip_prefix("event: ").map(str::to_owned));
        // The limit ends a test whose change never comes.
        names.take(200).filter(|name| name != "state")
    }
}

fn status_of(mut stream: &TcpStream) -> u16 {
    let mut begin = *b"HTTP/1.1 200";
    stream.read_exact(&mut begin).unwrap();
    str::from_utf8(&begin[9..]).unwrap().parse().unwrap()
}

const NOTING: [&str; 2] =
    ["echo gain $KUNCI_FENCING_TOKEN >> hooks", "echo loss $KUNCI_FENCING_TOKEN >> hooks"];

#[test]
fn at_term_a_leader_steps_down_and_keeps_the_lock_until_on_loss_has_ended() {
    let server = Server::start();
    let slow = "echo begun > hooks; until [ -e go ]; do sleep 0.02; done";
    let mut first = Elector::start(&server, "--owner a --ttl 5m --grace 1m", ["true", slow]);
    first.until_it_leads();
    let second = Elector::start(&server, "--owner b", NOTING);
    until("it follows", || second.leader().1["holder"] == "a" && server.status("r")["queueLength"] == 1);
    let mut changes = second.changes();
    assert_eq!(changes.next().unwrap(), "loss");

    first.process.signal("TERM");
    until("--on-loss runs", || first.read("hooks") == "begun\n");
    assert_eq!((first.leader().0, second.leader().0), (503, 503));
    assert_eq!(server.status("r")["holder"], "a");
    std::fs::write(first.directory.path().join("go"), "").unwrap();

    assert_eq!(first.process.wait(), Some(0));
    assert_eq!(changes.next().unwrap(), "gain");
    until("--on-gain has run", || second.read("hooks") == "gain 4\n");
    server.force("r");
    assert_eq!(changes.take(2).collect::<Vec<_>>(), ["loss", "gain"]);
    until("both hooks have run", || second.read("hooks") == "gain 4\nloss 4\ngain 6\n");
}

#[test]
fn without_an_answer_a_leader_steps_down_before_its_lease_ends() {
    let server = Server::start();
    let elector = Elector::start(&server, "--ttl 12s --grace 5s", NOTING);
    until("it leads", || elector.read("hooks") == "gain 1\n");
    let ends_at = Instant::now() + Duration::from_millis(server.status("r")["remainingMs"].as_u64().unwrap());

    server.pause();

    until("--on-loss has run", || elector.read("hooks") == "gain 1\nloss 1\n");
    assert!(Instant::now() < ends_at);
    assert_eq!(elector.leader().0, 503);
    signal(server.pid(), "CONT");
    elector.until_it_leads();
    assert!(elector.leader().1["fencingToken"].as_u64() > Some(1));
}

#[test]
fn a_request_that_waited_through_a_pause_is_not_told_that_it_leads() {
    let server = Server::start();
    let elector = Elector::start(&server, "--ttl 3s", NOTING);
    elector.until_it_leads();
    let mut begun = elector.send("GET /leader HTTP/1.0\r\n");
    elector.process.signal("STOP");
    server.hold("--ttl 10m");
    begun.write_all(b"\r\n").unwrap();

    elector.process.signal("CONT");

    assert_eq!(status_of(&begun), 503);
    until("--on-loss has run", || elector.read("hooks").contains("loss"));
}

#[test]
fn a_hanging_on_gain_is_killed_and_the_lease_is_renewed_during_a_hanging_on_loss() {
    let server = Server::start();
    let hooks = [&deaf_pair("pids".as_ref()), "echo $$ >> pids; exec sleep 600"];
    let mut elector = Elector::start(&server, "--ttl 6s --gain-timeout 3500ms", hooks);
    let hooks = pids(&elector.directory.path().join("pids"), 3);

    assert_eq!(server.ask("native", "acquire r --wait 7s").code, Some(1));

    assert_eq!(hooks.iter().map(|pid| is_alive(*pid)).collect::<Vec<_>>(), [false, false, true]);
    let log = elector.process.said();
    assert!(log.contains("no longer leading r: --on-gain got KILL after 3.5s"), "{log}");
    assert!(log.contains("--on-loss takes longer than the --grace of 1.5s"), "{log}");
    signal(hooks[2], "KILL");
    assert_eq!(elector.process.wait(), Some(76));
}

#[test]
fn without_on_loss_the_lock_is_kept_for_the_time_that_a_client_was_promised() {
    let server = Server::start();
    for (hooks, name) in [(&[][..], "TERM"), (&["--on-loss="], "INT")] {
        let mut elector = Elector::with_hooks(&server, "--ttl 6s", hooks);
        elector.until_it_leads();
        let promised =
            Instant::now() + Duration::from_millis(elector.leader().1["remainingMs"].as_u64().unwrap());

        elector.process.signal(name);

        until("the lock is free", || server.is_free("r"));
        assert!(Instant::now() >= promised, "{name}");
        assert_eq!(elector.process.wait(), Some(0));
    }

    // The sidecar exits long before its promise is over.
    for (hooks, is_free) in [(&["--on-loss="][..], true), (&[], false)] {
        let mut elector = Elector::with_hooks(&server, "--ttl 1h", hooks);
        elector.until_it_leads();
        elector.process.signal("TERM");
        assert_eq!((elector.process.wait(), server.is_free("r")), (Some(0), is_free));
    }
}

#[test]
fn a_forced_leader_without_on_loss_lets_go_only_when_its_promise_is_over() {
    let server = Server::start();
    let elector = Elector::with_hooks(&server, "--ttl 6s", &[]);
    elector.until_it_leads();
    let promised =
        Instant::now() + Duration::from_millis(elector.leader().1["remainingMs"].as_u64().unwrap());

    server.done(&format!("force-release r --token {} --reason stuck", server.status("r")["fencingToken"]));

    assert!(Instant::now() >= promised);
}

#[test]
fn a_loss_ends_on_gain_and_a_failed_on_gain_ends_the_lead() {
    let server = Server::start();
    let on_gain = "[ -e pids ] && exit 3; echo $$ > pids; exec sleep 600";
    let elector = Elector::start(&server, "--gain-timeout 10m", [on_gain, NOTING[1]]);
    let hook = pids(&elector.directory.path().join("pids"), 1)[0];

    server.force("r");

    until("it has led twice", || elector.read("hooks").starts_with("loss 1\nloss 3\n"));
    assert!(!is_alive(hook));
    assert!(elector.process.said().contains("--on-gain failed (exit status: 3)"));
    // A retry can't fix a TTL that is too long, so the command exits.
    assert_eq!(Elector::start(&server, "--ttl 100h", NOTING).process.wait(), Some(1));
}

#[test]
fn silent_and_many_clients_keep_nobody_from_an_answer() {
    let server = Server::start();
    let elector = Elector::start(&server, "", NOTING);
    elector.until_it_leads();
    let events = || elector.send("GET /events HTTP/1.0\r\n\r\n");
    let streams: Vec<_> = (0..64).map(|_| events()).collect();
    assert!(streams.iter().all(|stream| status_of(stream) == 200));

    let mut silent = Vec::new();
    for _ in 0..3 {
        silent.extend((0..50).map(|_| elector.send("")));
        assert_eq!(elector.leader().0, 200);
    }

    silent[0].set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    assert_eq!(silent[0].read(&mut [0]).unwrap(), 0, "the oldest has made room");
    assert_eq!(status_of(&events()), 429);
    drop(streams);
    until("a stream is free again", || status_of(&events()) == 200);
    for (request, status) in [
        ("GET /leader HTTP/1.1\r\nHost: rebound.example", 403),
        ("POST /leader HTTP/1.0", 405),
        ("GET / HTTP/1.0", 404),
        ("\0", 400),
    ] {
        assert_eq!(status_of(&elector.send(&format!("{request}\r\n\r\n"))), status, "{request}");
    }
}
