//! `kunci guard` against a real node.

use kunci_harness::processes::{is_alive, pids};
use kunci_harness::server::{Server, finish, kunci, run, signal, until};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Command;

/// A guardian with these options for a script, in which `$K` is the program `kunci` and `$PIDS` a file in `directory`.
fn guard(server: &Server, directory: &Path, options: &str, script: &str) -> Command {
    let mut command = kunci(&format!("guard {options}"));
    command.args(server.option("native")).args(["--", "sh", "-c", script]);
    command.env("K", kunci_harness::program()).env("PIDS", directory.join("pids"));
    command
}

/// Takes `r` for an hour, so that no expiry frees it.
const HOLD: &str = "$K acquire r --ttl 1h >/dev/null";

#[test]
fn the_lock_of_a_script_is_free_when_it_exits_and_its_code_is_passed_on() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let script = format!("{HOLD} && $K status r --json; exit 7");

    let ran = run(&mut guard(&server, directory.path(), "", &script));

    assert_eq!((ran.code, &ran.json()["held"]), (Some(7), &true.into()), "{ran:?}");
    assert!(server.is_free("r"));
}

#[test]
fn a_lock_stays_while_a_child_of_the_program_lives() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let script = format!("{HOLD}; echo $$ >> $PIDS; sleep 600 >/dev/null 2>&1 & echo $! >> $PIDS");
    let mut guardian = guard(&server, directory.path(), "", &script).spawn().unwrap();
    let [program, child] = pids(&directory.path().join("pids"), 2)[..] else { panic!("two processes") };

    until("the program has exited", || !is_alive(program));
    assert_eq!(server.ask("native", "acquire r --wait 2s").code, Some(1));
    assert!(guardian.try_wait().unwrap().is_none() && is_alive(child));

    signal(child, "KILL");
    assert_eq!(finish(guardian).code, Some(0));
    assert!(server.is_free("r"));
}

/// A child that ignores TERM, and writes its id to `$PIDS`.
const DEAF_CHILD: &str = "(trap '' TERM; exec sleep 600) >/dev/null 2>&1 & echo $! >> $PIDS";

#[test]
fn the_child_of_a_program_that_has_left_its_lock_is_ended_before_the_lock_expires() {
    for (end, code) in [("kill -KILL $$", 137), ("exit 0", 76)] {
        let (server, directory) = (Server::start(), kunci_harness::tempdir());
        let script = format!("$K acquire r --ttl 8s >/dev/null; {DEAF_CHILD}; {end}");
        let guardian = guard(&server, directory.path(), "", &script).spawn().unwrap();
        let child = pids(&directory.path().join("pids"), 1)[0];

        let ran = finish(guardian);

        assert_eq!((ran.code, is_alive(child), server.is_free("r")), (Some(code), false, true), "{ran:?}");
        assert!(ran.stderr.contains("nobody renews the program's locks"), "{ran:?}");
    }
}

#[test]
fn a_child_that_renews_its_own_lock_outlives_the_program() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let work = "$K exec r --ttl 8s -- sh -c 'echo $$ >> $PIDS; sleep 10; echo whole'";
    let script = format!("{work} & until [ -s $PIDS ]; do sleep 0.01; done");

    let ran = run(&mut guard(&server, directory.path(), "", &script));

    assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "whole\n"), "{ran:?}");
}

#[test]
fn the_expiry_of_another_guardians_lock_ends_nothing() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    // The inner guardian's program runs on, and doesn't renew.
    let other = "$K guard -- sh -c '$K acquire r --ttl 5s >/dev/null; echo $$ >> $PIDS; sleep 6; echo whole'";
    let script = format!("{other} & until [ -s $PIDS ]; do sleep 0.01; done");

    let ran = run(&mut guard(&server, directory.path(), "", &script));

    assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "whole\n"), "{ran:?}");
}

#[test]
fn without_an_answer_of_the_cluster_the_child_of_a_failed_program_is_ended() {
    let directory = kunci_harness::tempdir();
    let mut command = kunci("guard --endpoints 127.0.0.1:1 --retry-timeout 0s -- sh -c");
    let ran = run(command.arg(format!("{DEAF_CHILD}; exit 3")).env("PIDS", directory.path().join("pids")));
    let child = pids(&directory.path().join("pids"), 1)[0];
    assert_eq!((ran.code, is_alive(child)), (Some(3), false), "{ran:?}");
}

