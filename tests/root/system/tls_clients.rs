//! curl and OpenSSL as clients of a node that requires TLS and client certificates.

use kunci_harness::node::Node;
use kunci_harness::processes::{in_directory, signal};
use kunci_harness::{free_port, tempdir, until};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// Guarantee S10 (access control): over TLS a node proves who it is. With a certificate authority for clients, it admits no
/// client without a certificate.
#[test]
fn clients_speak_tls_and_prove_themselves_where_the_node_wants_it() {
    let directory = tempdir();
    let kunci = |arguments: &str| in_directory(directory.path(), kunci_harness::program(), arguments, "");
    for made in ["cert ca", "cert node 1 --host 127.0.0.1", "cert client jobs/report"] {
        assert_eq!(kunci(made).0, Some(0), "{made}: {}", kunci(made).1);
    }
    let [certificate, key, authority] =
        ["node-1.pem", "node-1.key", "ca.pem"].map(|name| directory.path().join(name).display().to_string());
    let tls = ["--peer", "127.0.0.1:0", "--tls-cert", &certificate, "--tls-key", &key];
    let proof = ["--client-ca", &authority, "--client-cert-required"];
    let mut node = Node::spawn(&directory.path().join("data"), free_port(), &[&tls[..], &proof[..]].concat());
    let address = node.http();
    let until_said = |words: &str| until(words, || node.words().contains(words));
    until_said("serving clients on ");

    let curl = |arguments: &str| in_directory(directory.path(), "curl", &format!("-sS {arguments}"), "");
    let own = "--cert client-jobs-report.pem --key client-jobs-report.key";
    let (code, said) = curl(&format!("--cacert ca.pem {own} https://{address}/locks/a"));
    assert!(code == Some(0) && said.contains("\"held\":false"), "{said}");
    assert_ne!(curl(&format!("--cacert ca.pem https://{address}/livez")).0, Some(0), "without a certificate");
    assert_ne!(
        curl(&format!("{own} https://{address}/livez")).0,
        Some(0),
        "the node's authority isn't the system's"
    );
    assert!(curl(&format!("http://{address}/livez")).1.contains("tls_required"));
    let (mut plain, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
    plain.write_all(b"A a 30 try\n").unwrap();
    plain.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("E ? code=tls_required applied=no "), "{answer}");

    // The native protocol over TLS, with more lines than one packet holds. The last line makes the node end the
    // connection.
    let connect =
        format!("s_client -quiet -connect {address} -CAfile ca.pem -alpn kunci/1 {own}").replace("--", "-");
    let asked: String = (0..2_000).map(|number| format!("Q {} #{number}\n", "r".repeat(200))).collect();
    let lines =
        in_directory(directory.path(), "openssl", &connect, &format!("{asked}P #2000\nGET / HTTP/1.1\n")).1;
    assert!(lines.contains(" #1999\n") && lines.contains("P P at="), "{lines:.300}");

    // The node uses a new certificate without a restart.
    assert_eq!(kunci("cert node 1 --host localhost --host 127.0.0.1 --replace").0, Some(0));
    signal(node.pid(), "HUP");
    until_said("new connections with clients go by the files of TLS as they are now");
    let by_name = format!("--cacert ca.pem {own} https://localhost:{}/livez", address.port());
    assert_eq!(curl(&by_name).0, Some(0), "{}", curl(&by_name).1);
    signal(node.pid(), "TERM");
    assert_eq!(node.wait().code(), Some(0), "{}", node.words());
}
