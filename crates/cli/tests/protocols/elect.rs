//! `kunci elect`: signals to a leader, and the processes of its hooks.

use kunci_harness::processes::{is_alive, pids};
use kunci_harness::server::{Server, finish, kunci, signal, until};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Child;

/// A sidecar in a process group of its own, as a shell with job control starts it.
fn elect(server: &Server, directory: &Path, on_gain: &str) -> Child {
    elect_with(server, directory, &["--on-gain", on_gain, "--on-loss", ": > lost"])
}

fn elect_with(server: &Server, directory: &Path, options: &[&str]) -> Child {
    let mut command = kunci("elect r");
    // No lease expires while a test waits for its release.
    command.args((!options.contains(&"--ttl")).then_some("--ttl=10m"));
    // These tests take a run of `--on-loss` for the end of a leadership.
    command.args(options.contains(&"--on-loss").then_some("--stop-first=false"));
    command.args(server.option("native")).args(options);
    command.current_dir(directory).process_group(0).spawn().unwrap()
}

#[test]
fn a_leader_steps_down_before_a_signal_ends_it() {
    let server = Server::start();
    let real_time = [34, 64].into_iter().filter(|_| !cfg!(portable));
    for number in [libc::SIGABRT, libc::SIGSEGV, libc::SIGXCPU].into_iter().chain(real_time) {
        let directory = kunci_harness::tempdir();
        let sidecar = elect(&server, directory.path(), "echo $$ >> pids");
        pids(&directory.path().join("pids"), 1);
        signal(sidecar.id(), &number.to_string());
        assert_eq!(finish(sidecar).code, Some(128 + number));
        assert!(directory.path().join("lost").exists() && server.is_free("r"), "{number}");
    }
}

#[test]
fn a_leader_steps_down_before_it_is_suspended_and_campaigns_again_afterwards() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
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
        let directory = kunci_harness::tempdir();
        let sidecar =
            elect(&server, directory.path(), "setsid sh -c 'echo $$ >> pids; exec sleep 600' & wait");
        let child = pids(&directory.path().join("pids"), 1)[0];
        signal(sidecar.id(), name);
        until(&format!("the child is dead after {name}"), || !is_alive(child));
        finish(sidecar);
    }
}

/// A sidecar whose `--on-gain` has started this shell command in the background, and has ended. Also returns the service's id.
fn with_service(server: &Server, directory: &Path, service: &str, options: &[&str]) -> (Child, u32) {
    // Only a leader's health check gets the token, and only after the end of `--on-gain`.
    let check = "[ -z $KUNCI_FENCING_TOKEN ] || : > leads";
    let on_gain = format!("{service} >/dev/null 2>&1 &");
    let own = ["--on-gain", &on_gain, "--health-check", check, "--health-interval", "50ms"];
    let sidecar = elect_with(server, directory, &[&own, options].concat());
    until("it leads", || directory.join("leads").exists());
    (sidecar, pids(&directory.join("pids"), 1)[0])
}

const SERVICE: &str = "sh -c 'echo $$ >> pids; exec sleep 600'";

#[test]
fn a_service_that_a_finished_hook_has_started_runs_on_and_only_a_daemon_allows_the_release() {
    let server = Server::start();
    for (prefix, code, is_free) in
        [("setsid", 0, true), ("", 76, false)].into_iter().skip(cfg!(portable).into())
    {
        let directory = kunci_harness::tempdir();
        let options = ["--on-loss", "true", "--grace", "3s"];
        let (sidecar, service) =
            with_service(&server, directory.path(), &format!("{prefix} {SERVICE}"), &options);
        signal(sidecar.id(), "TERM");
        let ran = finish(sidecar);
        assert_eq!(
            (ran.code, is_alive(service), server.is_free("r")),
            (Some(code), true, is_free),
            "{ran:?}"
        );
        assert!(ran.stderr.contains(&format!(": {service} (")), "{ran:?}");
        signal(service, "KILL");
    }
}

#[test]
fn the_release_waits_for_a_service_that_on_loss_has_only_signalled() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let slow = r#"sh -c 'trap "sleep 0.5; exit" TERM; echo $$ >> pids; while sleep 0.05; do :; done'"#;
    let (sidecar, service) =
        with_service(&server, directory.path(), slow, &["--on-loss", "kill $(cat pids)"]);
    signal(sidecar.id(), "TERM");
    assert_eq!((finish(sidecar).code, is_alive(service), server.is_free("r")), (Some(0), false, true));
}

