//! The commands of docs/etcd.md run, and say what the page shows.

use crate::etcd_protocol::calls::PROTOCOLS;
use crate::shell;
use kunci_harness::Cluster;
use kunci_harness::console::steps;

#[test]
fn each_command_of_the_page_says_what_the_page_shows() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let page = include_str!("../../../../docs/etcd.md").replace("127.0.0.1:7400", &nodes.endpoints());
    let steps = steps(&page);
    assert_eq!(steps[0].command, format!("kunci server {PROTOCOLS}"));
    shell::check(&steps[1..], 1, |shell| shell.env("KUNCI_ENDPOINTS", nodes.endpoints()));
}
