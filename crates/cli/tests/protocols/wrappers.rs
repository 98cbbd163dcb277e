//! What `kunci exec` and `kunci guard`, the wrappers, do with signals and with the processes of their command.

use kunci_harness::processes::{is_alive, pids};
use kunci_harness::server::{Server, finish, kunci, run, signal, until};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};
use tempfile::TempDir;

/// The lock is shared, so that the lease of a killed wrapper keeps nobody waiting.
pub(crate) const WRAPPERS: &[&str] =
    if cfg!(portable) { &["exec r --shared"] } else { &["exec r --shared", "guard"] };

/// A wrapper without a terminal, which leads its process group. Its bash script runs in a directory of its own.
pub(crate) struct Wrapped {
    pub(crate) process: Child,
    pub(crate) directory: TempDir,
}

fn wrap(server: &Server, wrapper: &str, words: &[&str]) -> Command {
    let mut command = kunci(wrapper);
    command.args(server.option("native")).arg("--").args(words);
    #[expect(unsafe_code, reason = "the standard library can't start a session")]
    // SAFETY: the closure makes one system call.
    unsafe {
        command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?));
    }
    command
}

impl Wrapped {
    pub(crate) fn start(server: &Server, wrapper: &str, script: &str) -> Self {
        let directory = kunci_harness::tempdir();
        let mut command = wrap(server, wrapper, &["bash", "-c", script]);
        Self { process: command.current_dir(&directory).spawn().unwrap(), directory }
    }

    /// The numbers in a file, once there are `count`.
    pub(crate) fn numbers(&self, file: &str, count: usize) -> Vec<u32> {
        pids(&self.directory.path().join(file), count)
    }
}

/// A process that writes its id to `pids`.
pub(crate) const SLEEPER: &str = "sh -c 'echo $$ >> pids; exec sleep 600' >/dev/null 2>&1";

fn until_dead(what: &str, processes: &[u32]) {
    until(what, || !processes.iter().any(|pid| is_alive(*pid)));
}

#[test]
fn every_signal_that_can_be_caught_reaches_the_command() {
    let server = Server::start();
    // bash runs a trap for CHLD only when a child has ended. The C library keeps 32 and 33 for itself.
    let (last, kept) = if cfg!(portable) { (31, [libc::SIGPIPE, libc::SIGXFSZ]) } else { (64, [32, 33]) };
    let all = (1..=last).filter(|number| {
        ![libc::SIGKILL, libc::SIGSTOP, libc::SIGCHLD].contains(number) && !kept.contains(number)
    });
    let traps: String = all.clone().map(|number| format!("trap ': > got-{number}' {number}; ")).collect();
    let script = format!(
        "mkfifo idle; {traps} echo $$ >> pids; until [ -e got-{last} ] || ((SECONDS > 600)); do read -t 0.01 <> idle; done; exit 7"
    );
    for wrapper in WRAPPERS {
        let wrapped = Wrapped::start(&server, wrapper, &script);
        wrapped.numbers("pids", 1);
        for number in all.clone() {
            let proof = wrapped.directory.path().join(format!("got-{number}"));
            // CONT has come with an earlier signal too.
            drop(std::fs::remove_file(&proof));
            signal(wrapped.process.id(), &number.to_string());
            until(&format!("{wrapper} passes {number} on"), || proof.exists());
        }
        assert_eq!(finish(wrapped.process).code, Some(7), "{wrapper}");
    }
}

#[test]
fn a_fatal_signal_during_the_wait_leaves_no_waiter() {
    let server = Server::start();
    server.hold("--ttl 5m");
    let wrapped = Wrapped::start(&server, "exec r", "true");
    until("it waits", || server.status("r")["queueLength"] == 1);
    signal(wrapped.process.id(), "ALRM");
    assert_eq!(finish(wrapped.process).code, Some(142));
    assert_eq!(server.status("r")["queueLength"], 0);
}

#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn kill_to_the_wrapper_its_group_or_its_reaper_ends_every_descendant() {
    let server = Server::start();
    let script = format!(
        "echo $PPID >> pids; ({SLEEPER} & wait) & setsid {SLEEPER} & (setsid {SLEEPER} &); exec {SLEEPER}"
    );
    for wrapper in WRAPPERS {
        for (victim, code) in [("$0", None), ("-$0", None), ("$1", Some(137))] {
            let wrapped = Wrapped::start(&server, wrapper, &script);
            let all = wrapped.numbers("pids", 5);
            let ids = [wrapped.process.id(), all[0]].map(|id| id.to_string());
            run(Command::new("sh").args(["-c", &format!("kill -s KILL -- {victim}")]).args(ids));
            until_dead(&format!("{wrapper}: all are dead after KILL to {victim}"), &all);
            assert_eq!(finish(wrapped.process).code, code, "{wrapper} {victim}");
        }
    }
}

