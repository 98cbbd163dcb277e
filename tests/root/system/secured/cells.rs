//! Joining secured clusters, moving names between them, and restoring, replacing and giving up one.

use super::advice::messages;
use super::site::Site;
use crate::helpers::{has, until_seen};

/// Forms the cluster whose files are in `eu`, with one node on `db4`.
fn form_eu(site: &mut Site) {
    site.done("cd eu; scp -rp db4 db4:");
    site.start("db4");
    site.done("cd eu; kunci cluster form --endpoints db4:7400 --access-token-file node.token --admin-token-file admin.token");
}

#[test]
fn a_second_secured_cluster_is_joined_renewed_and_restored() {
    let mut site = Site::formed("cells");
    let join = site.advised(&site.done("kunci cells"), "kunci cells join eu db4:7400");
    site.done("kunci cert cluster db4 --dir eu");
    form_eu(&mut site);
    let other_authority = site.fails(&format!("{join} --retry-timeout 0s"));
    site.nodes.remove("db4");
    site.follow(&other_authority, "rm -r eu $HOME/db4; kunci cert cluster db4 --dir eu --ca-dir .");
    form_eu(&mut site);
    site.follow(&site.fails(join), &format!("{join} --cell-access-token-file eu/admin.token"));
    has(&site.follow(&site.fails("kunci ls --cell asia"), "kunci cells"), "eu");

    for (days, is_ending) in [(3, true), (365, false)] {
        site.done(&format!(
            "kunci cert renew --dir eu --ca-dir . --days {days}; scp eu/db4/*.pem eu/db4/node.key db4:db4/"
        ));
        site.reload();
        assert_eq!(
            site.until_says("kunci doctor", "looked at 4").contains("certificate, cell eu, node 1"),
            is_ending
        );
    }

    let carried = site.json("kunci acquire jobs/0 --ttl 10m")["leaseId"].clone();
    let token = site.json("kunci acquire jobs/1 stays/1 --ttl 10m")["fencingToken"].clone();
    let moving =
        site.advised(&site.until_says("kunci cells assign jobs eu", "is held"), "kunci cells move jobs eu");
    let mut aborted = site.spawn(moving);
    site.follow(&site.finding("move, cell root"), "kunci cells abort jobs");
    assert_eq!(aborted.finish(), Some(1));
    let mut moved = site.spawn(moving);
    site.follow(
        &site.finding("move, cell root"),
        &format!("kunci force-release jobs/1 --token {token} --now --reason move"),
    );
    assert_eq!(moved.finish(), Some(0), "{}", moved.said());
    site.done(&format!("kunci renew jobs/0 --lease={carried}; kunci release jobs/0 --lease={carried}"));

    site.done("kunci backup save backup --endpoints db4:7400; scp backup db4:");
    site.nodes.remove("db4");
    site.done_on("db4", "rm -r db4/data; kunci backup restore backup --data db4/data --close-for 0s");
    site.start("db4");
    let finding = site.until_says("kunci doctor --endpoints db4:7400", "cell_restored");
    let replace = site.advised(&finding, "kunci cells join eu db4:7400 --replace");
    until_seen(
        "the lost cell has been silent for long enough",
        || site.run_on("", replace),
        |(is_done, _)| *is_done,
    );
    site.done("kunci exec jobs/2 -- true");
    site.done("kunci cells remove eu");
    lose_without_a_backup(&mut site);
}

/// Kills the cell on `db4`, and forms a new, empty cluster there.
fn form_eu_again(site: &mut Site) {
    site.nodes.remove("db4");
    site.done_on("db4", "rm -r db4/data");
    form_eu(site);
}

/// A new cell is lost twice: first an empty cluster replaces it, and then it is given up.
fn lose_without_a_backup(site: &mut Site) {
    let join = "kunci cells join eu db4:7400 --cell-access-token-file eu/admin.token";
    form_eu_again(site);
    site.done(join);
    site.follow(&site.done("kunci cells assign lost eu"), "kunci backup save unused --endpoints db4:7400");

    form_eu_again(site);
    let replace = "kunci cells join eu db4:7400 --replace --without-backup";
    site.advised(&site.fails("kunci cells remove root --lost"), replace);
    let replace = format!("{replace} --cell-access-token-file eu/admin.token");
    let (_, replaced) = until_seen(
        "the lost cell has been silent for long enough",
        || site.run_on("", &replace),
        |(is_done, _)| *is_done,
    );
    site.follow(&replaced, "kunci open --all --cell eu");
    has(&site.fails("kunci acquire lost/1 --try"), "lost without a backup");
    site.follow(&site.fails("kunci cells move lost root"), "kunci closures");

    site.nodes.remove("db4");
    let removed = site.follow(&site.finding("cell_unreachable"), "kunci cells remove eu --lost");
    has(&site.fails("kunci acquire lost/1 --try"), "lost without a backup");
    site.follow(&removed, "kunci open lost/ --prefix --cell root");
    site.done("kunci exec lost/1 -- true");
    site.follow(&messages("cli/src/commands/cells/outdated.rs"), "kunci access mode required");
}
