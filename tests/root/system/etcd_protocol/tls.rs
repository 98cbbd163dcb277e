//! etcd's own client at a node that speaks TLS.

use crate::etcd_protocol::calls::PROTOCOLS;
use crate::helpers::has;
use kunci_harness::Cluster;
use kunci_harness::processes::in_directory;

/// Clients that sync their endpoints dial what the member list says.
#[test]
fn etcdctl_locks_over_tls_and_is_told_members_that_it_can_dial() {
    let mut nodes =
        Cluster::of(1).flags(PROTOCOLS).flags("--tls-cert node-1.pem --tls-key node-1.key").stopped();
    nodes.done("cert ca");
    nodes.done("cert node 1 --host 127.0.0.1");
    nodes.start_all();
    let url = format!("https://{}", nodes.address(0));
    nodes.done("cluster init --open --ca ca.pem");
    let options = format!("--endpoints {url} --cacert ca.pem --dial-timeout 2m --command-timeout 2m");
    let etcdctl = |words: &str| in_directory(nodes.directory(), "etcdctl", &format!("{options} {words}"), "");

    has(&etcdctl("member list").1, &url);
    assert_eq!(etcdctl("lock jobs echo held"), (Some(0), "held\n".to_owned()));
}