/// `setpriv` clears the parent-death signal, as a change of user does.
#[test]
#[cfg_attr(portable, ignore = "only Linux has the tripwire")]
fn kill_to_wrapper_and_reaper_at_once_ends_the_commands_group() {
    let server = Server::start();
    // The signal comes back only once the wrapper has finished the start.
    let script = format!(
        "trap 'go=1' WINCH; kill -WINCH $PPID; until [ $go ]; do sleep 0.01; done; \
         echo $PPID >> pids; {SLEEPER} & exec setpriv --pdeathsig clear {SLEEPER}"
    );
    for wrapper in WRAPPERS {
        let wrapped = Wrapped::start(&server, wrapper, &script);
        let all = wrapped.numbers("pids", 3);
        signal(wrapped.process.id(), "STOP");
        signal(all[0], "KILL");
        signal(wrapped.process.id(), "KILL");
        until_dead(wrapper, &all);
        finish(wrapped.process);
    }
}

#[test]
fn the_command_of_a_stopped_exec_is_killed_but_its_daemon_is_not() {
    let server = Server::start();
    let script = format!(
        "(setsid {SLEEPER} &); until [ -s pids ]; do sleep 0.01; done; setsid {SLEEPER} & exec {SLEEPER}"
    );
    let wrapped = Wrapped::start(&server, "exec r --ttl 8s", &script);
    let all = wrapped.numbers("pids", 3);
    signal(wrapped.process.id(), "STOP");
    until_dead("the command is dead", &all[1..]);
    signal(wrapped.process.id(), "CONT");
    assert_eq!(finish(wrapped.process).code, Some(76));
    assert!(is_alive(all[0]));
    signal(all[0], "KILL");
}

#[test]
fn setsid_without_a_terminal_runs_its_job_as_the_command() {
    let server = Server::start();
    for wrapper in WRAPPERS {
        let ran = run(&mut wrap(&server, wrapper, &["setsid", "sh", "-c", "exit 7"]));
        assert_eq!(ran.code, Some(7), "{wrapper}: {ran:?}");
    }
}

#[test]
fn a_signal_that_kills_the_command_leaves_no_child_in_another_session_without_the_lock() {
    let server = Server::start();
    for wrapper in ["exec r --grace 100ms", "exec r --grace 100ms --signal-to command"] {
        let wrapped = Wrapped::start(&server, wrapper, &format!("setsid {SLEEPER} & wait"));
        let child = wrapped.numbers("pids", 1)[0];
        signal(wrapped.process.id(), "USR1");
        assert_eq!(finish(wrapped.process).code, Some(138));
        assert!(!is_alive(child), "{wrapper}");
    }
}

#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn a_process_in_another_session_is_a_named_daemon_only_after_a_success() {
    let server = Server::start();
    for (end, code) in
        [("exit 0", 0), ("exit 1", 1), ("exit 124", 124), ("kill -KILL $$", 137), ("exit 137", 137)]
    {
        let script = format!("setsid {SLEEPER} & until [ -s pids ]; do sleep 0.01; done; {end}");
        let wrapped = Wrapped::start(&server, "exec r --grace 100ms", &script);
        let (task, is_daemon) = (wrapped.numbers("pids", 1)[0], code == 0);
        let ran = finish(wrapped.process);
        assert_eq!((ran.code, is_alive(task), server.is_free("r")), (Some(code), is_daemon, true), "{ran:?}");
        assert_eq!(ran.stderr.contains(&format!("without the lock: {task} (")), is_daemon, "{ran:?}");
        if is_daemon {
            signal(task, "KILL");
        }
    }
}

#[test]
#[cfg(not(portable))]
fn a_reaper_that_can_open_no_file_kills_every_descendant() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    let server = Server::start();
    let mut wrapped =
        Wrapped::start(&server, "exec r", &format!("echo $PPID >> pids; (setsid {SLEEPER} & wait) & wait"));
    let all = wrapped.numbers("pids", 2);
    prlimit(
        Pid::from_raw(all[0].cast_signed()),
        Resource::Nofile,
        Rlimit { current: Some(0), maximum: Some(0) },
    )
    .unwrap();
    wrapped.process.kill().unwrap();
    until_dead("all are dead", &all);
    finish(wrapped.process);
}

