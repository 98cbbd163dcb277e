//! Which connections are served: disabled protocols, limits, TLS, web pages, a stop.

use crate::foreign::support::{Resp, WholeNode, grant_over_grpc, protocols};
use kunci_core::command::{AccessChange, ChangeAccess, Command};
use kunci_harness::http_node::{connect, until};
use kunci_harness::virtual_time;
use kunci_server::clients::{ClientTls, ClientTlsFiles};
use kunci_server::protocols::ProtocolSettings;
use kunci_types::{AccessMode, CallerName, CallerRecord, Identity, RoleName};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::{PrivateKeyDer, ServerName};
use serde_json::{Value, json};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[virtual_time::test]
async fn the_protocols_for_redis_and_etcd_are_closed_unless_they_are_opened() {
    let node = WholeNode::start_with(ProtocolSettings::default(), None).await;
    let redis = node.last_words(PING).await;
    assert!(redis.starts_with("-ERR the redis protocol") && redis.contains("--protocols"), "{redis}");
    assert!(node.last_words(PREFACE).await.contains("add etcd to its setting protocols"));
    let gateway = node.call("POST", "/v3/lease/grant", json!({"TTL": 30})).await;
    assert!(gateway.is(404, "not_found") && gateway.text.contains("add etcd"), "{}", gateway.text);
    node.stop().await;
}

#[virtual_time::test]
async fn a_node_without_its_own_protocols_can_still_be_operated() {
    let node = WholeNode::start_with(protocols("etcd"), None).await;
    let native = node.last_words(b"P\n").await;
    assert!(native.starts_with("E ") && native.contains("--protocols"), "{native}");
    for path in ["/", "/locks", "/locks/a", "/events", "/closures"] {
        let refused = node.get(path).await;
        assert!(
            refused.is(404, "not_found") && refused.text.contains("add http"),
            "{path}: {}",
            refused.text
        );
        assert_eq!(refused.headers["connection"], "close");
    }
    for path in
        ["/livez", "/readyz", "/metrics", "/cluster", "/policy", "/access", "/whoami", "/audit", "/version"]
    {
        assert_eq!(node.get(path).await.status, 200, "{path}");
    }
    assert_eq!(grant_over_grpc(TcpStream::connect(node.address).await.unwrap()).await, "0");
    node.stop().await;
}

#[virtual_time::test]
async fn a_protocol_that_is_full_leaves_the_others_open() {
    let settings = ProtocolSettings {
        redis_connections_max: 1,
        etcd_connections_max: 1,
        ..protocols("http,redis,etcd")
    };
    let node = WholeNode::start_with(settings, None).await;
    let mut first = node.redis().await;
    assert_eq!(first.say("PING").await, "+PONG");
    let refused = node.last_words(PING).await;
    assert!(
        refused.starts_with("-ERR max number of clients") && refused.contains("redis_connections_max"),
        "{refused}"
    );

    let mut grpc = connect(node.address).await;
    grpc.send(str::from_utf8(PREFACE).unwrap()).await;
    let shows = async |line: &str| node.get("/metrics").await.text.contains(line);
    until("it is served", async || shows("kunci_connections{protocol=\"etcd\"} 1\n").await).await;
    assert!(node.last_words(PREFACE).await.contains("etcd_connections_max"));
    assert!(shows("kunci_limits_hit_total{limit=\"redis_connections\"} 1\n").await);

    drop((first, grpc));
    until("its place is free", async || node.redis().await.say("PING").await == "+PONG").await;
    node.stop().await;
}

#[virtual_time::test]
async fn the_gateway_takes_512_kib_and_refuses_more_as_etcd_does() {
    let node = WholeNode::start().await;
    let head = |bytes: usize| {
        format!(
            "POST /v3/lease/grant HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: {bytes}\r\n\r\n"
        )
    };
    let body = format!("{{\"TTL\":30{}}}", " ".repeat(500_000));

    let taken = node.last_words(format!("{}{body}", head(body.len())).as_bytes()).await;
    let refused = node.last_words(head((512 << 10) + 1).as_bytes()).await;

    assert!(taken.starts_with("HTTP/1.1 200"), "{taken}");
    assert!(refused.contains("etcdserver: request is too large"), "{refused}");
    node.stop().await;
}

#[virtual_time::test]
async fn the_status_of_etcd_has_a_size_that_etcdctl_can_divide_by() {
    let node = WholeNode::start().await;

    let status = node.call("POST", "/v3/maintenance/status", json!({})).await.body;

    assert_eq!((&status["dbSize"], &status["dbSizeInUse"]), (&json!("1"), &json!("1")), "{status}");
    node.stop().await;
}

#[virtual_time::test]
async fn a_web_page_cannot_use_the_gateway_nor_a_client_the_path_of_the_link() {
    let node = WholeNode::start().await;
    let grant = async |headers: &str| {
        let mut connection = connect(node.address).await;
        let head = "POST /v3/lease/grant HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n";
        connection.send(&format!("{head}{headers}\r\n{{\"TTL\":30}}")).await;
        connection.reply().await.status
    };
    assert_eq!(
        grant("content-type: application/x-www-form-urlencoded\r\n").await,
        200,
        "as curl -d sends it"
    );
    assert_eq!(grant("origin: https://evil.example\r\ncontent-type: application/json\r\n").await, 403);
    assert_eq!(grant("origin: http://localhost:3000\r\ncontent-type: text/plain\r\n").await, 415);
    assert!(node.get("/metrics").await.text.contains("\nkunci_sessions 1\n"));
    for path in ["/link/keys", "/link/key-batch"] {
        assert!(node.call("POST", path, Value::Null).await.is(404, "not_found"));
    }
    node.stop().await;
}

