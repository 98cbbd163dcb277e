//! Sessions at the test server: its faults, its journal and its clock, over both protocols.

use super::*;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

const SECRET: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// A connection with a session of 30 s, on a server whose clock is frozen.
struct Holder {
    server: RunningTestServer,
    stream: BufReader<TcpStream>,
    id: String,
}

impl Holder {
    async fn start() -> Self {
        let server =
            RunningTestServer::start((Ipv4Addr::LOCALHOST, 0).into(), AccessMode::Open).await.unwrap();
        let stream = BufReader::new(TcpStream::connect(server.endpoint()).await.unwrap());
        let mut this = Self { server, stream, id: String::new() };
        this.control("clock", r#"{"frozen":true}"#).await;
        this.ask("H 3").await;
        this.id = field(&this.ask(&format!("B {SECRET} 30")).await, "session");
        this
    }

    /// Sends a line, in which `KEEP` and `OWN` stand for the two forms of the session's proof.
    async fn send(&mut self, line: &str) {
        let line = line.replace("KEEP", &format!("K {} {SECRET}", self.id));
        let line = line.replace("OWN", &format!("session={} secret={SECRET}", self.id));
        self.stream.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    async fn read(&mut self) -> String {
        let mut answer = String::new();
        timeout(Duration::from_secs(30), self.stream.read_line(&mut answer)).await.unwrap().unwrap();
        answer
    }

    async fn ask(&mut self, line: &str) -> String {
        self.send(line).await;
        self.read().await
    }

    async fn http(&self, target: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(self.server.endpoint()).await.unwrap();
        let head = "HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-type: application/json";
        let request = format!("{target} {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    async fn control(&self, name: &str, body: &str) {
        assert_begins(&self.http(&format!("POST /test/{name}"), body).await, "HTTP/1.1 200");
    }
}

fn field(line: &str, name: &str) -> String {
    let value = line.split_ascii_whitespace().find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_else(|| panic!("{line} has no {name}")).to_owned()
}

#[track_caller]
fn assert_begins(found: &str, expected: &str) {
    assert!(found.starts_with(expected), "found {found}, expected {expected}");
}

#[tokio::test]
async fn acquires_and_releases_in_a_session_get_faults_and_journal_entries() {
    let mut holder = Holder::start().await;
    holder.control("answers", r#"{"op":"acquire","do":"refuse"}"#).await;
    holder.control("answers", r#"{"op":"release","do":"refuse","resource":"r"}"#).await;
    assert_begins(&holder.ask("A r - try OWN").await, "E A r code=no_leader");
    let release = format!("R r {} OWN", field(&holder.ask("A r - try OWN").await, "lease"));
    assert_begins(&holder.ask(&release).await, "E R r code=no_leader");
    assert_begins(&holder.ask(&release).await, "R R r");

    let journal = holder.http("GET /test/journal", "").await;
    assert_eq!(journal.matches(r#""resource":"r""#).count(), 4, "{journal}");
    assert!(journal.contains("end_age_ms=") && !journal.contains(r#""answer":null"#), "{journal}");
}

#[tokio::test]
async fn a_keep_gets_the_faults_of_any_renewal() {
    let mut holder = Holder::start().await;
    holder.control("answers", r#"{"op":"renew","do":"refuse","resource":"r","count":2}"#).await;
    holder.control("answers", r#"{"op":"renew","do":"drop"}"#).await;
    assert_begins(&holder.ask("KEEP #1").await, "E K code=no_leader");
    let (keep, proof) = (format!("POST /sessions/{}/keep", holder.id), format!(r#"{{"secret":"{SECRET}"}}"#));
    assert_begins(&holder.http(&keep, &proof).await, "HTTP/1.1 503");
    holder.send("KEEP #2").await;
    for tag in ["#3", "#4"] {
        let kept = holder.ask(&format!("KEEP {tag}")).await;
        assert!(kept.starts_with("K K") && kept.trim_end().ends_with(tag), "{kept}");
    }
}

#[tokio::test]
async fn a_session_follows_the_moved_clock_and_ends_with_a_reset() {
    let mut holder = Holder::start().await;
    assert_begins(&holder.ask("A r - try OWN").await, "A A r");
    holder.control("clock", r#"{"advanceMs":29999}"#).await;
    assert_eq!(field(&holder.ask("KEEP").await, "age_ms"), "29999");
    holder.control("clock", r#"{"advanceMs":29999}"#).await;
    assert_eq!(field(&holder.ask("Q r").await, "ttl_ms"), "1");
    holder.control("clock", r#"{"advanceMs":1}"#).await;
    assert_eq!(field(&holder.read().await, "reason"), "expired");
    assert_eq!(field(&holder.ask("KEEP").await, "reason"), "session_expired");

    assert_begins(&holder.ask("B AAAAAAAAAAAAAAAAAAAAAg 30").await, "B B");
    holder.control("reset", "{}").await;
    assert!(holder.http("GET /sessions", "").await.contains(r#""sessions":[]"#));
}
