//! TLS as a node's operator sets it up: which clients get in, what the log says of the others, and how a cluster begins.

use kunci_harness::cluster::{done, until};
use kunci_harness::node::{Node, free_port};
use kunci_harness::processes::signal;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

type Connection = BufReader<StreamOwned<ClientConnection, TcpStream>>;

/// Makes an authority with certificates for two nodes and a client, and a node token.
fn certificates() -> tempfile::TempDir {
    let directory = kunci_harness::tempdir();
    for what in ["ca", "node 1 --host 127.0.0.1", "node 2 --host 127.0.0.1", "client job"] {
        done(&format!("cert {what} --dir {}", directory.path().display()));
    }
    std::fs::write(directory.path().join("node.token"), "n".repeat(40)).unwrap();
    directory
}

/// Starts a node with its certificate, and waits until its log has `ready`. `@` in a flag stands for the directory.
fn start(directory: &Path, id: u8, flags: &str, ready: &str) -> Node {
    let flags = format!("--tls-cert @node-{id}.pem --tls-key @node-{id}.key {flags}");
    let flags = if flags.contains("--peer ") { flags } else { format!("--peer 127.0.0.1:0 {flags}") };
    let flags = flags.trim().replace('@', &format!("{}/", directory.display()));
    let mut node = Node::spawn(
        &directory.join(format!("data-{id}")),
        free_port(),
        &flags.split(' ').collect::<Vec<_>>(),
    );
    node.until_logged(ready);
    node
}

fn connect(node: &Node, directory: &Path, version: &'static SupportedProtocolVersion) -> Connection {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(directory.join("ca.pem")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_file(directory.join("client-job.pem")).unwrap()],
            PrivateKeyDer::from_pem_file(directory.join("client-job.key")).unwrap(),
        )
        .unwrap();
    let session = ClientConnection::new(Arc::new(config), node.http().ip().into()).unwrap();
    let stream = TcpStream::connect(node.http()).unwrap();
    stream.set_read_timeout(Some(kunci_harness::HANG)).unwrap();
    BufReader::new(StreamOwned::new(session, stream))
}

fn ping(connection: &mut Connection) -> io::Result<bool> {
    connection.get_mut().write_all(b"P\n")?;
    let mut line = String::new();
    connection.read_line(&mut line)?;
    Ok(line.starts_with("P "))
}

#[test]
fn a_client_with_tls_1_2_is_served() {
    let directory = certificates();
    let node = start(directory.path(), 1, "", "serving clients");

    assert!(ping(&mut connect(&node, directory.path(), &TLS12)).unwrap());
}

#[test]
fn where_tls_1_3_is_required_other_clients_are_refused_and_one_line_says_why() {
    let directory = certificates();
    let node = start(directory.path(), 1, "--tls13-required", "serving clients");

    for _ in 0..20 {
        assert!(ping(&mut connect(&node, directory.path(), &TLS12)).is_err());
    }

    assert!(ping(&mut connect(&node, directory.path(), &TLS13)).unwrap());
    until("the failure is logged", || node.words().contains("it needs TLS 1.3").then_some(()));
    assert!(node.words().matches("handshake failed").count() < 10, "{}", node.words());
}

#[test]
fn a_connection_ends_when_the_authority_of_its_client_is_removed() {
    let (directory, other) = (certificates(), certificates());
    let authority = |directory: &Path| std::fs::read_to_string(directory.join("ca.pem")).unwrap();
    let trusted = directory.path().join("clients.pem");
    std::fs::write(&trusted, authority(directory.path())).unwrap();
    let node = start(directory.path(), 1, "--client-ca @clients.pem", "serving clients");
    let mut connection = connect(&node, directory.path(), &TLS13);
    assert!(ping(&mut connection).unwrap());
    let trust = |text: String, reloads: usize| {
        std::fs::write(&trusted, text).unwrap();
        signal(node.pid(), "HUP");
        until("the files are read", || {
            (node.words().matches("files of TLS as").count() == reloads).then_some(())
        });
    };

    trust(authority(other.path()) + &authority(directory.path()), 1);
    assert!(ping(&mut connection).unwrap());

    trust(authority(other.path()), 2);
    assert!(!ping(&mut connection).unwrap_or(false));
}

#[test]
fn a_secured_cluster_on_loopback_addresses_waits_for_its_operator_and_asks_for_proof() {
    let directory = certificates();
    let (path, peer) = (directory.path(), format!("127.0.0.1:{}", free_port()));
    let members = |id| format!("--peer-ca @ca.pem --peer-cert @node-{id}.pem --peer-key @node-{id}.key");
    let first = start(path, 1, &format!("{} --node-token-file @node.token", members(1)), "it waits");
    let second = start(path, 2, &format!("{} --peer {peer}", members(2)), "it waits");
    let at = |node: &Node, words: &str| {
        format!("{words} --ca @ca.pem --endpoints {}", node.http())
            .replace('@', &format!("{}/", path.display()))
    };

    done(&at(&first, "cluster init --access-token-file @node.token --admin-token-file @admin.token"));
    done(&at(&first, &format!("cluster add {peer} --access-token-file @admin.token")));

    for node in [&first, &second] {
        assert!(kunci_harness::cluster::refused(1, &at(node, "ls")).contains("doesn't prove who sends it"));
    }
}