#[test]
fn after_a_failed_on_loss_the_lock_stays_and_the_exit_code_is_76() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let sidecar =
        elect_with(&server, directory.path(), &["--on-gain", "echo $$ >> pids", "--on-loss", "exit 3"]);
    pids(&directory.path().join("pids"), 1);
    signal(sidecar.id(), "TERM");
    let ran = finish(sidecar);
    assert_eq!((ran.code, server.is_free("r")), (Some(76), false), "{ran:?}");
    assert!(ran.stderr.contains("--on-loss failed (exit status: 3)"), "{ran:?}");
}

#[test]
fn on_loss_runs_when_the_sidecar_is_killed_or_paused() {
    for (name, ttl) in [("KILL", "10m"), ("STOP", "8s")] {
        let (server, directory) = (Server::start(), kunci_harness::tempdir());
        let options = ["--on-loss", "kill $(cat pids)", "--ttl", ttl];
        let (mut sidecar, service) = with_service(&server, directory.path(), SERVICE, &options);
        signal(sidecar.id(), name);
        until(&format!("the service has ended after {name}"), || !is_alive(service));
        sidecar.kill().unwrap();
        finish(sidecar);
    }
}

/// systemd's default `KillMode` does this.
#[test]
fn term_to_the_process_that_waits_to_run_on_loss_does_not_end_the_hook() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let sidecar = elect(&server, directory.path(), "echo $$ >> pids");
    let on_gain = pids(&directory.path().join("pids"), 1)[0];
    until("--on-gain has ended", || !is_alive(on_gain));
    let id = rustix::process::Pid::from_child(&sidecar);
    let waiting = kunci_supervision::proc::descendants(id, &[]).unwrap().pop().unwrap();
    assert_ne!(waiting.parent, Some(id));

    rustix::process::kill_process(waiting.id, rustix::process::Signal::TERM).unwrap();
    signal(sidecar.id(), "TERM");

    assert_eq!(finish(sidecar).code, Some(0));
    assert!(directory.path().join("lost").exists());
}

/// systemd's default `KillMode` signals the sidecar first, and its other processes a moment later.
#[test]
fn on_loss_runs_to_its_end_although_all_processes_get_term_meanwhile() {
    for (name, prelude) in [("TERM", ""), ("TERM", "trap 'exit 1' TERM;"), ("KILL", "")] {
        let (server, directory) = (Server::start(), kunci_harness::tempdir());
        let on_loss = format!(
            "{prelude} test -e hook || {{ printf '%s\\n' $PPID $$ > hook; while sleep 0.01; do :; done; }}; kill $(cat pids)"
        );
        let (sidecar, service) = with_service(&server, directory.path(), SERVICE, &["--on-loss", &on_loss]);
        signal(sidecar.id(), name);

        for process in pids(&directory.path().join("hook"), 2) {
            signal(process, "TERM");
        }

        until(&format!("the service has ended after {name}"), || !is_alive(service));
        let ran = finish(sidecar);
        assert!(name == "KILL" || ran.code == Some(0) && server.is_free("r"), "{ran:?}");
    }
}

#[test]
fn a_candidate_campaigns_again_without_a_release_if_both_hooks_fail() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let on_gain = "echo $$ >> pids; test -e well && touch leading";
    let sidecar = elect_with(&server, directory.path(), &["--on-gain", on_gain, "--on-loss", "rm leading"]);
    until("it waits for the end of its own lease", || server.status("r")["queueLength"] == 1);
    assert_eq!(pids(&directory.path().join("pids"), 1).len(), 1);
    std::fs::write(directory.path().join("well"), "").unwrap();

    server.force("r");

    until("it leads", || directory.path().join("leading").exists());
    signal(sidecar.id(), "TERM");
    assert_eq!(finish(sidecar).code, Some(0));
}

#[test]
fn stop_first_runs_on_loss_without_the_cluster_and_ends_if_that_fails() {
    let mut command = kunci("elect r --endpoints 127.0.0.1:1 --stop-first --on-loss");
    command.arg("echo $KUNCI_RESOURCE ${KUNCI_FENCING_TOKEN-none}; false").env("KUNCI_FENCING_TOKEN", "7");
    let ran = finish(command.spawn().unwrap());
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(76), "r none\n"), "{ran:?}");
}

