//! `kunci exec`: the command's environment, and the exit codes.

use kunci_harness::fake::commands::{exec, finish, kunci, run, until};
use kunci_harness::fake::{Fake, NodeCondition, lease};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

#[test]
fn the_commands_own_end_is_the_end_of_exec() {
    let fake = Fake::start();
    for (script, code) in
        [("exit 0", 0), ("exit 3", 3), ("exit 255", 255), ("kill -9 $$", 137), ("kill -TERM $$", 143)]
    {
        let ran = run(&mut exec(&fake, "", script));
        assert_eq!(ran.code, Some(code), "{script}: {ran:?}");
        assert!(fake.is_free(), "{script}");
    }
}

#[test]
fn a_command_that_is_not_there_is_127_and_one_that_cannot_be_executed_126() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let plain = directory.path().join("plain");
    std::fs::write(&plain, "echo no").unwrap();
    assert_eq!(run(&mut kunci(&fake, "exec r -- no-such-command-here")).code, Some(127));
    assert_eq!(run(kunci(&fake, "exec r --").arg(&plain)).code, Some(126));
    assert!(fake.state().log.is_empty(), "the lock wasn't asked for");

    // That the interpreter is missing shows only when the file is started.
    std::fs::write(&plain, "#!/no/such/interpreter\n").unwrap();
    std::fs::set_permissions(&plain, std::fs::Permissions::from_mode(0o755)).unwrap();
    assert_eq!(run(kunci(&fake, "exec r --").arg(&plain)).code, Some(127));
    assert!(fake.is_free(), "the lock was given back");
}

/// The command never starts without the lock.
#[test]
fn without_the_lock_the_command_is_not_started() {
    let fake = Fake::start();
    fake.take();
    let none = "--retry-timeout 300ms --try";
    for (weather, options, code) in [
        (NodeCondition::Fine, "--try", 75),
        (NodeCondition::Fine, "--wait 200ms", 75),
        (NodeCondition::Fine, "--try --skip-ok", 0),
        (NodeCondition::NoQuorum, none, 69),
        (NodeCondition::Broken, none, 69),
        (NodeCondition::Teapot, none, 77),
    ] {
        fake.set(weather);
        let ran = run(&mut exec(&fake, options, "echo started"));
        assert_eq!(ran.code, Some(code), "{weather:?} {options}: {ran:?}");
        assert!(ran.stdout.is_empty(), "{weather:?} {options}: {ran:?}");
    }
    let ran =
        run(&mut kunci(&fake, "exec r --endpoints http://127.0.0.1:9 --retry-timeout 300ms -- echo started"));
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(69), ""), "{ran:?}");
}

#[test]
fn the_command_finds_token_lease_resource_owner_and_endpoints_in_its_environment() {
    let fake = Fake::start();
    let script = "echo $KUNCI_FENCING_TOKEN $KUNCI_LEASE_ID $KUNCI_RESOURCE $KUNCI_OWNER $KUNCI_ENDPOINTS";
    let ran = run(&mut exec(&fake, "--owner w-7", script));
    assert_eq!(ran.stdout, format!("1 {} r w-7 {}\n", lease(1), fake.url()));
}

#[test]
fn a_release_that_fails_is_given_up_and_does_not_hide_the_commands_code() {
    let fake = Fake::start();
    let running =
        exec(&fake, "--ttl 1h --retry-timeout 1h", "read x; exit 3").stdin(Stdio::piped()).spawn().unwrap();
    until("it holds", || !fake.is_free());
    fake.set(NodeCondition::NoQuorum);
    let ran = finish(running);
    assert_eq!(ran.code, Some(3), "{ran:?}");
    assert!(ran.stderr.contains("release r: no majority"), "{ran:?}");
}

/// If a grant comes later than the safety margin allows, the lease's age isn't known, so it is renewed before the command starts.
#[test]
fn after_a_blocked_acquire_the_lease_is_renewed_before_the_command_starts() {
    let fake = Fake::start();
    fake.take();
    fake.state().hold = kunci_harness::HANG;
    let waiting = exec(&fake, "--ttl 30s", "echo started").spawn().unwrap();
    until("it waits", || !fake.state().queue.is_empty());
    std::thread::sleep(std::time::Duration::from_millis(500));
    fake.end_lease("released");
    let ran = finish(waiting);
    assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "started\n"));
    let mut verbs: Vec<String> = fake.state().log.iter().map(|(verb, _)| verb.clone()).collect();
    verbs.retain(|verb| verb != "/locks/r");
    assert_eq!(verbs, ["acquire", "renew", "release"]);
}

/// A memory allocator may switch off huge pages for its process, and a child would inherit that.
#[test]
fn the_command_of_exec_may_use_huge_pages_if_its_caller_may() {
    let setting =
        |status: &str| status.lines().find(|line| line.starts_with("THP_enabled")).map(str::to_owned);
    let status = run(&mut exec(&Fake::start(), "", "cat /proc/self/status")).stdout;
    assert_eq!(setting(&status), setting(&std::fs::read_to_string("/proc/self/status").unwrap()));
}
