//! Fencing under faults: a holder that was stopped for longer than its lease writes late, and the store refuses it.

use super::asking::{Ask, ask};
use super::scene::{ALL, Scene};
use crate::clock::{ms, now_us, since};
use crate::testbed::command;
use kunci_harness::processes::signal;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

const TTL_MS: u64 = 1_000;

/// Writes under its token until it is refused, and never looks at a clock: the worst client there is.
const WRITER: &str = r#"while echo "$0" && read -r answer && [ "$answer" = accepted ]; do :; done"#;

/// The smallest store that gives guarantee S9. It keeps the largest token that it has seen, and knows nothing of locks or time.
#[derive(Default)]
struct Store {
    largest: u64,
}

impl Store {
    /// Returns whether a write under this token is accepted.
    fn write(&mut self, token: u64) -> bool {
        self.largest = self.largest.max(token);
        token == self.largest
    }

    /// Answers the next write of a process, and returns whether it was accepted.
    fn serve(&mut self, writer: &mut Child) -> bool {
        let token = BufReader::new(writer.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let is_accepted = self.write(token.parse().unwrap());
        writeln!(writer.stdin.as_mut().unwrap(), "{}", if is_accepted { "accepted" } else { "refused" })
            .unwrap();
        is_accepted
    }
}

/// Guarantee S9 (a fence rejects older tokens): holder A has token n and is stopped for longer than its lease. The leader is
/// killed, and B gets a larger token and writes. A wakes up and writes late, and is refused in each of 20 rounds.
#[test]
fn a_stopped_holder_that_writes_late_is_refused_in_every_round() {
    let (mut scene, mut store) = (Scene::quiet(), Store::default());
    for round in 0..20 {
        let (resource, began_us) = (format!("late/{round}"), now_us());
        let held = scene.acquire(ALL, Ask { ttl_ms: TTL_MS, ..ask(&resource, "a") });
        let mut a = command("sh");
        a.args(["-c", WRITER, &held.token.to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut a = a.spawn().unwrap();
        assert!(store.serve(&mut a), "round {round}: A is refused while it holds the lock");
        signal(a.id(), "STOP");

        let leader = scene.testbed.leader();
        scene.testbed.node(leader).kill();
        let next = scene.acquire(ALL, ask(&resource, "b"));
        assert!(since(began_us) >= ms(TTL_MS), "round {round}: A's lease ended within {:?}", since(began_us));
        assert!(next.token > held.token && store.write(next.token), "{next:?} after {held:?}");
        scene.release(ALL, &next);

        signal(a.id(), "CONT");
        assert!(!store.serve(&mut a), "round {round}: the late write is accepted");
        a.wait().unwrap();
        scene.testbed.revive(leader);
    }
    scene.close();
}
