//! The zombie test while one cluster under load grows to three cells and shrinks back.

use crate::moves::{CELLS_MAX, rounds_around};
use crate::redis::Redis;
use crate::target::Target as _;
use futures::future::join_all;
use kunci_client::{Client, HeldLock};
use kunci_harness::{Cluster, HANG, finished};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The lease of a healthy holder. It outlasts a stall of a busy machine.
const TTL: Duration = Duration::from_secs(12);
/// The locks that each of two clients holds throughout.
const HELD: usize = 100;
/// The locks at which those clients take turns.
const CONTENDED: usize = 12;
const TURN: Duration = Duration::from_millis(100);
/// Its slot is in the last third, so it moves.
const ELECTION: &str = "moved/scheduler";

#[test]
fn a_cluster_under_load_grows_to_three_cells_and_shrinks_back_without_a_lost_lease() {
    let [root, eu, asia] = [3; 3].map(|size| Cluster::of(size).start());
    let store = Redis::start(root.directory());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (clients, stop) = (runtime.block_on(connect(&root)), CancellationToken::new());
    let mut held = runtime.block_on(hold(&clients));
    let [election, of_rival] = clients.each_ref().map(|client| client.election(ELECTION).ttl(TTL));
    held.push(runtime.block_on(election.campaign()).unwrap());
    let rival = runtime.spawn(async move { of_rival.campaign().await });
    let load = runtime.spawn(take_turns(clients, stop.clone()));

    let (grown, renewals_needed) = rounds_around(&root, &store, "growing", || {
        root.done(&format!("cells join eu {}", eu.endpoints()));
        root.done(&format!("cells join asia {}", asia.endpoints()));
        root.done("cells spread moved");
        runtime.spawn(async { sleep(TTL).await })
    });
    runtime.block_on(renewals_needed).unwrap();
    assert_eq!(cells_of(grown.iter().map(|outcome| outcome.newer)), [1, 2], "the cells of the newer holders");
    let in_asia = root.done(&format!("ls {ELECTION} --cell asia --json"));
    assert!(in_asia.stdout.contains("fencingToken"), "the leader's lock has moved");

    let (shrunk, renewals_needed) = rounds_around(&root, &store, "shrinking", || {
        root.done("cells remove asia --to eu");
        drop(asia);
        root.done("cells remove eu");
        drop(eu);
        runtime.spawn(async { sleep(TTL).await })
    });
    runtime.block_on(renewals_needed).unwrap();
    assert_eq!(cells_of(shrunk.iter().map(|outcome| outcome.older)), [1, 2], "the cells of the late writers");

    stop.cancel();
    runtime.block_on(async {
        let turns = load.await.unwrap();
        // The tokens of a lone cluster leave any remainder.
        let since_spread =
            turns.concat().into_iter().filter(|token| grown.iter().any(|outcome| outcome.newer < *token));
        assert_eq!(cells_of(since_spread), [0, 1, 2], "the cells of the load");
        assert_eq!(
            cells_of(turns.iter().map(|tokens| *tokens.last().unwrap())),
            [0],
            "the cells of its last turns"
        );
        assert!(!rival.is_finished(), "the leader leads, and its rival waits: {:?}", rival.await);
        for released in join_all(held.into_iter().map(HeldLock::release)).await {
            released.expect("a healthy holder has its lease to the end");
        }
        let successor = finished(rival).await;
        successor.unwrap().unwrap().release().await.unwrap();
    });
}

/// One client without sessions, and one with them.
async fn connect(root: &Cluster) -> [Client; 2] {
    let with = async |sessions| {
        Client::builder()
            .sessions(sessions)
            .retry_timeout(HANG)
            .connect(root.endpoints().split(','))
            .await
            .unwrap()
    };
    [with(false).await, with(true).await]
}

async fn hold(clients: &[Client; 2]) -> Vec<HeldLock> {
    let take = async |number: usize| {
        clients[number % 2].lock(format!("moved/held-{number}")).ttl(TTL).try_acquire().await.unwrap()
    };
    join_all((0..2 * HELD).map(take)).await
}

/// Returns the tokens of each lock. No call may fail, and no turn may begin during another.
async fn take_turns(clients: [Client; 2], stop: CancellationToken) -> Vec<Vec<u64>> {
    let all: Vec<Mutex<Vec<u64>>> = (0..CONTENDED).map(|_| Mutex::default()).collect();
    let contend = |number: usize| {
        let (client, tokens, stop) = (&clients[number % 2], &all[number / 2], &stop);
        async move {
            let (name, last) =
                (format!("moved/turns-{}", number / 2), || tokens.lock().unwrap().last().copied());
            while !stop.is_cancelled() {
                let lock = client.lock(&name).ttl(TTL).wait(HANG).acquire().await.unwrap();
                let token = lock.token().get();
                assert!(last() < Some(token), "{name}: {token} after {:?}", last());
                tokens.lock().unwrap().push(token);
                sleep(TURN).await;
                assert_eq!(last(), Some(token), "{name} has two holders");
                lock.release().await.unwrap();
            }
        }
    };
    join_all((0..2 * CONTENDED).map(contend)).await;
    all.into_iter().map(|tokens| tokens.into_inner().unwrap()).collect()
}

/// The numbers of the cells that have granted these tokens.
fn cells_of(tokens: impl IntoIterator<Item = u64>) -> Vec<u64> {
    Vec::from_iter(tokens.into_iter().map(|token| token % CELLS_MAX).collect::<BTreeSet<_>>())
}
