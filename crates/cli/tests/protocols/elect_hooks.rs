//! `kunci elect`: what its hooks start with, and how a leadership ends.

use kunci_harness::processes::{is_alive, pids};
use kunci_harness::server::{Ran, Server, finish, kunci, signal, until};
use rustix::process::{Pid, Signal, kill_process};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// A running `kunci elect`, in a directory of its own.
struct HookedSidecar {
    process: Child,
    directory: TempDir,
}

impl HookedSidecar {
    /// Starts it with HUP ignored, as `nohup` does. Its grace is longer than any wait of a test.
    fn start(server: &Server, on_gain: &str, on_loss: &str) -> Self {
        let (mut command, directory) = (Command::new("env"), kunci_harness::tempdir());
        command.args(["--default-signal", "--ignore-signal=HUP", kunci_harness::program()]);
        command.args(["elect", "r", "--ttl=1h", "--grace=10m", "--stop-first=false"]);
        command.args(server.option("native")).args(["--on-gain", on_gain, "--on-loss", on_loss]);
        // Only a leader's health check gets the token, and only after the end of `--on-gain`.
        let check = "[ -z $KUNCI_FENCING_TOKEN ] || echo $$ >> checks";
        command.args(["--health-check", check, "--health-interval=100ms", "--health-timeout=1m"]);
        command
            .env_remove("KUNCI_ENDPOINTS")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Self { process: command.current_dir(&directory).spawn().unwrap(), directory }
    }

    /// The first number in a file, once there is one.
    fn number(&self, file: &str) -> u32 {
        pids(&self.directory.path().join(file), 1)[0]
    }

    fn stop(self) -> Ran {
        signal(self.process.id(), "TERM");
        finish(self.process)
    }
}

#[test]
fn a_hook_leads_its_own_process_group() {
    let server = Server::start();
    let sidecar = HookedSidecar::start(&server, "kill -s 0 -- -$$; echo $? >> code", "true");
    let code = sidecar.number("code");
    let ran = sidecar.stop();
    assert_eq!(code, 0, "{ran:?}");
}

#[test]
fn a_service_hears_hup_although_the_sidecar_began_with_it_ignored() {
    let server = Server::start();
    let sidecar = HookedSidecar::start(&server, "sh -c 'kill -HUP $$'; echo $? >> code", "true");
    let code = sidecar.number("code");
    let ran = sidecar.stop();
    assert_eq!(code, 129, "{ran:?}");
}

#[test]
fn a_leader_says_why_it_steps_down() {
    let server = Server::start();
    let sidecar = HookedSidecar::start(&server, "echo $$ >> gains", "true");
    sidecar.number("gains");
    server.force("r");
    pids(&sidecar.directory.path().join("gains"), 2);

    let ran = sidecar.stop();

    let reasons: Vec<_> =
        ran.stderr.lines().filter_map(|line| Some(line.split_once("no longer leading r: ")?.1)).collect();
    assert!(
        matches!(reasons[..], [first, "asked to stop"] if first.contains("an operator ended it")),
        "{ran:?}"
    );
}

#[test]
fn after_a_failed_on_loss_the_sidecar_does_not_wait_for_the_service() {
    let server = Server::start();
    let sidecar = HookedSidecar::start(&server, "sleep 600 >/dev/null 2>&1 & echo $! >> service", "false");
    let service = sidecar.number("service");
    sidecar.number("checks");

    let ran = sidecar.stop();

    assert_eq!((ran.code, is_alive(service)), (Some(76), true), "{ran:?}");
    signal(service, "KILL");
}

#[test]
fn work_that_nothing_would_stop_is_refused() {
    let server = Server::start();
    let ran = server.ask("native", "elect r --on-gain true");
    assert!(ran.code == Some(2) && ran.stderr.contains("add --on-loss"), "{ran:?}");
}

#[test]
fn on_loss_gets_a_new_process_if_the_one_that_waited_was_killed() {
    let (server, directory) = (Server::start(), kunci_harness::tempdir());
    let mut command = kunci("elect r --stop-first=false");
    command.args(server.option("native")).args([
        "--on-gain",
        "echo $$ >> gains",
        "--on-loss",
        "echo $$ >> losses",
    ]);
    let sidecar = HookedSidecar { process: command.current_dir(&directory).spawn().unwrap(), directory };
    let on_gain = sidecar.number("gains");
    until("--on-gain has ended", || !is_alive(on_gain));
    // Parents come first, so the last process is no reaper.
    let waiting =
        kunci_supervision::proc::descendants(Pid::from_child(&sidecar.process), &[]).unwrap().pop().unwrap();

    kill_process(waiting.id, Signal::KILL).unwrap();

    sidecar.number("losses");
    let ran = sidecar.stop();
    assert_eq!(ran.code, Some(0), "{ran:?}");
}