#[test]
fn by_default_on_loss_runs_before_the_first_campaign_and_may_fail() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    for (hooks, expected) in
        [(["echo 2 >> a", "echo 1 >> a"], "a"), (["echo 2 >> b", "echo 1 >> b; false"], "b")]
    {
        let mut command = kunci(&format!("elect {expected}"));
        command.args(server.option("native")).args(["--on-gain", hooks[0], "--on-loss", hooks[1]]);
        let sidecar = command.current_dir(&directory).spawn().unwrap();
        until("it has led", || {
            std::fs::read_to_string(directory.path().join(expected)).is_ok_and(|runs| runs.contains('2'))
        });
        assert_eq!(pids(&directory.path().join(expected), 2), [1, 2]);
        signal(sidecar.id(), "TERM");
        finish(sidecar);
    }
}

#[test]
fn a_candidate_is_in_the_queue_only_while_its_health_check_succeeds() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    server.hold("--ttl 5m");
    let options = ["--health-check", "echo $$ >> pids; test -e well", "--health-interval", "20ms"];
    let sidecar = elect_with(&server, directory.path(), &options);
    pids(&directory.path().join("pids"), 3);
    assert_eq!(server.status("r")["queueLength"], 0);
    std::fs::write(directory.path().join("well"), "").unwrap();
    until("it campaigns", || server.status("r")["queueLength"] == 1);
    std::fs::remove_file(directory.path().join("well")).unwrap();
    until("it has left the queue", || server.status("r")["queueLength"] == 0);
    signal(sidecar.id(), "TERM");
    assert_eq!(finish(sidecar).code, Some(0));
}

#[test]
fn a_leader_steps_down_after_three_failed_checks_in_a_row_or_one_that_hangs() {
    // The first check succeeds only at its third run on the leader.
    for (on_leader, runs) in [("[ $(wc -l < pids) = 3 ]", 6), ("exec sleep 600", 1)] {
        let (server, directory) = (Server::start(), kunci_harness::tempdir());
        let check =
            format!("if [ $KUNCI_FENCING_TOKEN ]; then echo $$ >> pids; {on_leader}; else [ ! -e pids ]; fi");
        let options = [
            "--health-check",
            &check,
            "--health-interval=50ms",
            "--health-timeout=5s",
            "--on-loss",
            ": > lost",
        ];
        let sidecar = elect_with(&server, directory.path(), &options);
        until("it has stepped down", || directory.path().join("lost").exists() && server.is_free("r"));
        let checks = pids(&directory.path().join("pids"), 1);
        until("no check is left", || !checks.iter().any(|pid| is_alive(*pid)));
        signal(sidecar.id(), "TERM");
        assert_eq!((finish(sidecar).code, checks.len()), (Some(0), runs));
    }
}

#[test]
fn work_that_is_left_from_an_earlier_leadership_prevents_the_release() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let (once, leads) = (format!("test -e pids && exit; {SERVICE}"), directory.path().join("leads"));
    let options = ["--on-loss", "true", "--grace", "3s"];
    let (sidecar, service) = with_service(&server, directory.path(), &once, &options);
    server.force("r");
    until("it holds the lock again", || !server.is_free("r"));
    std::fs::remove_file(&leads).unwrap();
    until("it leads again", || leads.exists());
    signal(sidecar.id(), "TERM");
    let ran = finish(sidecar);
    signal(service, "KILL");
    assert!(!server.is_free("r"), "{ran:?}");
}

#[test]
fn an_on_loss_that_prints_works_after_the_reader_of_the_log_has_died() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let hooks = ["--on-gain", "echo $$ >> pids", "--on-loss", "echo stopping && echo now >&2"];
    let mut sidecar = elect_with(&server, directory.path(), &hooks);
    (sidecar.stdout, sidecar.stderr) = (None, None);
    pids(&directory.path().join("pids"), 1);
    signal(sidecar.id(), "TERM");
    assert_eq!(finish(sidecar).code, Some(0));
}

#[test]
fn an_on_loss_that_cannot_work_is_refused_before_the_campaign() {
    for (script, reason) in [("rm 'leading", "isn't a valid command"), ("", "is empty")] {
        let ran = finish(
            kunci("elect r --endpoints 127.0.0.1:1 --stop-first --on-loss").arg(script).spawn().unwrap(),
        );
        assert!(ran.code == Some(2) && ran.stderr.contains(reason), "{ran:?}");
    }
}
