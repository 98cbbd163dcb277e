//! `kunci test-server`: a running one, and a client that speaks lines with it.

mod faults;
mod locks;
mod process;

use kunci_harness::node::call_with;
use kunci_harness::processes::{kunci, until};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Duration;

/// How long a test waits for a line that mustn't come.
const MOMENT: Duration = Duration::from_millis(150);

/// A test server. It ends when this is dropped, which closes its standard input.
struct Server {
    process: Child,
    first_line: String,
    endpoint: String,
}

impl Server {
    fn start(flags: &str) -> Self {
        let mut process = kunci(None, &format!("test-server {flags}")).stdin(Stdio::piped()).spawn().unwrap();
        let mut first_line = String::new();
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut first_line).unwrap();
        let endpoint = field_of(&first_line, "endpoint");
        Self { process, first_line, endpoint }
    }

    /// A server whose clock only the test moves.
    fn frozen() -> Self {
        let server = Self::start("");
        server.control("clock", r#"{"frozen":true}"#);
        server
    }

    fn get(&self, path: &str, headers: &[&str]) -> Value {
        self.send("GET", path, headers, "")
    }

    fn send(&self, method: &str, path: &str, headers: &[&str], body: &str) -> Value {
        call_with(self.endpoint.parse().unwrap(), method, path, headers, body).unwrap().1
    }

    fn try_control(&self, name: &str, body: &str) -> Value {
        self.send("POST", &format!("/test/{name}"), &[], body)
    }

    fn control(&self, name: &str, body: &str) {
        let answer = self.try_control(name, body);
        assert!(answer["code"].is_null(), "{name} {body}: {answer}");
    }

    /// One field of every entry of the journal.
    fn journal(&self, field: &str) -> Vec<Value> {
        let journal = self.get("/test/journal", &[]);
        journal["entries"].as_array().unwrap().iter().map(|entry| entry[field].clone()).collect()
    }

    fn connect(&self) -> Talk {
        Talk(BufReader::new(TcpStream::connect(&self.endpoint).unwrap()))
    }

    /// A connection that is notified when its leases end. The server must name its fault-injecting address as the leader's.
    fn client(&self) -> Talk {
        let mut client = self.connect();
        client.ask("H 2", &format!("W H … leader={} …", self.endpoint));
        client
    }

    /// A connection that waits in the empty queue of `r`.
    fn waiter(&self) -> Talk {
        let mut waiter = self.client();
        waiter.send("A r 30 600 req=w owner=w");
        until("the waiter is queued", || waiter.ask("Q r", "Q …").contains("queue=1"));
        waiter
    }
}

fn field_of(first_line: &str, field: &str) -> String {
    serde_json::from_str::<Value>(first_line).unwrap()[field].as_str().unwrap().to_owned()
}

/// A connection. In expected lines `…` stands for anything, and an empty line for the connection's end.
struct Talk(BufReader<TcpStream>);

impl Talk {
    fn send(&mut self, lines: &str) {
        self.0.get_mut().write_all(format!("{lines}\n").as_bytes()).unwrap();
    }

    #[track_caller]
    fn hear(&mut self, expected: &str) -> String {
        self.0.get_ref().set_read_timeout(Some(kunci_harness::HANG)).unwrap();
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        assert!(kunci_harness::console::is_as_shown(expected, &line), "expected {expected}, found {line}");
        line
    }

    #[track_caller]
    fn hear_nothing(&mut self) {
        self.0.get_ref().set_read_timeout(Some(MOMENT)).unwrap();
        assert_eq!(self.0.fill_buf().unwrap_err().kind(), ErrorKind::WouldBlock);
    }

    #[track_caller]
    fn ask(&mut self, line: &str, expected: &str) -> String {
        self.send(line);
        self.hear(expected)
    }

    /// Returns the lease id.
    #[track_caller]
    fn acquire(&mut self, arguments: &str) -> String {
        let grant = self.ask(&format!("A {arguments}"), "A A …");
        grant.split(' ').find_map(|field| field.strip_prefix("lease=")).unwrap().to_owned()
    }
}