/// After TERM it makes the file `stop`, prints its worker's exit code, and leaves two processes behind. The worker exits with 7 once
/// the file `awaited` exists.
fn supervisor(awaited: &str) -> String {
    format!(
        "trap ': > stop' TERM; {SLEEPER} & setsid {SLEEPER} & \
         sh -c 'echo $$ >> pids; until [ -e {awaited} ]; do sleep 0.01; done; exit 7' & \
         until [ -e stop ]; do sleep 0.01; done; wait $!; echo $?"
    )
}

#[test]
fn a_supervisor_stops_its_own_workers_and_then_what_it_left_gets_term() {
    let server = Server::start();
    for (wrapper, code) in [("guard", "7\n"), ("exec r --signal-to command", "7\n"), ("exec r", "143\n")] {
        if cfg!(portable) && wrapper == "guard" {
            continue;
        }
        // A worker that gets TERM too would race with its supervisor's file.
        let awaited = if wrapper == "exec r" { "nothing" } else { "stop" };
        let wrapped = Wrapped::start(&server, wrapper, &supervisor(awaited));
        let all = wrapped.numbers("pids", 3);
        signal(wrapped.process.id(), "TERM");
        assert_eq!(finish(wrapped.process).stdout, code, "{wrapper}");
        assert!(!all.into_iter().any(is_alive), "{wrapper}");
    }
}

/// The command handles TERM, and then needs an answer from its child, as Terraform does from a provider.
#[test]
fn a_program_that_handles_term_keeps_its_children_unless_term_goes_to_all() {
    let server = Server::start();
    let script = "$SIG{TERM} = sub { $stop = 1 }; \
        $child = open(ANSWER, '-|', 'sh', '-c', 'echo $$ >> pids; until [ -e ask ]; do sleep 0.01; done; echo saved'); \
        select(undef, undef, undef, 0.01) until $stop; sleep 1; open(ASK, '>ask'); print <ANSWER>";
    for (wrapper, answer) in [("exec r", "saved\n"), ("exec r --signal-to all", "")] {
        let directory = kunci_harness::tempdir();
        let process =
            wrap(&server, wrapper, &["perl", "-e", script]).current_dir(&directory).spawn().unwrap();
        pids(&directory.path().join("pids"), 1);
        signal(process.id(), "TERM");
        assert_eq!(finish(process).stdout, answer, "{wrapper}");
    }
}

/// A second signal makes many programs give up their clean-up.
#[test]
fn the_work_of_a_tool_that_dies_or_passes_term_on_gets_term_once() {
    let server = Server::start();
    let work = r#"$SIG{TERM} = sub { $terms++ }; open(PIDS, ">pids"); print PIDS "$$\n"; close(PIDS);
        select(undef, undef, undef, 0.01) until $terms; select(undef, undef, undef, 0.01) for 1..30; print $terms"#;
    for line in ["perl work; true", "exec flock file perl work", "exec timeout 1h sh -c 'perl work; true'"] {
        let directory = kunci_harness::tempdir();
        std::fs::write(directory.path().join("work"), work).unwrap();
        let mut command = wrap(&server, "exec r --ttl 1h --grace 10m", &["sh", "-c", line]);
        let process = command.current_dir(&directory).spawn().unwrap();
        pids(&directory.path().join("pids"), 1);
        signal(process.id(), "TERM");
        assert_eq!(finish(process).stdout, "1", "{line}");
    }
}

/// Every process that a wrapper has started, parents first.
fn descendants(wrapper: &Child) -> Vec<u32> {
    let found = kunci_supervision::proc::descendants(rustix::process::Pid::from_child(wrapper), &[]).unwrap();
    found.iter().map(|process| process.id.as_raw_pid().cast_unsigned()).collect()
}

/// Prints how many TERMs it has got within a second after the first.
const COUNTER: &str = r#"exec perl -e '$SIG{TERM} = sub { $terms++ }; open(PIDS, ">pids"); print PIDS "$$\n"; close(PIDS);
    select(undef, undef, undef, 0.01) until $terms; select(undef, undef, undef, 0.01) for 1..100; print $terms'"#;

