//! `kunci exec` and the commands on three nodes: redirects, and a leader that dies.

use kunci_harness::processes::finish;
use kunci_harness::{Cluster, until};
use std::process::Stdio;

/// A leader that dies costs nobody a lock or a place in the queue.
#[test]
fn a_leader_is_killed_and_the_commands_under_locks_live_on() {
    let mut cluster = Cluster::of(3).start();
    let (all, leader) = (cluster.endpoints(), cluster.leader());
    let follower = (leader + 1) % 3;
    let status = |cluster: &Cluster, resource: &str| {
        cluster.node(follower).call("GET", &format!("/locks/{resource}"), None).unwrap().1
    };

    // The address of one follower is enough: it names the leader.
    let one = cluster.address(follower).to_string();
    let held = cluster.done(&format!("acquire redirected --owner w-1 --ttl 10m --endpoints {one} --json"));
    assert_eq!(held.json()["acquired"], true);
    assert!(cluster.done(&format!("status redirected --endpoints {one}")).stdout.contains("w-1"));

    // Each script runs until `finish` closes its input.
    let exec = |endpoints: &str, resource: &str, script: &str| {
        let mut exec =
            cluster.command(&format!("exec --endpoints {endpoints} --ttl 20s {resource} -- sh -c"));
        exec.arg(script).stdin(Stdio::piped()).spawn().unwrap()
    };
    let first = exec(&all, "job", ": > job; read x; echo $KUNCI_FENCING_TOKEN; exit 7");
    let by_one = exec(&one, "other", ": > other; read x; exit 8");
    until("both run", || ["job", "other"].iter().all(|file| cluster.directory().join(file).exists()));
    let token = status(&cluster, "job")["fencingToken"].as_u64().unwrap();
    let second = exec(&all, "job", "echo $KUNCI_FENCING_TOKEN");
    until("the second one waits", || status(&cluster, "job")["queueLength"] == 1);

    cluster.kill(leader);

    assert_ne!(cluster.leader(), leader);
    let mut least_ms = [u64::MAX; 2];
    let mut is_renewed = [false; 2];
    until("the new leader has renewed both leases", || {
        for (at, resource) in ["job", "other"].into_iter().enumerate() {
            let Some(left_ms) = status(&cluster, resource)["remainingMs"].as_u64() else { continue };
            is_renewed[at] |= left_ms > least_ms[at];
            least_ms[at] = least_ms[at].min(left_ms);
        }
        is_renewed == [true; 2]
    });
    let (first, second, by_one) = (finish(first), finish(second), finish(by_one));
    assert_eq!((first.code, first.stdout.trim_end()), (Some(7), &*token.to_string()), "{first:?}");
    assert_eq!((by_one.code, second.code), (Some(8), Some(0)), "{by_one:?} {second:?}");
    assert!(second.stdout.trim_end().parse::<u64>().unwrap() > token, "{second:?}");
}