#[test]
fn a_guardian_that_is_told_to_stop_waiting_leaves_the_lock() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let script = format!(
        "{HOLD}; echo $$ >> $PIDS; setsid sh -c 'echo $$ >> $PIDS; exec sleep 600' >/dev/null 2>&1 &"
    );
    let file = directory.path().join("guard").display().to_string();
    let mut guardian = guard(&server, directory.path(), &format!("--file {file}"), &script).spawn().unwrap();
    let daemon = pids(&directory.path().join("pids"), 2)[1];
    let mut said = BufReader::new(guardian.stderr.as_mut().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("waiting for the processes that it left")));

    signal(guardian.id(), "TERM");
    let ran = finish(guardian);
    let refused = server.ask("native", &format!("guard --end {file}"));

    signal(daemon, "KILL");
    assert_eq!((ran.code, refused.code), (Some(76), Some(1)), "{ran:?} {refused:?}");
    assert!(refused.stderr.contains(&format!("has left {daemon} (")), "{refused:?}");
    assert!(ran.stderr.contains("its locks end by their TTL") && !server.is_free("r"), "{ran:?}");
}

#[test]
fn a_child_from_before_the_guardian_is_not_waited_for_and_term_reaches_the_program() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let inner = guard(&server, directory.path(), "", &format!("{HOLD}; echo $$ >> $PIDS; exec sleep 600"));
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"sleep 600 >/dev/null 2>&1 & echo $! >> $PIDS; exec "$@""#, "sh"]);
    shell
        .arg(inner.get_program())
        .args(inner.get_args())
        .envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut guardian = shell.spawn().unwrap();
    let stranger = pids(&directory.path().join("pids"), 2)[0];
    assert!(!server.is_free("r"));

    signal(guardian.id(), "TERM");

    assert_eq!(guardian.wait().unwrap().code(), Some(143));
    assert!(server.is_free("r") && is_alive(stranger));
    signal(stranger, "KILL");
}

#[test]
fn a_supervisor_ends_the_sessions_of_a_killed_guardian_but_not_of_a_running_one() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let file = directory.path().join("guard");
    let end = |protocol| server.ask(protocol, &format!("guard --end {}", file.display()));
    assert_eq!(end("native").code, Some(0), "a first run has no file yet");
    let script = format!("{HOLD}; echo $$ >> $PIDS; exec sleep 600");
    let mut guardian =
        guard(&server, directory.path(), &format!("--file {}", file.display()), &script).spawn().unwrap();
    let program = pids(&directory.path().join("pids"), 1)[0];

    let refused = end("native");
    assert!(refused.code == Some(1) && refused.stderr.contains("still runs"), "{refused:?}");
    guardian.kill().unwrap();
    guardian.wait().unwrap();
    until("the program is dead", || !is_alive(program));
    assert!(!server.is_free("r"));

    assert_eq!(end("http").code, Some(0));
    assert!(server.is_free("r"));
}

#[test]
fn another_file_is_not_overwritten_and_a_missing_program_has_the_code_of_a_shell() {
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("notes");
    std::fs::write(&file, "my notes").unwrap();

    let refused =
        run(&mut kunci(&format!("guard --endpoints 127.0.0.1:1 --file {} -- true", file.display())));

    assert_eq!(
        (refused.code, std::fs::read_to_string(&file).unwrap().as_str()),
        (Some(2), "my notes"),
        "{refused:?}"
    );
    assert_eq!(run(&mut kunci("guard --endpoints 127.0.0.1:1 -- no-such-program")).code, Some(127));
}

/// systemd's default `KillMode` does this. The guardian is the last to run.
#[test]
fn term_to_all_processes_at_once_frees_the_lock() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let script = format!("{HOLD}; echo $PPID >> $PIDS; echo $$ >> $PIDS; exec sleep 600");
    let guardian = guard(&server, directory.path(), "", &script).spawn().unwrap();
    let [reaper, program] = pids(&directory.path().join("pids"), 2)[..] else { panic!("two processes") };

    signal(guardian.id(), "STOP");
    for pid in [guardian.id(), reaper, program] {
        signal(pid, "TERM");
    }
    until("the reaper has exited", || !is_alive(reaper));
    signal(guardian.id(), "INT");
    signal(guardian.id(), "CONT");

    let ran = finish(guardian);
    assert!(ran.code == Some(143) && server.is_free("r"), "{ran:?}");
}
