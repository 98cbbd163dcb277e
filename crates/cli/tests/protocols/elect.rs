//! `kunci elect`: signals to a leader, and the processes of its hooks.

use kunci_harness::processes::{is_alive, pids};
use kunci_harness::server::{Server, finish, kunci, signal, until};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Child;

/// A sidecar in a process group of its own, as a shell with job control starts it.
fn elect(server: &Server, directory: &Path, on_gain: &str) -> Child {
    let mut command = kunci("elect r");
    command.args(server.option("native")).args(["--on-gain", on_gain, "--on-loss", ": > lost"]);
    command.current_dir(directory).process_group(0).spawn().unwrap()
}

#[test]
fn a_leader_steps_down_before_a_signal_ends_it() {
    let server = Server::start();
    let real_time = [34, 64].into_iter().filter(|_| !cfg!(portable));
    for number in [libc::SIGABRT, libc::SIGSEGV, libc::SIGXCPU].into_iter().chain(real_time) {
        let directory = tempfile::tempdir().unwrap();
        let sidecar = elect(&server, directory.path(), "echo $$ >> pids");
        pids(&directory.path().join("pids"), 1);
        signal(sidecar.id(), &number.to_string());
        assert_eq!(finish(sidecar).code, Some(128 + number));
        assert!(directory.path().join("lost").exists() && server.is_free("r"), "{number}");
    }
}

#[test]
fn a_leader_steps_down_before_it_is_suspended_and_campaigns_again_afterwards() {
    let (server, directory) = (Server::start(), tempfile::tempdir().unwrap());
    let sidecar = elect(&server, directory.path(), "echo $$ >> pids");
    let stat = format!("/proc/{}/stat", sidecar.id());
    for (gains, name) in [(1, "TSTP"), (2, "TTIN")] {
        pids(&directory.path().join("pids"), gains);
        signal(sidecar.id(), name);
        until("it is stopped", || std::fs::read_to_string(&stat).unwrap().contains(") T "));
        assert!(std::fs::remove_file(directory.path().join("lost")).is_ok() && server.is_free("r"), "{name}");
        signal(sidecar.id(), "CONT");
    }
    signal(sidecar.id(), "TERM");
    assert_eq!(finish(sidecar).code, Some(0));
}

#[test]
fn an_unfinished_hook_ends_with_its_child_in_another_session() {
    let server = Server::start();
    for name in ["TERM", "KILL"] {
        let directory = tempfile::tempdir().unwrap();
        let sidecar =
            elect(&server, directory.path(), "setsid sh -c 'echo $$ >> pids; exec sleep 60' & wait");
        let child = pids(&directory.path().join("pids"), 1)[0];
        signal(sidecar.id(), name);
        until(&format!("the child is dead after {name}"), || !is_alive(child));
        finish(sidecar);
    }
}

#[test]
fn a_service_that_a_finished_hook_has_started_runs_on() {
    let (server, directory) = (Server::start(), tempfile::tempdir().unwrap());
    let sidecar =
        elect(&server, directory.path(), "sleep 60 >/dev/null 2>&1 & echo $! >> pids; echo $PPID >> pids");
    let ids = pids(&directory.path().join("pids"), 2);
    until("the hook's reaper has ended", || !is_alive(ids[1]));
    signal(sidecar.id(), "TERM");
    assert_eq!(finish(sidecar).code, Some(0));
    assert!(is_alive(ids[0]));
    signal(ids[0], "KILL");
}
