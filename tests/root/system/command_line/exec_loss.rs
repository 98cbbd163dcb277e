//! `kunci exec`: the lock is lost, or nearly. The "wrapper" is the `kunci exec` process, and the "group" its command's processes.

use crate::death_watch::DeathWatch;
use kunci_harness::fake::commands::{Supervised, deaf_pair, exec, finish, is_alive, pids, run, until};
use kunci_harness::fake::{Fake, NodeCondition};
use std::path::Path;
use std::time::Duration;

/// Scripts of two processes that write their ids: a background child, a pipeline, and a pair that ignores TERM.
const PAIRS: [fn(&Path) -> String; 3] =
    [|file| format!("{0} & {0}", sleeper(file)), |file| format!("{0} | {0}", sleeper(file)), deaf_pair];

fn sleeper(file: &Path) -> String {
    format!("sh -c 'echo $$ >> {}; exec sleep 1000'", file.display())
}

/// The server keeps the lease until its TTL after the last renewal that it saw; the group is dead before.
#[test]
fn when_the_server_falls_silent_the_whole_group_is_dead_before_the_lease_ends() {
    for (number, pair) in PAIRS.into_iter().enumerate() {
        for weather in [NodeCondition::Silent, NodeCondition::Broken, NodeCondition::NoQuorum] {
            let fake = Fake::start();
            let running = Supervised::start(pair, |script| exec(&fake, "--ttl 1s", script));
            let watch = DeathWatch::begin(&running.wrapper);
            until("it renews", || fake.requests("renew").len() >= 2);
            let renewed_at = {
                let mut state = fake.state();
                state.weather = weather;
                state.held.as_ref().unwrap().renewed_at
            };
            let case = format!("{number} {weather:?}");
            watch.expect_dead_before(renewed_at + Duration::from_secs(1), &case, || running.is_alive());
            let lasted = renewed_at.elapsed();
            // The first renewal that fails, a third of the TTL after the last good one, ends nothing yet.
            assert!(
                lasted > Duration::from_millis(450),
                "{number} {weather:?}: dead after {lasted:?} already"
            );
            assert_eq!(finish(running.wrapper).code, Some(76));
        }
    }
}

#[test]
fn failed_renewals_stop_nothing_when_one_gets_through_in_time() {
    for weather in [
        NodeCondition::Silent,
        NodeCondition::Broken,
        NodeCondition::NoQuorum,
        NodeCondition::AnswerLost,
        NodeCondition::Teapot,
    ] {
        let fake = Fake::start();
        let running = exec(&fake, "--ttl 2s", "sleep 2.5; exit 7").spawn().unwrap();
        until("it holds", || !fake.is_free());
        // An unanswered attempt takes a sixth of the TTL; the other failures come at once.
        fake.shower(weather, if weather == NodeCondition::Silent { 1 } else { 3 });
        let ran = finish(running);
        assert_eq!(ran.code, Some(7), "{weather:?}: {ran:?}");
        assert!(ran.stderr.contains("renew r: ") && ran.stderr.contains("done, the lock is safe"), "{ran:?}");
    }
}

#[test]
fn a_command_that_takes_five_ttls_keeps_the_lock() {
    let fake = Fake::start();
    let ran = run(&mut exec(&fake, "--ttl 2s", "sleep 10; exit 8"));
    assert_eq!(ran.code, Some(8), "{ran:?}");
    let renewals = fake.requests("renew").len();
    assert!((12..=17).contains(&renewals), "{renewals} renewals");
}

/// After the server has ended the lease there is nothing to release and nothing to wait for.
#[test]
fn after_the_server_has_ended_the_lease_nothing_is_released() {
    let fake = Fake::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    let script = format!("echo $$ > {}; exec sleep 1000", file.path().display());
    let running = exec(&fake, "--ttl 1s", &script).spawn().unwrap();
    // `kunci exec` acquires again if the lease ends before the command starts, so wait until the command runs.
    pids(file.path(), 1);
    fake.end_lease("forced");
    assert_eq!(finish(running).code, Some(76));
    assert!(fake.requests("release").is_empty());
}

#[test]
fn nobody_who_leaves_standard_error_unread_keeps_the_group_alive_past_the_deadline() {
    let fake = Fake::start();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pids");
    let deaf = "trap '' TERM; while :; do sleep 0.02; done";
    // The command fills the pipe that it shares with the wrapper.
    let script = format!("head -c 1000000 /dev/zero >&2 & echo $$ >> {}; {deaf}", file.display());
    let mut wrapper = exec(&fake, "--ttl 1s", &script).spawn().unwrap();
    let command = pids(&file, 1)[0];
    let watch = DeathWatch::begin(&wrapper);
    until("it renews", || fake.requests("renew").len() >= 2);
    fake.set(NodeCondition::Silent);
    let renewed_at = fake.state().held.as_ref().unwrap().renewed_at;
    watch.expect_dead_before(renewed_at + Duration::from_secs(1), "a full pipe", || is_alive(command));
    // Now the pipe is read, and the wrapper can write its message.
    drop(wrapper.stderr.take());
    assert_eq!(finish(wrapper).code, Some(76));
}
