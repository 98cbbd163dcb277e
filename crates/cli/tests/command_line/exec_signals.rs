//! `kunci exec`, called the wrapper here: signals to it, and processes that its command leaves behind.

use kunci_harness::fake::Fake;
use kunci_harness::fake::commands::{exec, finish, is_alive, pids, signal, until};
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

/// `su -c` and `runuser -c` run their command in a new session, as this test does.
#[test]
fn a_job_in_a_session_of_its_own_has_ended_before_the_lock_is_released() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let file = directory.path().join("pids");
    let script = format!(
        "setsid --wait sh -c 'sleep 600 & echo $! >> {0}; echo $$ >> {0}; wait'; true",
        file.display()
    );
    let mut wrapper = exec(&fake, "", &script).spawn().unwrap();
    let job = pids(&file, 2);

    signal(wrapper.id(), "TERM");

    assert_eq!(wrapper.wait().unwrap().code(), Some(143));
    assert!(!job.into_iter().any(is_alive));
}

#[test]
fn a_signal_to_the_wrapper_reaches_the_whole_group_and_the_lock_is_released_after_its_end() {
    for (name, code) in
        [("TERM", 143), ("INT", 130), ("HUP", 129), ("QUIT", 131), ("USR1", 138), ("USR2", 140)]
    {
        let fake = Fake::start();
        let directory = kunci_harness::tempdir();
        let file = directory.path().join("pids");
        // In a shell without job control a background process ignores INT and QUIT, so both run in the foreground.
        let script = format!("echo $$ >> {0}; sh -c 'echo $$ >> {0}; exec sleep 1000'", file.display());
        let wrapper = exec(&fake, "", &script).spawn().unwrap();
        let group = pids(&file, 2);
        signal(wrapper.id(), name);
        let ran = finish(wrapper);
        assert_eq!(ran.code, Some(code), "{name}: {ran:?}");
        assert!(!group.iter().any(|pid| is_alive(*pid)), "{name}");
        assert!(fake.is_free(), "{name}");
    }
}

#[test]
fn a_command_that_takes_its_time_after_term_keeps_the_lock_until_it_has_ended() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let script =
        format!("trap 'read x; exit 4' TERM; echo $$ >> {}; while :; do sleep 0.05; done", file.display());
    let wrapper = exec(&fake, "--ttl 9s", &script).stdin(Stdio::piped()).spawn().unwrap();
    pids(&file, 1);
    signal(wrapper.id(), "TERM");
    let renewals = fake.requests("renew").len();
    until("the lease is renewed twice more", || {
        assert!(!fake.is_free(), "the lock was released, and the command still ends");
        fake.requests("renew").len() >= renewals + 2
    });
    let ran = finish(wrapper);
    assert_eq!(ran.code, Some(4), "{ran:?}");
    assert!(fake.is_free());
}

#[test]
fn when_the_wrapper_gets_kill_its_command_dies_too() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let script = format!("echo $$ >> {}; exec sleep 1000", file.display());
    let mut wrapper = exec(&fake, "", &script).spawn().unwrap();
    let command = pids(&file, 1)[0];
    wrapper.kill().unwrap();
    wrapper.wait().unwrap();
    until("the command is dead", || !is_alive(command));
    assert!(!fake.is_free(), "the lease ends by its TTL, as the help says");
}

#[test]
fn after_term_what_the_command_leaves_behind_is_ended_before_the_lock_is_released() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    // One ends on TERM, the other ignores it.
    let script = format!(
        "sleep 1000 & echo $! >> {0}; sh -c 'trap \"\" TERM; echo $$ >> {0}; while :; do sleep 0.05; done' & read x; exit 5",
        file.display()
    );
    let mut wrapper = exec(&fake, "--grace 300ms", &script).stdin(Stdio::piped()).spawn().unwrap();
    let left_behind = pids(&file, 2);
    drop(wrapper.stdin.take());
    let mut said = BufReader::new(wrapper.stderr.as_mut().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("waiting for the processes that it left")));
    signal(wrapper.id(), "TERM");
    until("the lock is released", || {
        let is_free = fake.is_free();
        assert!(!is_free || !left_behind.iter().any(|pid| is_alive(*pid)), "released while one lives");
        is_free
    });
    assert_eq!(finish(wrapper).code, Some(5));
}

