//! A cluster whose nodes have only IPv6 addresses.

use crate::helpers::AtNode as _;
use kunci_harness::Cluster;
use std::net::Ipv6Addr;

/// Every option takes an address in brackets, and so do both protocols.
#[test]
fn a_cluster_on_ipv6_is_formed_and_serves_over_both_protocols() {
    let nodes = Cluster::of(3).host(|_| Ipv6Addr::LOCALHOST.into()).start();

    for endpoints in [nodes.endpoints(), [0, 1, 2].map(|index| nodes.url(index)).join(",")] {
        let grant = nodes.done(&format!("acquire r --ttl 10m --json --endpoints {endpoints}")).json();
        nodes.done(&format!("release r {} --endpoints {endpoints}", grant["leaseId"].as_str().unwrap()));
    }
}
