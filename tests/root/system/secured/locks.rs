//! The runbook for a stuck lock, and the advice that callers get.

use super::advice::{messages, runbook};
use super::site::Site;
use crate::helpers::{has, until_seen};

#[test]
fn each_kind_of_stuck_lock_is_recognised_and_cured() {
    let site = Site::formed("stuck");
    let runbook = runbook("A lock is stuck");
    let stuck = |name: &str, shown: &str| {
        site.fails(&format!("kunci acquire {name} --try"));
        has(&site.follow(runbook, &format!("kunci status {name}")), shown);
    };
    let force = |name: &str, flags: &str| {
        let token = &site.json(&format!("kunci status {name}"))["fencingToken"];
        site.follow(runbook, &format!("kunci force-release {name} --token {token} --reason stuck {flags}"));
    };
    let mut holder = site.spawn("kunci exec hangs --owner worker -- sh -c 'echo holding; cat'");
    holder.until_said("holding");
    stuck("hangs", "worker");
    force("hangs", "");
    holder.finish();

    site.done("kunci close a/ --prefix --reason work; kunci exec once --at-least 1h -- true; kunci acquire dead --ttl 1h");
    stuck("a/1", "prefix a/ is closed");
    has(&site.follow(runbook, "kunci closures"), "a/");
    site.follow(runbook, "kunci open a/ --prefix");
    stuck("once", "once is done");
    site.follow(runbook, "kunci open once");

    let mut waiter = site.spawn("kunci exec dead free --owner both -- true");
    site.until_says(site.advised(runbook, "kunci queue free"), "both");
    stuck("free", "free is free");
    has(&site.follow(runbook, "kunci ls"), "dead");
    stuck("dead", "ends in");
    force("dead", "--now");
    assert_eq!(waiter.finish(), Some(0));
    site.done("kunci acquire hangs a/1 once dead free --try");

    site.done("kunci acquire delayed --lock-delay 1m");
    force("delayed", "--now");
    has(&site.done("kunci open delayed"), "a lock-delay can't be ended");
    stuck("delayed", "opens in");
}

#[test]
fn each_job_that_needs_attention_is_named_and_cured() {
    let site = Site::formed("jobs");
    let runbook = runbook("KunciJobNeedsAttention");
    let report = "kunci exec report --every 1d --attempts 1 --owner web-1 --";
    site.fails(&format!("{report} false"));
    site.done("kunci exec retired --every 1s -- true");
    let mut hanging = site.spawn("kunci exec poll --every 1s -- sh -c 'echo holding; cat'");
    hanging.until_said("holding");
    let finding = site.fault("1 failed, 1 hanging, 1 overdue");
    has(&site.follow(&finding, "kunci jobs --attention"), "HANGING");

    has(&site.follow(runbook, "kunci jobs show report"), "web-1");
    site.fails(&format!("{report} true"));
    has(&site.follow(runbook, "kunci open report"), "the job can run again");
    site.done(&format!("{report} true"));
    site.follow(runbook, "kunci jobs remove retired");
    hanging.signal("TERM");
    hanging.finish();
    site.done("kunci jobs remove poll");

    site.until_cured("need attention");
    has(&site.follow(&messages("../docs/on-call.md"), "kunci jobs"), " done ");
}

#[test]
fn a_refused_caller_gets_on_by_its_advice() {
    let site = Site::formed("callers");
    site.done(
        "kunci access role put jobs --rule 'lock,read prefix jobs/'; kunci access caller put app --role jobs",
    );
    site.done("kunci access token new app --file app.token");
    let (tokens, id) = (messages("cli/src/commands/access/token.rs"), "$(cut -d_ -f2 app.token)");
    site.follow(&tokens, &format!("kunci access token ls | grep {id}"));
    site.follow(&tokens, &format!("kunci access token remove {id}"));
    site.follow(
        &site.fails("kunci ls jobs/ --access-token-file app.token"),
        "kunci access token new app >app.token",
    );
    let app = |command: &str| format!("unset KUNCI_ACCESS_TOKEN_FILE; {command}");
    site.follow(&site.fails(&app("kunci ls jobs/")), &app("kunci login <app.token; kunci ls jobs/"));
    has(&site.follow(&site.fails(&app("kunci acquire other")), &app("kunci whoami")), "jobs/");

    let guessed = site.fails("kunci lock a");
    site.follow(&guessed, "kunci exec a -- true");
    let watch = site.spawn(site.advised(&messages("compat/src/redis/connection/channels.rs"), "kunci watch"));
    let lease = site.json(site.advised(&guessed, "kunci acquire a"));
    std::fs::write(site.directory("").join("lease"), lease["leaseId"].as_str().unwrap()).unwrap();
    site.follow(&site.fails("kunci unlock a"), "kunci release a --lease-file lease");
    until_seen(
        "events come",
        || site.done("kunci exec a --try -- true") + &watch.said(),
        |said| said.contains("granted"),
    );

    let once = "kunci exec b --at-least 2h -- true";
    site.done("kunci policy closeMsMax=1h");
    site.follow(&site.fails(once), &format!("kunci policy closeMsMax=2h; {once}"));
    let wrong_file = site.fails("kunci guard --file node.token -- true");
    let guarded = site.spawn(
        site.advised(&wrong_file, "kunci guard --file guard -- kunci exec c -- sh -c 'echo holding; cat'"),
    );
    guarded.until_said("holding");
    has(&site.follow(&site.fails("kunci sessions show 5f3a9c"), "kunci sessions"), " admin ");
}

#[test]
fn an_exported_file_undoes_a_mistake_whose_author_the_audit_log_names() {
    let site = Site::formed("file");
    let file = site.follow(&site.done("kunci apply --help"), "kunci export | tee access.toml");
    site.done("kunci policy ttlMsMax=1m");
    site.fails("kunci acquire a --ttl 2m");
    site.until_says("kunci audit --kind policy_changed --last 1", "by admin");

    site.follow(&file, "kunci apply access.toml");

    site.done("kunci acquire a --ttl 2m");
    assert_eq!(site.json("kunci status a")["caller"], "admin");
}
