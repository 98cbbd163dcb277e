//! Runs all rounds of one target (a protected resource), all at once, and checks their results. In a round, a holder is
//! stopped for longer than its lease and then writes late.

use crate::readers::{self, Reading};
use crate::round::{Outcome, play, play_across_restore, play_with_two_leaders};
use crate::target::{Fence, Target};
use crate::worker::Role;
use kunci_harness::{Cluster, tempdir};

const ROUNDS: usize = 20;
/// Rounds with readers: one in which a writer is stopped and one in which a reader is, so many times.
const READER_PAIRS: usize = 2;

/// Tests guarantee S9 (the fence rejects older tokens) on a real server: in each of 20 rounds the late write is refused and the
/// data is intact. Rounds with readers run
/// meanwhile. In one more round the late writer holds a lease of a lost cluster. In another, it holds a lease of
/// the other leader of a priority cluster, where the fence must work too (promise P3).
pub(crate) fn run<T: Target>() {
    let directory = tempdir();
    let (cluster, target) = (&Cluster::of(3).start(), &T::start(directory.path()));
    let item = |name: &str| format!("{}/{name}", T::NAME);

    let ((outcomes, readings), (restored, [control, split])) = side_by_side(
        || {
            side_by_side(
                || {
                    at_once(ROUNDS, |round| {
                        play(cluster, target, &item(&format!("round-{round}")), Fence::On)
                    })
                },
                || at_once(READER_PAIRS, |number| pair(cluster, target, number, Fence::On)).concat(),
            )
        },
        || side_by_side(|| play_across_restore(target, &item("restore")), || play_with_two_leaders(target)),
    );

    outcomes.iter().for_each(Outcome::check);
    readings.iter().for_each(Reading::check);
    restored.check();
    assert!(
        control.is_lost(),
        "without the fence two leaders lose nothing, so this shows nothing:\n{control}"
    );
    split.check_fence();
    println!("{}: {ROUNDS} late writes, all refused, the data is intact\n{}", T::NAME, outcomes[0]);
}

/// Both rounds with readers.
pub(crate) fn pair<T: Target>(cluster: &Cluster, target: &T, number: usize, fence: Fence) -> [Reading; 2] {
    let play = |name: &str, stopped: Role| {
        readers::play(cluster, target, &format!("{}/{name}-{number}", T::NAME), fence, stopped)
    };
    side_by_side(|| play("late-writer", Role::Writer), || play("late-reader", Role::Reader)).into()
}

pub(crate) fn side_by_side<A, B: Send>(one: impl FnOnce() -> A, other: impl FnOnce() -> B + Send) -> (A, B) {
    std::thread::scope(|scope| {
        let other = scope.spawn(other);
        (one(), other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Runs so many rounds at once, since each of them mostly waits for a lease to end.
pub(crate) fn at_once<R: Send>(rounds: usize, play: impl Fn(usize) -> R + Sync) -> Vec<R> {
    let play = &play;
    std::thread::scope(|scope| {
        let threads: Vec<_> = (1..=rounds).map(|round| scope.spawn(move || play(round))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}