#[virtual_time::test]
async fn a_stop_ends_the_clients_that_wait() {
    let node = WholeNode::start().await;
    let (mut idle, mut waiting) = (node.redis().await, node.redis().await);
    assert_eq!(idle.say("PING").await, "+PONG");
    waiting.send("BLPOP signal 0").await;
    let mut watching = connect(node.address).await;
    let watch = json!({"create_request": {"key": "YQ=="}});
    watching.send(&kunci_harness::http_node::request("POST", "/v3/watch", &watch)).await;
    until("both wait", async || node.get("/metrics").await.text.contains("\nkunci_key_watches 2\n")).await;

    let began = tokio::time::Instant::now();
    node.stop().await;

    assert!(began.elapsed().as_secs() < 5, "they were cut off, not ended: {:?}", began.elapsed());
    assert_eq!(idle.answer().await, "");
}

/// An authority, and a node whose certificate it has signed.
struct SecuredNode {
    node: WholeNode,
    authority: CertifiedIssuer<'static, KeyPair>,
    _files: TempDir,
}

impl SecuredNode {
    async fn start() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let (files, pair) = (kunci_harness::tempdir(), KeyPair::generate().unwrap());
        let own = CertificateParams::new(vec!["localhost".to_owned()])
            .unwrap()
            .signed_by(&pair, &authority)
            .unwrap();
        let texts = [("cert", own.pem()), ("key", pair.serialize_pem()), ("ca", authority.pem())];
        let [cert, key, ca] = texts.map(|(name, text)| {
            std::fs::write(files.path().join(name), text).unwrap();
            files.path().join(name)
        });
        let tls = ClientTls::load(ClientTlsFiles {
            cert,
            key,
            client_ca: Some(ca),
            is_client_cert_required: false,
            is_tls13_required: false,
        });
        let node = WholeNode::start_with(protocols("http,redis,etcd"), Some(tls.unwrap())).await;
        Self { node, authority, _files: files }
    }

    /// Connects, offers these protocols, and shows a certificate with this name if there is one.
    async fn connect(&self, offered: &[&str], name: Option<&str>) -> TlsStream<TcpStream> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(self.authority.der().clone()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(roots);
        let mut config = if let Some(name) = name {
            let pair = KeyPair::generate().unwrap();
            let own = CertificateParams::new(vec![name.to_owned()])
                .unwrap()
                .signed_by(&pair, &self.authority)
                .unwrap();
            let key = PrivateKeyDer::try_from(pair.serialize_der()).unwrap();
            builder.with_client_auth_cert(vec![own.der().clone()], key).unwrap()
        } else {
            builder.with_no_client_auth()
        };
        config.alpn_protocols = offered.iter().map(|name| name.as_bytes().to_vec()).collect();
        let stream = TcpStream::connect(self.node.address).await.unwrap();
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(ServerName::try_from("localhost").unwrap(), stream).await.unwrap()
    }
}

#[virtual_time::test]
async fn under_tls_grpc_gets_http2_and_a_browser_does_not() {
    let secured = SecuredNode::start().await;
    assert!(secured.node.last_words(PING).await.contains("use rediss://"));
    assert!(secured.node.last_words(PREFACE).await.contains("this node speaks TLS"));

    assert_eq!(Resp::on(secured.connect(&[], None).await).say("SET a v NX PX 60000").await, "+OK");
    assert_eq!(grant_over_grpc(secured.connect(&["h2"], None).await).await, "0");
    let browser = secured.connect(&["h2", "http/1.1"], None).await;
    assert_eq!(browser.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    drop(browser);
    secured.node.stop().await;
}

#[virtual_time::test]
async fn a_certificate_proves_a_client_of_either_protocol() {
    let secured = SecuredNode::start().await;
    let replica = secured.node.replica().await;
    let record = CallerRecord {
        roles: [RoleName::from_log("admin")].into(),
        identities: [Identity::from_log("dns:job.corp")].into(),
        ..CallerRecord::default()
    };
    let caller = AccessChange::PutCaller { caller: CallerName::from_log("job"), record };
    let changes = vec![caller, AccessChange::SetMode(AccessMode::Required)];
    replica.propose(Command::ChangeAccess(ChangeAccess { replaces: None, changes })).await.unwrap();

    for (name, redis) in [(Some("job.corp"), "+OK"), (Some("other.corp"), "-NOAUTH"), (None, "-NOAUTH")] {
        let said = Resp::on(secured.connect(&[], name).await).say("SET a v PX 60000").await;
        assert!(said.starts_with(redis), "{name:?}: {said}");
        let status = grant_over_grpc(secured.connect(&["h2"], name).await).await;
        assert_eq!(status == "0", redis == "+OK", "{name:?}: {status}");
    }
    secured.node.stop().await;
}
