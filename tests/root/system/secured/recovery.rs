//! Brings a secured cluster back from one surviving server, as docs/lost-quorum.md shows.

use super::advice::section;
use super::site::{HOSTS, Site, server};
use crate::helpers::has;
use kunci_harness::console::steps;
use kunci_harness::small_disk::SmallDisk;

const PAGE: &str = include_str!("../../../../docs/lost-quorum.md");
const AT_SURVIVOR: &str = "--endpoints db2:7400";

#[test]
fn node_2_alone_recovers_on_a_mounted_volume_and_without_the_key_of_the_authority() {
    let mut site = Site::started("recovery");
    site.stop("db2");
    let _disk = SmallDisk::mount(&site.directory("db2"), 600 << 10);
    site.done_on("db2", "rm -rf db2/data; ln -s ../disk db2/data");
    site.start("db2");
    site.form();
    site.done_on("db2", "echo 'expect_data = true' >>db2/kunci.toml");
    let token = |site: &Site| {
        site.json(&format!("kunci acquire report --try {AT_SURVIVOR}"))["fencingToken"].as_u64()
    };
    let last = token(&site).unwrap();
    HOSTS.iter().filter(|host| **host != "db2").for_each(|host| drop(site.nodes.remove(*host)));
    let page = section(PAGE, "## Restore a secured cluster").replace("/var/tmp/", "");
    let (alone, grown) = page.split_once("\n### ").unwrap();
    let (alone, grown) = (steps(alone), steps(grown));
    assert!(alone.len() + grown.len() <= 8);

    site.done("mv ca.key ..");
    alone.iter().for_each(|step| site.step(step));

    has(&site.until_says(&format!("kunci cluster status {AT_SURVIVOR}"), "leads"), "node 2 leads");
    site.until_says(&format!("kunci acquire other --try {AT_SURVIVOR}"), "restored from a backup");
    site.done_on(
        "db2",
        &format!("{}; ls disk/replaced-by-*/identity", server("db2").replace("server", "config check")),
    );

    site.done("mv ../ca.key .");
    for step in &grown {
        if step.command.contains("systemctl enable") {
            ["db4", "db5"].iter().for_each(|host| site.start(host));
        } else {
            site.step(step);
        }
    }

    // The node has kept its id, and the others accept its certificate.
    site.stop("db2");
    site.start("db2");
    site.until_healthy(3);
    site.done(&format!("kunci open --all {AT_SURVIVOR}"));
    assert!(token(&site) > Some(last));
}
