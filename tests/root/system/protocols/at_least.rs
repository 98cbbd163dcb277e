//! `--at-least`: a short job of a fleet runs once.

use kunci_harness::server::{Server, exec, run};

/// Cron starts the job on every machine, at slightly different moments, and the job is shorter than these
/// differences.
#[test]
fn a_short_job_that_every_machine_starts_runs_once() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        // `--at-least 2h` is longer than the longest TTL that a lease may have.
        let job = |command| {
            server.ask(protocol, &format!("exec {protocol} --try --skip-ok --at-least 2h -- {command}"))
        };
        assert_eq!(job("false").code, Some(1));
        for printed in ["sent\n", ""] {
            let ran = job("echo sent");
            assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), printed), "{ran:?}");
        }
        let status = server.status(protocol);
        assert_eq!(status["held"], false);
        assert!((7_000_000..=7_200_000).contains(&status["lockDelayMs"].as_u64().unwrap()), "{status}");
    }
    // The time counts from the grant.
    assert_eq!(run(&mut exec(&server, "slow", "--at-least 300ms", "sleep 0.4")).code, Some(0));
    assert!(server.status("slow")["lockDelayMs"].is_null());
}

#[test]
fn more_than_the_policy_allows_neither_runs_a_command_nor_ends_a_lease() {
    let server = Server::start();
    server.done("policy closeMsMax=10m");
    let ran = server.ask("native", "exec r --skip-ok --at-least 11m -- echo sent");
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(77), ""), "{ran:?}");
    assert!(ran.stderr.contains("--at-least is 11m00s, expected at most 10m00s"), "{ran:?}");

    let lease = server.hold("--ttl 10m")["leaseId"].as_str().unwrap().to_owned();
    let ran = server.ask("native", &format!("release r {lease} --at-least 11m"));
    assert!(ran.code == Some(1) && server.status("r")["held"] == true, "{ran:?}");
    server.done(&format!("release r {lease} --at-least 10m"));
    assert!(server.status("r")["lockDelayMs"].as_u64() > Some(300_000));

    // The policy changes while the command runs.
    let lower = format!("{} policy closeMsMax=1m", kunci_harness::program());
    let ran = run(&mut exec(&server, "late", "--at-least 10m", &lower));
    assert!(ran.code == Some(0) && ran.stderr.contains("may be free before --at-least is over"), "{ran:?}");
    assert!(server.is_free("late"));
}
