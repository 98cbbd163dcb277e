//! `kunci exec` over the native protocol: the lock is lost, or nearly.

use crate::death_watch::{DeathWatch, TTL, WITH_TTL};
use crate::helpers::{has, side_by_side};
use kunci_harness::processes::{Background, Ran};
use kunci_harness::server::{Server, Supervised, deaf_pair, exec, finish, kunci, signal};
use kunci_harness::{tempdir, until};
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Waits until the lease on `r` has just been renewed.
fn until_renewed(server: &Server) {
    let remaining_ms = || server.status("r")["remainingMs"].as_u64().unwrap();
    let mut last_ms = remaining_ms();
    until("it renews", || std::mem::replace(&mut last_ms, remaining_ms()) < last_ms);
}

/// The first renewal would detect the loss only after 20 minutes.
#[test]
fn when_the_lease_is_forced_to_end_the_whole_group_is_ended_and_the_code_is_76() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let running = Supervised::start(deaf_pair, |script| {
            let mut command = kunci("exec --ttl 1h --grace 200ms");
            command.args(server.option(protocol)).args([protocol, "--", "sh", "-c", script]);
            command
        });

        server.force(protocol);

        running.until_dead();
        let ran = finish(running.wrapper);
        assert_eq!(ran.code, Some(76), "{ran:?}");
        has(&ran.stderr, &format!("the lock on {protocol} is lost, the server says: an operator ended it"));
    }
}

fn force_release(server: &Server, resource: &str) -> Ran {
    let token = server.status(resource)["fencingToken"].clone();
    server.done(&format!("force-release {resource} --token {token} --reason stuck"))
}

/// Without the release by `exec`, the command would return after an hour.
#[test]
fn a_forced_lock_passes_on_as_soon_as_its_command_is_dead() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let running = Supervised::start(deaf_pair, |script| {
            let mut command = kunci("exec --ttl 1h --owner a");
            command.args(server.option(protocol)).args([protocol, "--", "sh", "-c", script]);
            command
        });

        let forced = force_release(&server, protocol);

        assert!(!running.is_alive() && server.status(protocol)["lockDelayMs"].is_null(), "{forced:?}");
        has(&forced.stderr, &format!("waiting for a to let go of {protocol}"));
        assert_eq!(finish(running.wrapper).code, Some(76));
    }
}

/// A stopped `exec` hears nothing, like one that is cut off.
#[test]
fn a_forced_lock_whose_holder_cannot_be_told_passes_on_only_when_its_command_is_dead() {
    let server = Server::start();
    let running = Supervised::start(deaf_pair, |script| exec(&server, "r", "--ttl 5s", script));
    until_renewed(&server);
    signal(running.wrapper.id(), "STOP");

    let forced = force_release(&server, "r");

    let is_alive = running.is_alive();
    signal(running.wrapper.id(), "CONT");
    assert!(!is_alive, "{forced:?}");
    assert_eq!(finish(running.wrapper).code, Some(76));
}

/// The server keeps the lease for one TTL after the last renewal that it saw. The command's process group is dead before that.
#[test]
fn when_the_node_falls_silent_or_dies_the_whole_group_is_dead_before_the_lease_ends() {
    side_by_side(["STOP", "KILL"], |ending| {
        let server = Server::start();
        let running = Supervised::start(deaf_pair, |script| exec(&server, "r", WITH_TTL, script));
        let watch = DeathWatch::begin(&running.wrapper);
        // The node ends just after a renewal, so that the lease ends only a moment before the time that is compared.
        until_renewed(&server);
        signal(server.pid(), ending);
        let ends_at = Instant::now() + TTL;
        watch.expect_kept_and_dead_before(ends_at, ending, || running.is_alive());
        let ran = finish(running.wrapper);
        assert_eq!(ran.code, Some(76), "{ending}: {ran:?}");
        assert!(ran.stderr.contains("renew r: no answer yet; trying again"), "{ending}: {ran:?}");
        assert!(ran.stderr.contains("lost, no renewal got through: sent TERM"), "{ending}: {ran:?}");
    });
}

/// If `kunci exec` is paused past its lease's deadline, its command is dead before a successor has the lock.
#[test]
fn after_a_pause_past_the_lease_the_command_is_dead_at_once_and_the_successor_keeps_the_lock() {
    // The command goes on, or is stopped too as by Ctrl-Z, or exits and leaves an orphan.
    side_by_side(["wait", "kill -STOP $! $$", "exit"], |then| {
        let (server, directory) = (Server::start(), tempdir());
        let go = directory.path().join("go");
        let script = |pids: &Path| {
            let (pids, go) = (pids.display(), go.display());
            format!(
                "trap '' TERM; sleep 1000 & printf '%s\\n' $$ $! >{pids}; until [ -e {go} ]; do sleep 0.05; done; {then}"
            )
        };
        let running = Supervised::start(script, |script| exec(&server, "r", WITH_TTL, script));
        let watch = DeathWatch::begin(&running.wrapper);

        signal(running.wrapper.id(), "STOP");
        std::fs::write(go, "").unwrap();
        server.hold("--ttl 10m --owner other");

        watch.expect_dead_before(Instant::now(), then, || running.is_alive());
        signal(running.wrapper.id(), "CONT");
        let ran = finish(running.wrapper);
        assert_eq!(ran.code, Some(76), "{then}: {ran:?}");
        assert!(
            then == "exit" || ran.stderr.contains("this process didn't run until its deadline had passed"),
            "{ran:?}"
        );
        assert_eq!(server.status("r")["holder"], "other");
    });
}

/// The lock survives a restart of the node that is fast enough.
#[test]
fn a_command_outlives_a_node_that_starts_again_and_ends_with_its_own_code() {
    let mut server = Server::start();
    let mut running =
        Background::start(&mut exec(&server, "r", "--ttl 15s --grace 100ms", "echo holding; cat; exit 7"));
    running.until_said("holding");

    server = server.restarted(Duration::from_millis(800));
    until_renewed(&server);

    assert_eq!(running.finish(), Some(7), "{}", running.said());
    assert!(server.is_free("r"));
}

/// An unanswered release is given up, and doesn't change the exit code.
#[test]
fn a_release_that_nobody_hears_does_not_hide_the_commands_code() {
    let server = Server::start();
    let mut running = Background::start(&mut exec(&server, "r", "--ttl 1h", "echo holding; cat; exit 3"));
    running.until_said("holding");

    server.pause();

    assert_eq!(running.finish(), Some(3), "{}", running.said());
    has(&running.said(), "release r: ");
    has(&running.said(), "its lease ends by itself");
}
