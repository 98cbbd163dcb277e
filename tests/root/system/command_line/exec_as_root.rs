//! `kunci exec` in a PID namespace, and with a command that changes its account. Both need root.

use kunci_harness::fake::Fake;
use kunci_harness::processes::{finish, is_alive, pids, signal};
use kunci_harness::{tempdir, until};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};

/// The first process of a container inherits all orphaned processes. `kunci exec` must reap them, also while it
/// waits for the lock.
#[test]
fn as_the_first_process_of_a_container_it_buries_everybody_and_knows_its_commands_end() {
    let fake = Fake::start();
    let directory = tempdir();
    let count = directory.path().join("count");
    fake.take();
    // The shell replaces itself with `kunci exec`, which so inherits the shell's children.
    let script = format!(
        "for n in 1 2 3 4 5; do (sleep 0.2 & sleep 0.1) & done; \
         (sleep 1; n=0; while [ $n -lt 50 ] && cat /proc/[0-9]*/stat 2>/dev/null | grep -q ') Z 1 '; \
         do sleep 0.2; n=$((n+1)); done; cat /proc/[0-9]*/stat 2>/dev/null | grep -c ') Z 1 ' >{}) & \
         exec {} exec r -- sh -c 'exit 9'",
        count.display(),
        kunci_harness::program()
    );
    let mut command = Command::new("unshare");
    command.args(["--fork", "--pid", "--mount-proc", "sh", "-c", &script]).env("KUNCI_ENDPOINTS", fake.url());
    let wrapper = command.stderr(Stdio::piped()).spawn().unwrap();
    until("it was counted", || std::fs::read_to_string(&count).is_ok_and(|text| text.ends_with('\n')));
    assert_eq!(std::fs::read_to_string(&count).unwrap(), "0\n");
    fake.end_lease("released");
    assert_eq!(finish(wrapper).code, Some(9));
}

/// An ordinary account runs a program that becomes root and runs `script`, in which `$0` is a file. Returns the wrapper and the
/// process id that the script writes there.
fn exec_with_other_rights(fake: &Fake, options: &str, script: &str) -> (Child, u32) {
    // A file system in memory usually ignores the set-user-id bit.
    let directory = tempfile::TempDir::new().unwrap();
    std::fs::set_permissions(directory.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let (root, file) = (directory.path().join("root"), directory.path().join("pids"));
    std::fs::copy("/usr/bin/setpriv", &root).unwrap();
    std::fs::set_permissions(&root, std::fs::Permissions::from_mode(0o4755)).unwrap();
    // The account may have no access to the binary's directory, so it gets the binary as its standard input.
    let script = format!(
        "exec setpriv --reuid 65534 --regid 65534 --clear-groups /proc/self/fd/0 exec {options} r -- \
         {} --reuid 0 --regid 0 --clear-groups sh -c '{script}' {}",
        root.display(),
        file.display()
    );
    let binary = std::fs::File::open(kunci_harness::program()).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", &script]).stdin(binary).stderr(Stdio::piped());
    (command.env("KUNCI_ENDPOINTS", fake.url()).spawn().unwrap(), pids(&file, 1)[0])
}

#[test]
fn the_lock_is_kept_while_a_leftover_survives_kill_and_giving_up_is_no_success() {
    let fake = Fake::start();
    let (mut wrapper, leftover) =
        exec_with_other_rights(&fake, "--ttl 24s --grace 100ms", "sleep 1000 >/dev/null 2>&1 & echo $! >$0");
    let id = wrapper.id();
    let mut said = BufReader::new(wrapper.stderr.as_mut().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("waiting for the processes that it left")));
    signal(id, "TERM");
    assert!(said.any(|line| line.unwrap().contains(&format!("KILL hasn't ended {leftover} (sleep)"))));
    let calls = fake.state().log.len();
    until("it has renewed again", || fake.state().log.len() > calls);
    signal(wrapper.id(), "TERM");
    let ran = finish(wrapper);
    signal(leftover, "KILL");
    assert_eq!(ran.code, Some(76), "{ran:?}");
    assert!(fake.state().log.iter().all(|(verb, _)| verb != "release"));
}

#[test]
fn a_command_that_takes_other_rights_is_said_to_be_out_of_reach() {
    let fake = Fake::start();
    let (mut wrapper, command) =
        exec_with_other_rights(&fake, "--ttl 9s", "echo $$ >$0; exec sleep 1000 >/dev/null 2>&1");
    let refused = "can't signal the command (Operation not permitted)";
    let mut lines = BufReader::new(wrapper.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut hear = |words: &str| {
        let mut said = lines.by_ref().inspect(|line| assert!(!line.contains("sent "), "{line}"));
        assert!(said.any(|line| line.contains(words)), "{words}");
    };

    hear(&format!("{refused}: it may run on beside the next holder, should the lock be lost"));
    signal(wrapper.id(), "TERM");
    hear(&format!("{refused}: it runs on, and keeps the lock on r"));
    assert!(is_alive(command) && !fake.is_free(), "it runs on and keeps its lock");
    fake.end_lease("forced");
    hear(&format!("an operator ended it: {refused}: it may run on beside"));
    hear("a process of the command still runs, so the lock on r isn't given back");
    assert_eq!(finish(wrapper).code, Some(76));
    assert!(is_alive(command));
    signal(command, "KILL");
}

#[test]
fn without_its_own_proc_it_warns_before_the_command_starts() {
    let fake = Fake::start();
    let mut command = Command::new("unshare");
    command.args([
        "--fork",
        "--pid",
        kunci_harness::program(),
        "exec",
        "r",
        "--",
        "sh",
        "-c",
        "echo started >&2",
    ]);
    let ran = finish(command.env("KUNCI_ENDPOINTS", fake.url()).stderr(Stdio::piped()).spawn().unwrap());
    assert!(ran.code == Some(0) && ran.stderr.ends_with("mount /proc\nstarted\n"), "{ran:?}");
}
