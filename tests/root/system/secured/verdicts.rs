//! From each reason for which no lock is granted to a cluster that grants again, by the advice that the tools give.

use super::site::Site;
use crate::helpers::{has, until_seen};

/// The message of the verdict's first reason, as the dashboard shows it, once that has this code.
fn reason(site: &Site, code: &str) -> String {
    let first = || site.json("kunci cluster status")["verdict"]["reasons"][0].clone();
    until_seen(code, first, |reason| reason["code"] == code)["message"].as_str().unwrap().to_owned()
}

/// The first finding of `doctor`, once its first line has `text`.
fn first_finding(site: &Site, text: &str) -> String {
    let is_it = |said: &String| said.lines().next().is_some_and(|line| line.contains(text));
    let said = until_seen(text, || site.run_on("", "kunci doctor").1, is_it);
    said.split("\n\n").nth(1).unwrap().to_owned()
}

fn until_granting(site: &Site) {
    site.until_says("kunci exec free --try -- echo granted", "granted\n");
    site.until_cured("NO LOCK IS GRANTED");
}

#[test]
fn two_of_three_nodes_are_lost_for_good() {
    let mut site = Site::formed("lost");
    let last = site.json("kunci acquire report --ttl 10m")["fencingToken"].as_u64().unwrap();
    site.nodes.remove("db1");
    site.nodes.remove("db3");
    site.done_on("db1", "rm -r db1/data");
    site.done_on("db3", "rm -r db3/data");
    // One machine is rebuilt, and it is the first endpoint.
    site.start("db1");

    let verdict = reason(&site, "no_quorum");
    let refused = site.until_says("kunci ls --endpoints db2:7400", "if it lasts");
    let doctor = site.fails(site.advised(&refused, "kunci doctor"));
    let (save, restore) =
        ("kunci backup save saved --data db2/data", "kunci backup restore saved --config db2/kunci.toml");
    for said in [&verdict, &doctor, &site.done("kunci cluster status"), &site.fails("kunci cluster repair")] {
        site.advised(said, save);
        site.advised(said, restore);
        for failing in ["replace", "repair", "add", "init", "form"] {
            assert!(!said.contains(&format!("kunci cluster {failing}")), "{said}");
        }
    }
    site.nodes.remove("db1");
    has(&site.fails("kunci cluster repair"), "only 1 of 3 voters answer");

    site.stop("db2");
    site.done_on("db2", &format!("{save}; {restore} --move-old-data"));
    site.start("db2");

    let closed = reason(&site, "closed");
    assert!(closed.contains("after a restore for another ") && closed.contains(" UTC"), "{closed}");
    for said in [site.done("kunci cluster status"), site.fails("kunci doctor")] {
        has(&said, " UTC");
        has(&said, "only if you know that no holder");
    }
    site.follow(&closed, "kunci open --all");
    until_granting(&site);
    assert!(site.json("kunci acquire report --try")["fencingToken"].as_u64().unwrap() > last);
}

#[test]
fn a_quorum_that_is_only_down_a_closure_a_limit_and_an_ending_token_are_cured() {
    let mut site = Site::formed("verdicts");
    site.nodes.remove("db1");
    site.nodes.remove("db2");
    has(&first_finding(&site, "reaches no quorum"), "start the members that are down");
    site.start("db1");
    site.start("db2");
    until_granting(&site);

    site.done("kunci close --all --reason work");
    site.follow(&first_finding(&site, "every resource is closed"), "kunci open --all");
    until_granting(&site);

    site.done("kunci acquire a/1 --ttl 1h; kunci acquire b/1 --ttl 1h; kunci policy leasesMax=2");
    site.follow(&first_finding(&site, "leaves no room"), "kunci policy leasesMax=100");
    until_granting(&site);

    site.done("kunci access caller put app --role admin; kunci access token new app --days 1 --file old");
    let ending = site.finding("of app ends in");
    site.follow(&ending, "kunci access token new app >new");
    site.follow(&ending, "kunci access token remove $(cut -d_ -f2 old)");
    site.until_cured("of app ends in");
    site.done("kunci exec free --try --access-token-file new -- true");
}