/// systemd's default `KillMode` does this. The wrapper is stopped meanwhile, so that a slow test is still one sweep for it.
#[test]
fn term_to_all_processes_at_once_reaches_the_command_once() {
    let server = Server::start();
    for wrapper in WRAPPERS {
        let wrapped = Wrapped::start(&server, wrapper, COUNTER);
        wrapped.numbers("pids", 1);
        let [reaper, command] = descendants(&wrapped.process)[..] else { panic!("two processes") };
        signal(wrapped.process.id(), "STOP");
        signal(wrapped.process.id(), "TERM");
        signal(reaper, "TERM");
        until("the reaper has handled its signal", || {
            let status = std::fs::read_to_string(format!("/proc/{reaper}/status")).unwrap();
            status.contains("ShdPnd:\t0000000000000000") && status.contains("State:\tS")
        });
        signal(command, "TERM");
        signal(wrapped.process.id(), "CONT");

        let ran = finish(wrapped.process);
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "1"), "{wrapper}: {ran:?}");
    }
}

/// `kill $(pidof kunci)` does this.
#[test]
fn term_to_only_the_wrapper_and_its_reaper_is_not_lost() {
    let server = Server::start();
    for wrapper in WRAPPERS {
        let wrapped = Wrapped::start(&server, wrapper, &format!("exec {SLEEPER}"));
        wrapped.numbers("pids", 1);
        let both = [wrapped.process.id(), descendants(&wrapped.process)[0]];
        run(Command::new("sh").args(["-c", "kill $0 $1"]).args(both.map(|id| id.to_string())));
        assert_eq!(finish(wrapped.process).code, Some(143), "{wrapper}");
    }
}

#[test]
fn systemds_variables_name_the_command_if_they_named_the_wrapper() {
    let server = Server::start();
    let script = "echo ${LISTEN_PID/#$$/own} ${WATCHDOG_PID/#$$/own} $LISTEN_PIDFDID >&3";
    for wrapper in WRAPPERS {
        for (named, expected) in [("$$", "own own\n"), ("1", "1 1 5\n")] {
            let inner = wrap(&server, wrapper, &["bash", "-c", script]);
            let unit = format!(
                "export LISTEN_PID={named} WATCHDOG_PID={named} LISTEN_PIDFDID=5; exec \"$0\" \"$@\" 3>&1"
            );
            let ran = Command::new("sh")
                .args(["-c", &unit])
                .arg(inner.get_program())
                .args(inner.get_args())
                .output()
                .unwrap();
            assert_eq!(String::from_utf8_lossy(&ran.stdout), expected, "{wrapper}: {ran:?}");
        }
    }
}

#[test]
fn the_command_inherits_no_descriptor_of_the_wrapper() {
    let server = Server::start();
    let without = Command::new("ls").arg("/proc/self/fd").output().unwrap().stdout;
    assert_eq!(run(&mut wrap(&server, "exec r", &["ls", "/proc/self/fd"])).stdout.as_bytes(), without);
}

#[test]
fn kill_to_exec_or_its_reaper_ends_orphans_in_the_commands_group_and_children_outside_it() {
    let server = Server::start();
    let script = format!("echo $PPID >> pids; ({SLEEPER} &); setsid {SLEEPER} & exec {SLEEPER}");
    for (victim, code) in [(0, None), (1, Some(137))] {
        let wrapped = Wrapped::start(&server, "exec r --shared", &script);
        let all = wrapped.numbers("pids", 4);
        signal([wrapped.process.id(), all[0]][victim], "KILL");
        until_dead("all are dead", &all);
        assert_eq!(finish(wrapped.process).code, code);
    }
}

#[test]
fn the_orphan_of_an_ended_command_is_killed_at_the_end_of_the_lease_of_a_stopped_exec() {
    let server = Server::start();
    let script = format!("{SLEEPER} & until [ -e stop ]; do sleep 0.01; done");
    let wrapped = Wrapped::start(&server, "exec r --ttl 8s", &script);
    let orphan = wrapped.numbers("pids", 1)[0];
    signal(wrapped.process.id(), "STOP");
    std::fs::write(wrapped.directory.path().join("stop"), "").unwrap();
    until_dead("the orphan is dead", &[orphan]);
    signal(wrapped.process.id(), "CONT");
    assert_eq!(finish(wrapped.process).code, Some(76));
}

#[test]
#[cfg(portable)]
fn guard_refuses_before_it_writes_or_starts_anything() {
    let wrapped = Wrapped::start(&Server::start(), "guard --file secret", ": > started");
    let ran = finish(wrapped.process);
    assert!(ran.code == Some(2) && ran.stderr.contains("a guardian needs Linux"), "{ran:?}");
    assert_eq!(std::fs::read_dir(&wrapped.directory).unwrap().count(), 0);
}
