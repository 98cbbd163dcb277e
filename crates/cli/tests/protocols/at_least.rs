//! `kunci exec --at-least`: a short job of a fleet runs once.

use crate::support::{Server, finish, kunci, run, signal, until};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

fn job(server: &Server, protocol: &str, options: &str, script: &str) -> Command {
    let mut command = kunci("exec nightly");
    command.args(server.option(protocol)).args(options.split(' ')).args(["--", "sh", "-c", script]);
    command
}

/// C154: cron starts the job on every machine, at slightly different moments, and the job is shorter than these
/// differences.
#[test]
fn a_short_job_that_every_machine_starts_runs_once() {
    for protocol in ["native", "http"] {
        let server = Server::start();
        let mut printed = String::new();
        for pause_ms in [300, 900, 0] {
            let ran = run(&mut job(&server, protocol, "--try --skip-ok --ttl 3s --at-least 6s", "echo sent"));
            assert_eq!(ran.code, Some(0), "{ran:?}");
            printed += &ran.stdout;
            std::thread::sleep(Duration::from_millis(pause_ms));
        }
        assert_eq!(printed, "sent\n", "{protocol}");
        let remaining = server.status("nightly")["remainingMs"].as_u64().unwrap();
        assert!(remaining <= 5_000, "the lease ends with that time: {remaining}");
        until("the lock is free again", || server.is_free("nightly"));
        // A command that runs longer than `--at-least` releases the lock at its end.
        let ran = run(&mut job(&server, protocol, "--try --at-least 300ms", "sleep 0.4; exit 3"));
        assert_eq!(ran.code, Some(3), "{ran:?}");
        assert!(server.is_free("nightly"));
    }
}

#[test]
fn where_the_policy_allows_no_such_lease_the_wrapper_stays_until_the_rest_fits() {
    let server = Server::start();
    let (_, policy) = server.node.call("GET", "/policy", None).unwrap();
    let limits = json!({ "ttlMsMin": 1_000, "ttlMsDefault": 1_000, "ttlMsMax": 4_000 });
    let change = json!({ "replaces": policy["policyRevision"], "policy": limits });
    let (status, answer) = server.node.call("PUT", "/policy", Some(&change)).unwrap();
    assert_eq!(status, 200, "{answer}");
    let wrapper = job(&server, "--endpoints", "--ttl 3s --at-least 8s", "true").spawn().unwrap();
    until("it holds", || !server.is_free("nightly"));
    std::thread::sleep(Duration::from_millis(5_000));
    assert!(!server.is_free("nightly"));
    let ran = finish(wrapper);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert!(ran.stderr.contains("a lease lasts 4s at most: staying until that is enough"), "{ran:?}");

    let log = tempfile::NamedTempFile::new().unwrap();
    let said = || std::fs::read_to_string(log.path()).unwrap();
    let mut command = job(&server, "http", "--at-least 10m --ttl 3s", "true");
    let wrapper = command.stderr(log.reopen().unwrap()).spawn().unwrap();
    until("it has the lock, and stays", || said().contains("staying until that is enough"));
    signal(wrapper.id(), "TERM");
    let ran = finish(wrapper);
    assert!(said().contains("asked to end; it is free when its lease ends"), "{ran:?}: {}", said());
}

#[test]
fn a_lock_delay_would_begin_after_it_and_is_refused() {
    let ran = run(&mut kunci("exec r --at-least 1m --lock-delay 1s -- true"));
    assert_eq!(ran.code, Some(2), "{ran:?}");
}
