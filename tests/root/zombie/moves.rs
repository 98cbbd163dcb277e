//! The zombie test across a move: the late writers have tokens of one cell, and the newer holders those of another.

use crate::redis::Redis;
use crate::round::{Outcome, next_token, play_over};
use crate::target::{Fence, Target as _};
use crate::worker::{Order, TTL, Worker};
use kunci_harness::Cluster;
use std::sync::{RwLock, mpsc};

const ROUNDS: usize = 8;
/// A token's remainder of this is the number of its cell.
pub(crate) const CELLS_MAX: u64 = 64;

/// Guarantees S2 and S9 across a move.
#[test]
fn a_late_write_is_refused_after_its_namespace_has_moved_to_another_cell() {
    let (cells, other) = (Cluster::of(1).start(), Cluster::of(1).start());
    cells.done(&format!("cells join cell-1 {}", other.endpoints()));
    let store = Redis::start(cells.directory());
    cells.done("cells assign probe cell-1");
    let mut live = Worker::start(&Order::new(&cells.endpoints(), &store, "moved/live", "C", Fence::On));
    live.granted();
    live.looked();

    let (outcomes, target_before) = rounds_around(&cells, &store, "round", || {
        let target_before = next_token(&cells, &cells.endpoints());
        cells.done("cells move moved cell-1");
        // The stopped holders' leases end meanwhile.
        std::thread::sleep(TTL);
        live.tell("C's work after the move");
        assert_eq!(live.wrote(), Ok(()));
        assert_ne!(live.looked(), "Lost", "a holder that renews keeps its lock");
        live.end();
        target_before
    });

    let source_last = outcomes.iter().map(|outcome| outcome.older).max().unwrap();
    assert!(
        target_before + CELLS_MAX < source_last,
        "the target's token {target_before} wasn't behind the source's {source_last}, so this shows nothing"
    );
    for outcome in &outcomes {
        print!("{outcome}");
        assert_eq!([outcome.older % CELLS_MAX, outcome.newer % CELLS_MAX], [0, 1], "the cells of A and B");
        assert!(outcome.newer > source_last, "the target begins above the source's token {source_last}");
    }
}

/// Runs and checks all rounds at once, the first without the fence. Calls `between` when every A is stopped and no B has
/// started.
pub(crate) fn rounds_around<R>(
    cells: &Cluster,
    store: &Redis,
    name: &str,
    between: impl FnOnce() -> R,
) -> (Vec<Outcome>, R) {
    // Unlike a barrier, these two leave no thread waiting when another one panics.
    let (running, all_stopped) = mpsc::channel::<()>();
    let gate = &RwLock::new(());
    std::thread::scope(|scope| {
        let closed = gate.write().unwrap();
        let start = move |round| {
            let running = running.clone();
            let of_b = move || {
                drop(running);
                drop(gate.read().unwrap());
                cells.endpoints()
            };
            let fence = if round == 0 { Fence::Off } else { Fence::On };
            scope.spawn(move || {
                play_over(of_b, &cells.endpoints(), store, &format!("moved/{name}-{round}"), fence)
            })
        };
        let rounds: Vec<_> = (0..=ROUNDS).map(start).collect();
        all_stopped.recv().unwrap_err();
        let result = between();
        drop(closed);
        let outcomes: Vec<_> = rounds.into_iter().map(|round| round.join().unwrap()).collect();
        let (control, fenced) = outcomes.split_first().unwrap();
        assert!(control.is_lost(), "without the fence nothing is lost, so this shows nothing:\n{control}");
        fenced.iter().for_each(Outcome::check);
        (outcomes, result)
    })
}
