//! A cluster whose nodes have only IPv6 addresses.

use kunci_harness::cluster::{cluster, done, until};
use kunci_harness::node::{Node, free_port};
use serde_json::Value;
use std::net::{Ipv6Addr, SocketAddr};

/// Every option takes an address in brackets, and so do both protocols.
#[test]
fn a_cluster_on_ipv6_is_formed_and_serves_over_both_protocols() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = ["a", "b", "c"].map(|name| {
        let [listen, peer] = [(); 2].map(|()| SocketAddr::from((Ipv6Addr::LOCALHOST, free_port())));
        let flags = ["--peer", &peer.to_string(), "--wait-for-cluster"];
        let node = Node::spawn_at(&directory.path().join(name), listen, &flags);
        until("it answers", || cluster(node.http()));
        (node, peer)
    });
    let addresses = nodes.each_ref().map(|(node, _)| node.http().to_string());
    done(&format!("cluster init --open --endpoints {}", addresses[0]));
    for (_, peer) in &nodes[1..] {
        done(&format!("cluster add {peer} --endpoints {}", addresses[0]));
    }

    let urls = addresses.each_ref().map(|address| format!("http://{address}"));
    for endpoints in [addresses.join(","), urls.join(",")] {
        let grant: Value =
            serde_json::from_str(&done(&format!("acquire r --json --endpoints {endpoints}"))).unwrap();
        let lease_id = grant["leaseId"].as_str().unwrap();
        done(&format!("release r {lease_id} --endpoints {endpoints}"));
    }
}
