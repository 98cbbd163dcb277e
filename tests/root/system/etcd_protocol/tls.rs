//! etcd's own client at a node that speaks TLS.

use crate::etcd_protocol::node::PROTOCOLS;
use kunci_harness::cluster::{until, words};
use kunci_harness::node::{Node, free_port};
use std::process::Command;

/// Clients that sync their endpoints dial what the member list says.
#[test]
fn etcdctl_locks_over_tls_and_is_told_members_that_it_can_dial() {
    let directory = tempfile::tempdir().unwrap();
    let run = |program: &str, arguments: &str| {
        Command::new(program).args(arguments.split(' ')).current_dir(directory.path()).output().unwrap()
    };
    for made in ["cert ca", "cert node 1 --host 127.0.0.1"] {
        assert!(run(kunci_harness::program(), made).status.success());
    }
    let [cert, key] =
        ["node-1.pem", "node-1.key"].map(|name| directory.path().join(name).display().to_string());
    let flags = [PROTOCOLS, ["--peer", "127.0.0.1:0"], ["--tls-cert", &cert], ["--tls-key", &key]].concat();
    let node = Node::spawn(&directory.path().join("data"), free_port(), &flags);
    let url = format!("https://{}", node.http());
    let etcdctl = |arguments: &str| run("etcdctl", &format!("--endpoints {url} --cacert ca.pem {arguments}"));

    let members =
        until("the node serves", || Some(etcdctl("member list")).filter(|ran| ran.status.success()));
    let locked = etcdctl("lock jobs echo held");

    assert!(words(&members).contains(&url), "{}", words(&members));
    assert_eq!(words(&locked).trim(), "held");
}
