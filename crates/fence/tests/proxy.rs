//! Tests the fence proxy in this process, mainly how long a request with an old fencing token can delay one with a newer token.
#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_fence::proxy::{Proxy, ProxySettings};
use kunci_harness::finished;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

/// A fake upstream that answers once it has read the whole request. For paths under `/endless` the response never ends.
async fn serve(mut stream: TcpStream) {
    let (reading, mut writing) = stream.split();
    let mut lines = BufReader::new(reading);
    loop {
        let (mut head, mut length) = (String::new(), 0);
        while !head.ends_with("\r\n\r\n") {
            let line = head.len();
            if lines.read_line(&mut head).await.unwrap_or(0) == 0 {
                return;
            }
            if let Some(value) = head[line..].to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
        }
        if lines.read_exact(&mut vec![0; length]).await.is_err() {
            return;
        }
        if !head.starts_with("PUT /endless") {
            writing.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            continue;
        }
        writing.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await.unwrap();
        while writing.write_all(b"1\r\nx\r\n").await.is_ok() {
            sleep(Duration::from_millis(50)).await;
        }
        return;
    }
}

/// Starts a proxy in front of the fake upstream, and returns its address and its admin address.
async fn start(directory: &tempfile::TempDir) -> (SocketAddr, SocketAddr) {
    start_with(directory, "").await
}

async fn start_with(directory: &tempfile::TempDir, more: &str) -> (SocketAddr, SocketAddr) {
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (gate, file) = (directory.path().join("gate"), directory.path().join("fence.toml"));
    let settings = format!(
        "listen = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\nupstream = 'http://{}'\ngate = '{}'\n\
         [times]\nconnect_ms_max = 30000\nsuperseded_ms_max = 1000\nsettle_ms = 100\n{more}",
        service.local_addr().unwrap(),
        gate.display()
    );
    std::fs::write(&file, settings).unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = service.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    let proxy = Proxy::start(ProxySettings::read(&file).unwrap()).await.unwrap();
    let addresses = (proxy.address().unwrap(), proxy.admin_address().unwrap());
    tokio::spawn(proxy.run(std::future::pending()));
    addresses
}

/// Sends the head of a write.
async fn put(to: SocketAddr, path: &str, token: u64, length: usize) -> TcpStream {
    let mut stream = TcpStream::connect(to).await.unwrap();
    let head = format!(
        "PUT {path} HTTP/1.1\r\nhost: h\r\nx-kunci-resource: r\r\nx-kunci-token: {token}\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// Sends a write with a newer token, and returns the status line of the response.
async fn successor(to: SocketAddr) -> String {
    let stream = put(to, "/x", 2, 0).await;
    let mut line = String::new();
    finished(BufReader::new(stream).read_line(&mut line)).await.unwrap();
    line
}

/// The old holder sends each byte of its body before the stall timeout, but never finishes the body.
#[tokio::test]
async fn an_old_holder_that_sends_a_byte_now_and_then_does_not_keep_its_successor_out() {
    let directory = kunci_harness::tempdir();
    let (proxy, _) = start(&directory).await;
    let mut older = put(proxy, "/slow", 1, 1_000_000).await;
    tokio::spawn(async move {
        while older.write_all(b"x").await.is_ok() {
            sleep(Duration::from_millis(50)).await;
        }
    });
    sleep(Duration::from_millis(200)).await;

    assert!(successor(proxy).await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn an_old_holder_that_reads_an_answer_without_end_does_not_keep_its_successor_out() {
    let directory = kunci_harness::tempdir();
    let (proxy, _) = start(&directory).await;
    let mut older = put(proxy, "/endless", 1, 0).await;
    let mut begun = [0; 64];
    older.read_exact(&mut begun).await.unwrap();
    let reading = tokio::spawn(async move { older.read_to_end(&mut Vec::new()).await });

    assert!(successor(proxy).await.starts_with("HTTP/1.1 200"));

    // The old holder's response is cut off, and doesn't look complete.
    drop(finished(reading).await);
}

#[tokio::test]
async fn a_connection_too_many_is_told_so_and_the_others_go_on() {
    let directory = kunci_harness::tempdir();
    let (proxy, _) = start_with(&directory, "[limits]\nconnections_max = 2\n").await;
    let _idle = TcpStream::connect(proxy).await.unwrap();
    let mut second = BufReader::new(put(proxy, "/x", 2, 0).await);
    let mut answer = String::new();
    finished(second.read_line(&mut answer)).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    // The connection's slot is free only once the proxy has closed its side too.
    second.get_mut().shutdown().await.unwrap();
    finished(second.read_to_string(&mut answer)).await.unwrap();
    let held = put(proxy, "/slow", 3, 1).await;

    assert!(successor(proxy).await.starts_with("HTTP/1.1 503"));

    drop(held);
}

/// Idle connections to the admin port must not keep operators out.
#[tokio::test]
async fn the_admin_port_answers_once_and_hangs_up() {
    let directory = kunci_harness::tempdir();
    let (_, admin) = start(&directory).await;
    let mut stream = TcpStream::connect(admin).await.unwrap();

    stream.write_all(&b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(2)).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();

    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok\n"), "{answer}");
    assert_eq!(answer.matches("HTTP/1.1").count(), 1, "the second request is answered too: {answer}");
}
