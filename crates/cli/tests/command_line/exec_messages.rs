//! `kunci exec`: what it tells the user about its command and its lock.

use kunci_harness::fake::commands::{exec, finish, is_alive, kunci, pids, run, signal, until};
use kunci_harness::fake::{Fake, NodeCondition};
use std::os::unix::fs::PermissionsExt as _;

#[test]
fn a_script_whose_interpreter_is_missing_is_reported_as_not_started() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let script = directory.path().join("script");
    std::fs::write(&script, "#!/no/such/interpreter\n").unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();

    let ran = run(kunci(&fake, "exec r --").arg(&script));

    assert!(ran.stderr.contains("the lock was given back"), "{ran:?}");
}

#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn a_daemon_that_starts_after_a_handled_signal_is_named_and_runs_on() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let script = "trap 'go=1' USR1; kill -USR1 $PPID; until [ $go ]; do sleep 0.01; done; \
         setsid sh -c 'echo $$ >> pids; exec sleep 600' >/dev/null 2>&1 & until [ -s pids ]; do sleep 0.01; done";

    // Where /proc hides processes, the daemon can't be told from work that the signal has orphaned, and is waited for.
    if std::fs::read_to_string("/proc/self/mounts").unwrap().contains("hidepid=") {
        return;
    }

    let ran = run(exec(&fake, "--signal-to command", script).current_dir(&directory));

    let daemon = pids(&directory.path().join("pids"), 1)[0];
    assert!(is_alive(daemon) && ran.stderr.contains(&format!("without the lock: {daemon} (")), "{ran:?}");
    signal(daemon, "KILL");
}

#[test]
fn a_renewal_after_term_does_not_call_the_lock_safe() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let script = "trap ': > term' TERM; echo $$ >> pids; while :; do sleep 0.05; done";
    let wrapper = exec(&fake, "--ttl 10s --grace 4s", script).current_dir(&directory).spawn().unwrap();
    let command = pids(&directory.path().join("pids"), 1)[0];
    fake.set(NodeCondition::NoQuorum);
    until("the command is being stopped", || directory.path().join("term").exists() || !is_alive(command));

    fake.set(NodeCondition::Fine);

    let ran = finish(wrapper);
    assert_eq!(ran.code, Some(76), "{ran:?}");
    assert!(ran.stderr.split_once("is lost").is_some_and(|(_, later)| !later.contains("is safe")), "{ran:?}");
}
