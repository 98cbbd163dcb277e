//! `kunci exec` and the commands on three nodes: redirects, and a leader that dies.

use kunci_harness::cluster::{Dev, cluster, done, free_base_port, holder, signal, until};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

/// Where clients reach these nodes, as `--endpoints` takes it.
fn endpoints(dev: &Dev, nodes: &[u16]) -> String {
    nodes.iter().map(|index| dev.http(*index).to_string()).collect::<Vec<_>>().join(",")
}

/// `kunci exec` on these nodes, running a shell script.
fn exec(endpoints: &str, resource: &str, options: &str, script: &str) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kunci"));
    command.env_remove("KUNCI_ENDPOINTS");
    command.args(["exec", "--endpoints", endpoints]).args(options.split_whitespace());
    command.args([resource, "--", "sh", "-c", script]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Waits for the end. A run that doesn't end is killed, and fails the test.
fn finish(child: Child) -> Output {
    let id = child.id();
    let ending = std::thread::spawn(move || child.wait_with_output().unwrap());
    until("the run ends", || ending.is_finished().then_some(()));
    let output = ending.join().unwrap();
    assert!(!kunci_harness::cluster::is_alive(id));
    output
}

/// A leader that dies costs nobody a lock or a place in the queue.
#[test]
fn a_leader_is_killed_and_the_commands_under_locks_live_on() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), free_base_port(), 3);
    let all = endpoints(&dev, &[0, 1, 2]);
    let leader = dev.leader(&[0, 1, 2]);
    let followers: Vec<u16> = (0..3).filter(|index| *index != leader).collect();

    // The address of one follower is enough: it names the leader.
    let one = endpoints(&dev, &followers[..1]);
    let held = done(&format!("acquire redirected --owner w-1 --ttl 1m --endpoints {one} --json"));
    assert!(held.contains("\"acquired\":true"), "{held}");
    assert!(done(&format!("status redirected --endpoints {one}")).contains("w-1"));

    let first = exec(&all, "job", "--owner first --ttl 6s", "sleep 9; echo \"$KUNCI_FENCING_TOKEN\"; exit 7");
    let by_one = exec(&one, "other", "--owner third --ttl 6s", "sleep 9; exit 8");
    let held = || followers.iter().find_map(|index| holder(dev.http(*index), "job"));
    let (_, token) = until("the first one holds", held);
    let second = exec(&all, "job", "--owner second --ttl 6s", "echo \"$KUNCI_FENCING_TOKEN\"");
    std::thread::sleep(Duration::from_millis(1_000));

    signal(dev.pid(leader).unwrap(), "KILL");
    let (first, second, by_one) = (finish(first), finish(second), finish(by_one));

    let said = |output: &Output| String::from_utf8_lossy(&output.stdout).trim_end().to_owned();
    assert_eq!((first.status.code(), said(&first)), (Some(7), token.to_string()), "{first:?}");
    assert_eq!(by_one.status.code(), Some(8), "{by_one:?}");
    assert_eq!(second.status.code(), Some(0), "{second:?}");
    assert!(said(&second).parse::<u64>().unwrap() > token, "{second:?}");
    let body = until("a node answers", || cluster(dev.http(followers[0])));
    assert_ne!(body["leader"].as_u64(), Some(u64::from(leader) + 1), "another one leads: {body}");
}
