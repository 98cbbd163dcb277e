//! What `kunci exec` and `kunci guard` do with the processes that outlive their command.

use super::wrappers::{SLEEPER, WRAPPERS, Wrapped};
use kunci_harness::processes::is_alive;
use kunci_harness::server::{Server, finish, signal, until};
use std::io::{BufRead as _, BufReader};
use std::time::Duration;
use tokio::time::Instant;

const WAITING: &str = "waiting for the processes that it left";
/// Goes on once the test has made the file `go`.
const GATE: &str = "until [ -e go ]; do sleep 0.01; done";

fn until_it_waits(wrapped: &mut Wrapped) {
    let mut said = BufReader::new(wrapped.process.stderr.as_mut().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains(WAITING)));
}

#[test]
fn the_lock_is_kept_until_the_work_has_ended_whatever_the_exit_code() {
    let server = Server::start();
    let log = format!("set -e; exec > >({GATE}; while read -r line; do echo $line; done >result) 2>&1");
    for (script, code, result) in [
        (format!("echo whole > >(gzip | ({GATE}; gzip -d >result))"), 0, "whole\n"),
        (format!("({GATE}; echo whole >result) &"), 0, "whole\n"),
        (format!("{log}; echo begun; echo failed >&2; exit 2"), 2, "begun\nfailed\n"),
    ] {
        // The wait is reported long after this grace.
        let mut wrapped = Wrapped::start(&server, "exec r --grace 10ms", &script);
        until_it_waits(&mut wrapped);
        assert!(!server.is_free("r"), "{script}");

        std::fs::write(wrapped.directory.path().join("go"), "").unwrap();

        let ran = finish(wrapped.process);
        let found = std::fs::read_to_string(wrapped.directory.path().join("result")).unwrap();
        assert_eq!((ran.code, found.as_str(), ran.stderr.as_str()), (Some(code), result, ""), "{script}");
        assert!(server.is_free("r"), "{script}");
    }
}

#[test]
fn a_signal_that_ends_what_a_successful_command_left_makes_the_run_fail() {
    let server = Server::start();
    for wrapper in WRAPPERS {
        for name in ["TERM", "INT", "HUP"] {
            let mut wrapped = Wrapped::start(&server, wrapper, &format!("{SLEEPER} &"));
            let left = wrapped.numbers("pids", 1)[0];
            until_it_waits(&mut wrapped);

            signal(wrapped.process.id(), name);

            let ran = finish(wrapped.process);
            assert_eq!((ran.code, is_alive(left)), (Some(76), false), "{wrapper} {name}: {ran:?}");
        }
    }
}

#[test]
fn a_job_whose_step_was_ended_is_not_done_although_its_script_exits_with_0() {
    let server = Server::start();
    let wrapped = Wrapped::start(&server, "exec r --every 1h", &format!("trap : TERM; {SLEEPER}; exit 0"));
    wrapped.numbers("pids", 1);

    signal(wrapped.process.id(), "TERM");

    let ran = finish(wrapped.process);
    assert!(ran.code == Some(76) && ran.stderr.contains("so the run has failed"), "{ran:?}");
    assert_eq!(server.ask("native", "exec r --try -- true").code, Some(0));
}

#[test]
fn an_interrupt_that_a_successful_command_has_handled_ends_none_of_its_later_work() {
    let server = Server::start();
    let script = format!(
        "trap 'on=1' INT; echo $$ >> pids; until [ $on ]; do sleep 0.01; done; ({GATE}; echo whole) &"
    );
    let mut wrapped = Wrapped::start(&server, "exec r --grace 10ms --signal-to command", &script);
    wrapped.numbers("pids", 1);
    signal(wrapped.process.id(), "INT");
    until_it_waits(&mut wrapped);

    std::fs::write(wrapped.directory.path().join("go"), "").unwrap();

    let ran = finish(wrapped.process);
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "whole\n"), "{ran:?}");
}

/// The daemon keeps the log's pipe open, so its grace can't wait for the end of the log's process.
#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn a_daemon_of_a_failed_command_gets_the_grace_and_then_term_and_then_kill() {
    let server = Server::start();
    let daemon =
        r#"setsid sh -c 'trap "echo term" TERM; echo $$ >> pids; while :; do sleep 0.05 & wait; done' 2>&-"#;
    let script = format!("exec > >(cat >log); {daemon} & {GATE}; exit 3");
    let wrapped = Wrapped::start(&server, "exec r --grace 2s", &script);
    let (daemon, log) = (wrapped.numbers("pids", 1)[0], wrapped.directory.path().join("log"));

    let failed_at = Instant::now();
    std::fs::write(wrapped.directory.path().join("go"), "").unwrap();

    until("the daemon has got TERM", || std::fs::read_to_string(&log).is_ok_and(|text| text == "term\n"));
    assert!(failed_at.elapsed() >= Duration::from_secs(2));
    assert_eq!((finish(wrapped.process).code, is_alive(daemon), server.is_free("r")), (Some(3), false, true));
}
