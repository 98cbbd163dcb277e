//! `kunci exec`: the lock is lost, or nearly. The "wrapper" is the `kunci exec` process, and the "group" its command's processes.

use crate::death_watch::{DeathWatch, TTL, WITH_TTL};
use crate::helpers::{has, side_by_side};
use kunci_harness::fake::commands::{Supervised, deaf_pair, exec, finish, is_alive, pids};
use kunci_harness::fake::{Fake, NodeCondition};
use kunci_harness::processes::Background;
use kunci_harness::{tempdir, until};
use std::path::Path;
use tokio::time::Instant;

/// Scripts of two processes that write their ids: a background child, a pipeline, and a pair that ignores TERM.
const PAIRS: [fn(&Path) -> String; 3] =
    [|file| format!("{0} & {0}", sleeper(file)), |file| format!("{0} | {0}", sleeper(file)), deaf_pair];

fn sleeper(file: &Path) -> String {
    format!("sh -c 'echo $$ >> {}; exec sleep 1000'", file.display())
}

/// Puts the server into this condition just after a renewal, and returns when the lease ends.
fn fail_after_a_renewal(fake: &Fake, condition: NodeCondition) -> Instant {
    let renewed_at = || fake.state().held.as_ref().unwrap().renewed_at;
    let before = renewed_at();
    until("it renews", || renewed_at() > before);
    fake.set(condition);
    renewed_at() + TTL
}

/// The server keeps the lease until its TTL after the last renewal that it saw; the group is dead before.
#[test]
fn when_the_server_falls_silent_the_whole_group_is_dead_before_the_lease_ends() {
    let weathers = [NodeCondition::Silent, NodeCondition::Broken, NodeCondition::NoQuorum];
    side_by_side(
        (0..PAIRS.len()).flat_map(|pair| weathers.map(|weather| (pair, weather))),
        |(pair, weather)| {
            let fake = Fake::start();
            let running = Supervised::start(PAIRS[pair], |script| exec(&fake, WITH_TTL, script));
            let watch = DeathWatch::begin(&running.wrapper);
            let ends_at = fail_after_a_renewal(&fake, weather);

            let case = format!("{pair} {weather:?}");
            watch.expect_kept_and_dead_before(ends_at, &case, || running.is_alive());
            assert_eq!(finish(running.wrapper).code, Some(76));
        },
    );
}

#[test]
fn failed_renewals_stop_nothing_when_one_gets_through_in_time() {
    use NodeCondition::{AnswerLost, Broken, NoQuorum, Silent, Teapot};
    side_by_side([Silent, Broken, NoQuorum, AnswerLost, Teapot], |weather| {
        let fake = Fake::start();
        let mut running =
            Background::start(&mut exec(&fake, "--ttl 12s --grace 100ms", "echo holding; cat; exit 7"));
        running.until_said("holding");
        // An unanswered attempt takes a sixth of the TTL; the other failures come at once.
        fake.shower(weather, if weather == Silent { 1 } else { 3 });

        has(&running.until_said("done, the lock is safe"), "renew r: ");
        assert_eq!(running.finish(), Some(7), "{weather:?}");
    });
}

#[test]
fn a_command_that_outlasts_its_ttl_keeps_the_lock_by_three_renewals_in_each() {
    let (fake, began_at) = (Fake::start(), Instant::now());
    let mut running = Background::start(&mut exec(&fake, WITH_TTL, "cat; exit 8"));

    until("it has renewed five times", || fake.requests("renew").len() >= 5);

    assert!(began_at.elapsed() > TTL, "it renews too often");
    assert_eq!(running.finish(), Some(8), "{}", running.said());
}

/// A forced lock stays closed until its holder lets go. After any other end there is nothing to release.
#[test]
fn after_the_server_has_ended_the_lease_only_a_forced_one_is_released() {
    assert_eq!(["forced", "expired"].map(releases_after), [1, 0]);
}

fn releases_after(ending: &'static str) -> usize {
    let fake = Fake::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    let script = format!("echo $$ > {}; exec sleep 1000", file.path().display());
    let running = exec(&fake, "", &script).spawn().unwrap();
    // `kunci exec` acquires again if the lease ends before the command starts, so wait until the command runs.
    pids(file.path(), 1);
    fake.end_lease(ending);
    assert_eq!(finish(running).code, Some(76));
    fake.requests("release").len()
}

#[test]
fn nobody_who_leaves_standard_error_unread_keeps_the_group_alive_past_the_deadline() {
    let fake = Fake::start();
    let directory = tempdir();
    let file = directory.path().join("pids");
    let deaf = "trap '' TERM; while :; do sleep 0.02; done";
    // The command fills the pipe that it shares with the wrapper.
    let script = format!("head -c 1000000 /dev/zero >&2 & echo $$ >> {}; {deaf}", file.display());
    let mut wrapper = exec(&fake, WITH_TTL, &script).spawn().unwrap();
    let command = pids(&file, 1)[0];
    let watch = DeathWatch::begin(&wrapper);
    let ends_at = fail_after_a_renewal(&fake, NodeCondition::Silent);
    watch.expect_dead_before(ends_at, "a full pipe", || is_alive(command));
    // Now the pipe is read, and the wrapper can write its message.
    drop(wrapper.stderr.take());
    assert_eq!(finish(wrapper).code, Some(76));
}
