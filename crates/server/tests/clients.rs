//! One address for clients: each connection gets the protocol that it began with.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use kunci_harness::http_node::Node;
use kunci_harness::{finished, virtual_time};
use kunci_replica::Member;
use kunci_server::clients::{self, ClientTls, ClientTlsFiles};
use kunci_server::http::{HttpLimits, HttpServer};
use kunci_server::native::{NativeLimits, NativeServer};
use kunci_server::protocols::ProtocolSettings;
use kunci_types::ReplicationMode;
use rustls::pki_types::{CertificateDer, ServerName};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

/// Sends the pieces with pauses between them, and takes what comes back until the connection ends.
async fn answer(node: &Node, pieces: &[&[u8]]) -> Vec<u8> {
    let mut stream = TcpStream::connect(node.address).await.unwrap();
    for piece in pieces {
        stream.write_all(piece).await.unwrap();
        sleep(Duration::from_millis(20)).await;
    }
    // Over HTTP a half-close means that the client is gone, so an HTTP request asks the server to close instead.
    if !pieces.concat().starts_with(b"GET ") {
        stream.shutdown().await.unwrap();
    }
    let mut answer = Vec::new();
    finished(stream.read_to_end(&mut answer)).await.unwrap();
    answer
}

#[virtual_time::test]
async fn a_connection_speaks_what_it_began_with() {
    let node = Node::start().await;
    let get = b"GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    for pieces in [&[&get[..]][..], &[b"G", b"E", &get[2..]]] {
        assert!(answer(&node, pieces).await.starts_with(b"HTTP/1.1 200 OK\r\n"));
    }
    for pieces in [&[&b"P #1\nQ k #2\n"[..]][..], &[b"P", b" ", b"#1\nQ k #2\n"]] {
        let lines = String::from_utf8(answer(&node, pieces).await).unwrap();
        let tags: Vec<_> = lines.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(tags, ["#1", "#2"], "{lines}");
    }
    node.stop().await;
}

#[virtual_time::test]
async fn another_protocol_is_refused_in_its_own_words() {
    let node = Node::start().await;
    let redis = answer(&node, &[b"*1\r\n$4\r\nPING\r\n"]).await;
    assert!(redis.starts_with(b"-ERR ") && redis.ends_with(b"\r\n"));
    let http2 = answer(&node, &[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]).await;
    // After any frame of HTTP/2, gRPC's clients would take the connection for usable.
    assert!(http2.starts_with(b"HTTP/1.1 400 "), "{http2:?}");
    for other in [&b"\x16\x03\x01\x02\x00"[..], b"hello\n", b"\n", b"{}"] {
        let answer = String::from_utf8(answer(&node, &[other]).await).unwrap();
        assert!(answer.starts_with("E ? code=invalid ") && answer.contains("HTTP/1.1"), "{answer}");
    }
    node.stop().await;
}

/// On the address that all clients share, a silent connection delays nobody and is closed in time.
#[virtual_time::test]
async fn silent_connections_time_out_and_delay_no_other_client() {
    let limits =
        HttpLimits { head_within: Duration::from_millis(700), connections_max: 8, ..HttpLimits::default() };
    let node = Node::start_with(limits).await;
    let began = Instant::now();
    let mut silent = Vec::new();
    for _ in 0..64 {
        silent.push(node.connect().await);
    }
    assert_eq!(node.get("/livez").await.status, 200);
    for connection in &mut silent {
        connection.closed().await;
    }
    assert!(began.elapsed() < Duration::from_secs(3));
    node.stop().await;
}

/// A peer that begins a TLS handshake and then says nothing delays no other client.
#[virtual_time::test]
async fn silent_handshakes_hold_up_no_other() {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let directory = kunci_harness::tempdir();
    let (cert, key) = (directory.path().join("cert"), directory.path().join("key"));
    std::fs::write(&cert, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let tls = ClientTls::load(ClientTlsFiles {
        cert,
        key,
        client_ca: None,
        is_client_cert_required: false,
        is_tls13_required: false,
    });
    let listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
    let address = listener.address();
    let http = HttpServer::new(HttpLimits::default(), Member::default(), ReplicationMode::Quorum);
    let native = NativeServer::new(NativeLimits::default(), Member::default(), ReplicationMode::Quorum);
    let stop = CancellationToken::new();
    let serving = tokio::spawn(clients::serve(
        listener,
        Some(tls.unwrap()),
        ProtocolSettings::default(),
        http,
        native,
        stop.clone(),
    ));

    let mut silent = Vec::new();
    for _ in 0..400 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"\x16\x03\x01\x02\x00").await.unwrap();
        silent.push(stream);
    }
    let answer = virtual_time::promptly(get_over_tls(address, made.cert.der().clone())).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"));
    drop(silent);
    stop.cancel();
    finished(serving).await.unwrap();
}

async fn get_over_tls(address: std::net::SocketAddr, authority: CertificateDer<'static>) -> String {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(authority).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap();
    stream.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}
