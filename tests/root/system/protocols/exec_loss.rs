//! `kunci exec` over the native protocol: the lock is lost, or nearly.

use crate::death_watch::DeathWatch;
use kunci_harness::assert_latency;
use kunci_harness::server::{Server, Supervised, deaf_pair, exec, finish, kunci, signal, until};
use std::time::Duration;
use tokio::time::Instant;

#[test]
fn when_the_lease_is_forced_to_end_the_whole_group_is_ended_and_the_code_is_76() {
    let server = Server::start();
    let running = Supervised::start(deaf_pair, |script| exec(&server, "r", "--ttl 1s", script));
    server.force("r");
    running.until_dead();
    let ran = finish(running.wrapper);
    assert_eq!(ran.code, Some(76), "{ran:?}");
    assert!(ran.stderr.contains("the lock on r is lost, the server says: an operator ended it"), "{ran:?}");
}

/// The first renewal would detect the loss only after 20 s.
#[test]
fn a_forced_release_is_heard_long_before_the_next_renewal() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let running = Supervised::start(
            |file| format!("sleep 60 & printf '%s\\n' $$ $! > {}; wait", file.display()),
            |script| {
                let mut command = kunci("exec --ttl 60s");
                command.args(server.option(protocol)).args([protocol, "--", "sh", "-c", script]);
                command
            },
        );
        server.force(protocol);
        let forced_at = Instant::now();
        let ran = finish(running.wrapper);
        assert!(forced_at.elapsed() < Duration::from_secs(10), "{protocol}: {:?}", forced_at.elapsed());
        assert_eq!(ran.code, Some(76), "{protocol}: {ran:?}");
        assert!(ran.stderr.contains("an operator ended it"), "{protocol}: {ran:?}");
    }
}

/// The server keeps the lease for one TTL after the last renewal that it saw. The command's process group is dead before that.
#[test]
fn when_the_node_falls_silent_or_dies_the_whole_group_is_dead_before_the_lease_ends() {
    for ending in ["STOP", "KILL"] {
        let server = Server::start();
        let running = Supervised::start(deaf_pair, |script| exec(&server, "r", "--ttl 2s", script));
        let watch = DeathWatch::begin(&running.wrapper);
        // The node ends just after a renewal, so that the lease ends only a moment before the time that is compared.
        let remaining_ms = || server.status("r")["remainingMs"].as_u64().unwrap();
        let mut last_ms = remaining_ms();
        until("it renews", || {
            let before_ms = std::mem::replace(&mut last_ms, remaining_ms());
            last_ms > before_ms
        });
        let last_seen = Instant::now();
        signal(server.pid(), ending);
        watch.expect_dead_before(Instant::now() + Duration::from_secs(2), ending, || running.is_alive());
        let lasted = last_seen.elapsed();
        // The first renewal that fails, a third of the TTL after the last good one, ends nothing yet.
        assert!(lasted > Duration::from_millis(450), "{ending}: dead after {lasted:?} already");
        let ran = finish(running.wrapper);
        assert_eq!(ran.code, Some(76), "{ending}: {ran:?}");
        assert!(ran.stderr.contains("renew r: no answer yet; trying again"), "{ending}: {ran:?}");
        assert!(ran.stderr.contains("lost, no renewal got through: sent TERM"), "{ending}: {ran:?}");
    }
}

/// If `kunci exec` is paused past its lease's deadline, its command is dead before a successor has the lock.
#[test]
fn after_a_pause_past_the_lease_the_command_is_dead_at_once_and_the_successor_keeps_the_lock() {
    let server = Server::start();
    let running = Supervised::start(deaf_pair, |script| exec(&server, "r", "--ttl 1s", script));
    let watch = DeathWatch::begin(&running.wrapper);
    signal(running.wrapper.id(), "STOP");
    until("the lease has ended", || server.is_free("r"));
    server.hold("--ttl 1m --owner other");
    watch.expect_dead_before(Instant::now(), "the successor's grant", || running.is_alive());
    signal(running.wrapper.id(), "CONT");
    let ran = finish(running.wrapper);
    assert_eq!(ran.code, Some(76), "{ran:?}");
    assert!(ran.stderr.contains("this process didn't run until its deadline had passed"), "{ran:?}");
    assert_eq!(server.status("r")["holder"], "other");
}

/// The lock survives a restart of the node that is fast enough.
#[test]
fn a_command_outlives_a_node_that_starts_again_and_ends_with_its_own_code() {
    let mut server = Server::start();
    let running = exec(&server, "r", "--ttl 4s", "sleep 4; exit 7").spawn().unwrap();
    until("it holds", || !server.is_free("r"));
    server = server.restarted(Duration::from_millis(800));
    let ran = finish(running);
    assert_eq!(ran.code, Some(7), "{ran:?}");
    assert!(server.is_free("r"));
}

/// An unanswered release takes 5 s at most, and doesn't change the exit code.
#[test]
fn a_release_that_nobody_hears_does_not_hide_the_commands_code() {
    let server = Server::start();
    let running = exec(&server, "r", "--ttl 30s", "sleep 0.5; exit 3").spawn().unwrap();
    until("it holds", || !server.is_free("r"));
    signal(server.pid(), "STOP");
    let began_at = Instant::now();
    let ran = finish(running);
    assert_eq!(ran.code, Some(3), "{ran:?}");
    assert!(ran.stderr.contains("release r: ") && ran.stderr.contains("its lease ends by itself"), "{ran:?}");
    assert_latency!(began_at.elapsed(), Duration::from_secs(8));
}
