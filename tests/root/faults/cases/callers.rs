//! Callers with access tokens, for the cases about fairness.

use crate::clock::now_us;
use kunci_api::AccessToken;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Makes a caller with this JSON as its record, and returns its access token.
pub(super) async fn make_caller(address: SocketAddr, name: &str, record: &str) -> AccessToken {
    let mut bytes = [7; 40];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    let token = AccessToken::new(&bytes);
    let hash = format!(r#"{{"caller":"{name}","sha256":"{}"}}"#, token.hash().hex());
    for (path, body) in [(format!("callers/{name}"), record), (format!("tokens/{}", token.id()), &hash)] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let ask = format!(
            "PUT /access/{path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\nconnection: close\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(ask.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    }
    token
}

/// An authenticated native connection.
pub(super) struct CallerConnection(BufReader<TcpStream>);

impl CallerConnection {
    pub(super) async fn open(address: SocketAddr, token: &AccessToken) -> Self {
        let mut connection = Self(BufReader::new(TcpStream::connect(address).await.unwrap()));
        let welcome = connection.ask(&format!("H 2 token={}\n", token.reveal())).await;
        assert!(welcome.contains("caller="), "{welcome}");
        connection
    }

    /// Sends these lines at once, and returns as many responses.
    pub(super) async fn ask(&mut self, lines: &str) -> String {
        self.0.write_all(lines.as_bytes()).await.unwrap();
        let mut answers = String::new();
        for _ in lines.lines() {
            assert!(self.0.read_line(&mut answers).await.unwrap() > 0, "the node closes after {answers}");
        }
        answers
    }
}

/// Acquires one lock after the other until their number `is_enough`, and returns how long each took. Each has to be granted.
pub(super) async fn ask_quietly(
    address: SocketAddr,
    token: AccessToken,
    is_enough: impl Fn(usize) -> bool,
) -> Vec<Duration> {
    let mut connection = CallerConnection::open(address, &token).await;
    let mut took = Vec::new();
    while !is_enough(took.len()) {
        let began = Instant::now();
        let answer = connection.ask(&format!("A quiet/{} 600 try\n", now_us())).await;
        assert!(answer.starts_with("A A quiet/"), "{answer}");
        took.push(began.elapsed());
    }
    took
}
