//! Runs all rounds of one target (a protected resource), several at a time, and checks their results. In a round, a holder is
//! stopped for longer than its lease and then writes late.

use crate::cluster::Cluster;
use crate::readers::{self, Reading};
use crate::report;
use crate::round::{Outcome, play, play_across_restore, play_with_two_leaders};
use crate::target::{Fence, Target};
use crate::worker::Role;
use std::fmt::Write as _;

const ROUNDS: usize = 20;
/// The number of rounds when the user asks to see what is lost without the fence.
const BARE_ROUNDS: usize = 3;
/// Rounds with readers: one in which a writer is stopped and one in which a reader is, so many times.
const READER_PAIRS: usize = 2;
/// Rounds at a time: each of them mostly waits for a lease to end.
const LANES: usize = 10;

/// Tests guarantee S9 (the fence rejects older tokens) on a real server: in each of 20 rounds the late write is refused and the
/// data is intact. A control round without the fence must lose data, or this test couldn't fail. Rounds with readers, and their
/// controls, run meanwhile. In one more round the late writer holds a lease of a lost cluster. In another, it holds a lease of
/// the other leader of a priority cluster, where the fence must work too (promise P3).
pub(crate) fn run<T: Target>() {
    let directory = tempfile::Builder::new().prefix("kunci-zombie-").tempdir().unwrap();
    let (home, cluster) = (directory.path().join("target"), directory.path().join("cluster"));
    std::fs::create_dir_all(&home).unwrap();
    let cluster = Cluster::start(&cluster);
    let target = T::start(&home);
    if report::is_without_fence() {
        show_what_is_lost(&cluster, &target);
    } else {
        refuse_every_late_write(&cluster, &target);
        drop(cluster);
        let (restored, [control, split]) = side_by_side(
            || {
                play_across_restore(
                    &directory.path().join("restore"),
                    &target,
                    &format!("{}/restore", T::NAME),
                )
            },
            || play_with_two_leaders(&directory.path().join("split"), &target),
        );
        restored.check();
        assert!(
            control.is_lost(),
            "without the fence two leaders lose nothing, so this shows nothing:\n{control}"
        );
        split.check_fence();
    }
}

fn refuse_every_late_write<T: Target>(cluster: &Cluster, target: &T) {
    let of_writers = || {
        let control = play(cluster, target, &format!("{}/control", T::NAME), Fence::Off);
        assert!(control.is_lost(), "without the fence nothing is lost, so this shows nothing:\n{control}");
        rounds(cluster, target, ROUNDS, Fence::On)
    };
    let of_readers = || {
        for control in pair(cluster, target, 0, Fence::Off) {
            assert!(
                control.is_torn(),
                "without the fence no read is torn, so this shows nothing:\n{control}"
            );
        }
        (1..=READER_PAIRS).flat_map(|number| pair(cluster, target, number, Fence::On)).collect::<Vec<_>>()
    };
    let (outcomes, readings) = side_by_side(of_writers, of_readers);
    outcomes.iter().for_each(Outcome::check);
    readings.iter().for_each(Reading::check);
    let stopped = outcomes.iter().map(|outcome| outcome.stopped.as_secs_f64());
    let longest = stopped.fold(0.0, f64::max);
    let words = format!(
        "{}: {ROUNDS} late writes, {ROUNDS} refused, the data is intact; the holders were stopped for up to {longest:.1} s\n  \
         {READER_PAIRS} late writes after readers and {READER_PAIRS} late reads after a writer, all refused\n",
        T::NAME
    );
    report::tell(T::NAME, &words);
}

/// Runs rounds without the fence, and fails on purpose with a report of the data that was lost.
fn show_what_is_lost<T: Target>(cluster: &Cluster, target: &T) {
    let (outcomes, readings) = side_by_side(
        || rounds(cluster, target, BARE_ROUNDS, Fence::Off),
        || pair(cluster, target, 0, Fence::Off),
    );
    let lost = outcomes.iter().filter(|outcome| outcome.is_lost()).count();
    let mut words =
        format!("{}: {BARE_ROUNDS} late writes, {lost} of the newer holders' values lost\n", T::NAME);
    outcomes.iter().for_each(|outcome| write!(words, "{outcome}").unwrap());
    readings.iter().for_each(|reading| write!(words, "{reading}").unwrap());
    report::tell(T::NAME, &words);
    assert_eq!(lost, 0, "without the fence, late writes destroy what newer holders wrote");
}

/// Both rounds with readers.
fn pair<T: Target>(cluster: &Cluster, target: &T, number: usize, fence: Fence) -> [Reading; 2] {
    let play = |name: &str, stopped: Role| {
        readers::play(cluster, target, &format!("{}/{name}-{number}", T::NAME), fence, stopped)
    };
    side_by_side(|| play("late-writer", Role::Writer), || play("late-reader", Role::Reader)).into()
}

fn side_by_side<A, B: Send>(one: impl FnOnce() -> A, other: impl FnOnce() -> B + Send) -> (A, B) {
    std::thread::scope(|scope| {
        let other = scope.spawn(other);
        (one(), other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Runs the rounds several at a time, each on its own item.
fn rounds<T: Target>(cluster: &Cluster, target: &T, rounds: usize, fence: Fence) -> Vec<Outcome> {
    let lane = |lane: usize| {
        let rounds = (1..=rounds).filter(move |round| round % LANES == lane);
        rounds.map(|round| play(cluster, target, &format!("{}/round-{round}", T::NAME), fence)).collect()
    };
    std::thread::scope(|scope| {
        let lanes: Vec<_> =
            (0..LANES).map(|number| scope.spawn(move || -> Vec<_> { lane(number) })).collect();
        // A panic in one of these threads fails the test.
        let outcomes = lanes
            .into_iter()
            .map(|lane| lane.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        outcomes.flatten().collect()
    })
}
