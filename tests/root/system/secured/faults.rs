//! `doctor` and `cluster status` report the faults of any member, until they are cured.

use super::advice::runbook;
use super::site::{HOSTS, Site, server};
use crate::helpers::{has, until_seen};
use kunci_harness::small_disk::SmallDisk;

/// A call over HTTP with the administrator's token.
const POST: &str =
    r#"curl -s --noproxy '*' --cacert ca.pem -H "Authorization: Bearer $(cat admin.token)" --json"#;

#[test]
fn a_dead_follower_a_full_disk_and_logged_errors_are_reported_by_another_node() {
    let mut site = Site::formed("faults");
    let status = "kunci cluster status --endpoints db1:7400";
    let third = |site: &Site| site.json(status)["nodes"][2].clone();
    until_seen(
        "it has reported",
        || third(&site),
        |node| node["healthy"] == true && node["appliedIndex"] != 0,
    );
    let zone = site.finding("members, node 3");
    site.nodes.remove("db3");
    let dead = until_seen("it is unhealthy", || third(&site), |node| node["healthy"] == false);
    let said = site.follow(runbook("KunciNodeDown"), status);
    assert!(!said.lines().any(|line| line.starts_with("3 ") && line.contains(" yes ")), "{said}");
    assert_ne!(dead["appliedIndex"], 0);

    let disk = SmallDisk::mount(&site.directory("db3"), 600 << 10);
    site.done_on("db3", "mv db3/data disk");
    site.advised(&site.fails("kunci ls --endpoints db3:7400"), &server("db3"));
    let command = format!("{} --zone three --data disk/data", server("db3"));
    site.advised(&zone, &command);
    site.start_as("db3", &command);
    site.until_cured("members, node 3");

    site.done("mount -o remount,size=30m $HOME/db3/disk");
    has(&site.fault("less than 64 MiB"), "disk_full, node 3");
    site.done_on("db3", "echo 'lisen = 1' >>db3/kunci.toml");
    site.reload();
    site.until_says(status, "node 3: it logged");
    let check = site.advised(&site.fault("lisen"), "kunci config check --config db3/kunci.toml");
    has(&site.run_on("db3", check).1, "lisen");
    site.done_on("db3", &format!("sed -i /lisen/d db3/kunci.toml; {check}"));
    site.reload();
    site.until_cured("lisen");

    // Errors are reported even if the log doesn't show them.
    site.nodes.remove("db3");
    site.start_as("db3", &format!("{command} --log-level off,kunci_server::node=info"));
    site.done("kunci exec a -- true");
    has(&site.fault("can't write the audit log"), "audit_log, node 3");
    site.done("mount -o remount,size=600m $HOME/db3/disk");
    site.until_cured("audit_log");
    site.until_cured("disk_full");
    drop(disk);

    // This error has no row of its own in the table of conditions.
    let limit = |files| format!("prlimit --pid {} --nofile={files}:", site.nodes["db2"].id());
    site.done(&format!("{}; : </dev/tcp/db2/$(echo :7400 | tr -d :)", limit(3)));
    site.nodes["db2"].until_said("raise the limit of open files");
    site.done(&limit(1_000));
    has(&site.fault("raise the limit of open files"), "logged_error, node 2");
}

#[test]
fn the_conditions_of_alerts_are_found_without_prometheus() {
    let site = Site::formed("alerts");
    let lease = site.json("kunci acquire short --ttl 1s --owner sleeper");
    let audit = site.advised(&site.fault("1 lease expired"), "kunci audit --kind expired --data db1/data");
    until_seen("the owner is named", || site.done_on("db1", audit), |said| said.contains("sleeper"));

    site.done(&format!(r#"{POST} '{{"leaseId":{}}}' https://db2:7400/locks/short/renew"#, lease["leaseId"]));
    site.fault("renewals failed in the last minute");
    let (old, new) = (&lease["fencingToken"], &site.json("kunci acquire short --ttl 10m")["fencingToken"]);
    site.done(&format!(
        r#"{POST} '{{"resource":"short","token":{old},"current":{new}}}' https://db3:7400/fencing-rejections"#
    ));
    site.fault("fences refused 1");
    let audit = format!("kunci audit --token {old} --data db1/data");
    has(&site.done_on("db1", site.advised(runbook("KunciFencingRejections"), &audit)), "sleeper");

    site.done(r#"(echo "H 1 token=$(cat admin.token)"; seq -f 'A short 30 600 #%g' 110) >lines"#);
    // Only the leader queues them.
    let waiters =
        HOSTS.map(|host| site.spawn(&format!("openssl s_client -quiet -connect {host}:7400 <lines")));
    has(&site.follow(&site.fault("more than 30 s ago"), "kunci top --once"), "\nshort ");
    has(&site.follow(&site.finding("hot_resource"), "kunci status short"), "held for");
    drop(waiters);

    let transfer = site.advised(runbook("KunciFsyncSlow"), "kunci cluster transfer");
    for _ in 0..4 {
        until_seen("another node leads", || site.run_on("", transfer), |(is_done, _)| *is_done);
    }
    site.fault("the leader changed");
}
