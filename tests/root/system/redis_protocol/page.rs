//! Checks `docs/redis.md` against a real node.

use crate::redis_protocol::client::{Client, PROTOCOLS};
use crate::shell;
use kunci_harness::Cluster;
use kunci_harness::console::steps;

const PAGE: &str = include_str!("../../../../docs/redis.md");

#[test]
fn every_command_of_the_page_does_what_it_shows() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    // `--no-raw` makes `redis-cli` print as it does on a terminal.
    let page = PAGE.replace("-p 7400", &format!("--no-raw -p {}", nodes.address(0).port()));
    shell::check(&steps(&page), 8, |shell| {
        shell.current_dir(nodes.directory()).env("KUNCI_ENDPOINTS", nodes.endpoints())
    });
}

#[test]
fn the_page_names_every_command_of_the_protocol() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let section = PAGE.split_once("\n## Commands\n").unwrap().1.split("\n## ").next().unwrap();
    let named: Vec<&str> =
        section.split('`').skip(1).step_by(2).filter_map(|text| text.split(' ').next()).collect();
    let listed = Client::to(nodes.address(0)).ask("COMMAND LIST").to_uppercase();
    assert!(listed.contains("$KUNCI.TOKEN"), "{listed}");
    let missing: Vec<&str> = listed.split(" $").skip(1).filter(|command| !named.contains(command)).collect();
    assert_eq!(missing, [""; 0]);
}