#[test]
fn stop_and_continue_in_time_harm_nothing() {
    let fake = Fake::start();
    let wrapper = exec(&fake, "--ttl 10m", "read x; exit 6").stdin(Stdio::piped()).spawn().unwrap();
    until("it holds", || !fake.is_free());
    for _ in 0..3 {
        signal(wrapper.id(), "TSTP");
        std::thread::sleep(Duration::from_millis(150));
        signal(wrapper.id(), "CONT");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(finish(wrapper).code, Some(6));
}

/// Short children that are orphaned at once, a third of them after they left the session.
#[test]
fn whoever_the_command_orphans_is_buried_while_it_runs() {
    let fake = Fake::start();
    let script = "n=0; while [ $n -lt 100 ]; do (true &); (sh -c true &); (setsid true &); n=$((n+1)); done; \
                  while cat /proc/[0-9]*/stat 2>/dev/null | grep -q \") Z $PPID \"; do sleep 0.05; done; exit 7";
    let ran = finish(exec(&fake, "", script).spawn().unwrap());
    assert_eq!(ran.code, Some(7), "{ran:?}");
}

/// Processes that the shell started beside the wrapper, such as `>(tee log)`, aren't ended together with the command.
#[test]
fn children_from_before_the_command_are_left_alone() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let log = directory.path().join("log");
    let script = format!(
        "exec {} exec r -- echo done > >(sleep 0.5; cat >{})",
        env!("CARGO_BIN_EXE_kunci"),
        log.display()
    );
    let mut command = Command::new("bash");
    command.args(["-c", &script]).env("KUNCI_ENDPOINTS", fake.url());
    assert!(command.status().unwrap().success());
    until("the log is written", || std::fs::read_to_string(&log).is_ok_and(|text| text == "done\n"));
}

/// Every signal that was ignored at the start stays ignored, not only HUP under `nohup`.
#[test]
fn signals_are_ignored_and_blocked_for_the_command_as_they_were_for_the_wrapper() {
    let fake = Fake::start();
    let look = ["grep", "-E", "SigIgn|SigBlk", "/proc/self/status"];
    for how in [
        "--default-signal",
        "--ignore-signal=INT,QUIT,HUP,PIPE,USR1,CHLD,TSTP,TTOU,ALRM",
        "--block-signal=TERM,CHLD,CONT,USR2",
    ] {
        let with = |words: &[&str]| {
            let mut command = Command::new("env");
            command.args(["--default-signal", "env", how]).args(words).args(look);
            command.env("KUNCI_ENDPOINTS", fake.url()).stdout(Stdio::piped());
            finish(command.spawn().unwrap())
        };
        let (without, under) = (with(&[]), with(&[env!("CARGO_BIN_EXE_kunci"), "exec", "r", "--"]));
        assert_eq!((under.code, &under.stdout), (Some(0), &without.stdout), "{how}");
    }
}

/// A job in the background of a script starts with INT ignored, so Ctrl-C must not end it.
#[test]
fn a_signal_that_was_ignored_at_the_start_ends_neither_wrapper_nor_command() {
    let fake = Fake::start();
    let mut command = Command::new("env");
    command.args(["--ignore-signal=INT,HUP", env!("CARGO_BIN_EXE_kunci"), "exec", "r", "--", "cat"]);
    command.env("KUNCI_ENDPOINTS", fake.url()).stdin(Stdio::piped()).stderr(Stdio::piped());
    let wrapper = command.spawn().unwrap();
    until("it holds", || !fake.is_free());
    signal(wrapper.id(), "INT");
    signal(wrapper.id(), "HUP");
    assert_eq!(finish(wrapper).code, Some(0));
}
