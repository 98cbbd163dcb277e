//! `kunci exec` in a PID namespace, and with a command that changes its account. Both need root.

use kunci_harness::fake::Fake;
use kunci_harness::processes::{finish, is_alive, pids, signal, until};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The first process of a container inherits all orphaned processes. `kunci exec` must reap them, also while it
/// waits for the lock.
#[test]
fn as_the_first_process_of_a_container_it_buries_everybody_and_knows_its_commands_end() {
    let fake = Fake::start();
    let directory = tempfile::tempdir().unwrap();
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

/// An ordinary account runs a program that becomes root.
#[test]
fn a_command_that_takes_other_rights_is_said_to_be_out_of_reach() {
    let fake = Fake::start();
    let directory = tempfile::tempdir().unwrap();
    std::fs::set_permissions(directory.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let (root, file) = (directory.path().join("root"), directory.path().join("pids"));
    std::fs::copy("/usr/bin/setpriv", &root).unwrap();
    std::fs::set_permissions(&root, std::fs::Permissions::from_mode(0o4755)).unwrap();
    // The account may have no access to the binary's directory, so it gets the binary as its standard input.
    let script = format!(
        "exec setpriv --reuid 65534 --regid 65534 --clear-groups /proc/self/fd/0 exec --ttl 2s r -- \
         {} --reuid 0 --regid 0 --clear-groups sh -c 'echo $$ >{}; exec sleep 1000 >/dev/null 2>&1'",
        root.display(),
        file.display()
    );
    let binary = std::fs::File::open(kunci_harness::program()).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", &script]).stdin(binary).stderr(Stdio::piped());
    let wrapper = command.env("KUNCI_ENDPOINTS", fake.url()).spawn().unwrap();
    let command = pids(&file, 1)[0];
    std::thread::sleep(Duration::from_millis(1500));
    signal(wrapper.id(), "TERM");
    std::thread::sleep(Duration::from_millis(500));
    assert!(is_alive(command) && !fake.is_free(), "it runs on and keeps its lock");
    fake.end_lease("forced");
    let ran = finish(wrapper);
    assert!(is_alive(command));
    signal(command, "KILL");
    let refused = "can't signal the command (Operation not permitted)";
    assert_eq!(ran.code, Some(76), "{ran:?}");
    for said in [
        format!("{refused}: it may run on beside the next holder, should the lock be lost"),
        format!("{refused}: it runs on, and keeps the lock on r"),
        format!("an operator ended it: {refused}: it may run on beside"),
        "a process of the command still runs, so the lock on r isn't given back".to_owned(),
    ] {
        assert!(ran.stderr.contains(&said), "{said}\n{}", ran.stderr);
    }
    assert!(!ran.stderr.contains("sent "), "{}", ran.stderr);
}
