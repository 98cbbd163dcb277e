//! Work is a step of the paused clock, so these tests don't depend on the machine's speed.

use super::account::{BURST, SLICE};
use super::*;
use futures::FutureExt as _;
use tokio::task::{JoinSet, yield_now};

fn work(time: Duration) {
    // The clock moves at the first poll.
    tokio::time::advance(time).now_or_never();
}

/// The longest wait of a task of `caller`, beside 200 tasks of the caller "busy" that each work for a slice at every poll.
async fn longest_wait(caller: &'static str, warm_up: Duration) -> Duration {
    let (accounts, mut busy) = (Arc::<Accounts>::default(), JoinSet::<()>::new());
    for _ in 0..200 {
        let call = async {
            charge_to("busy");
            loop {
                work(SLICE);
                yield_if_due().await;
            }
        };
        busy.spawn(accounts.task("strangers", call));
    }
    if !warm_up.is_zero() {
        crate::sleep(warm_up).await;
    }
    let started = now();
    let light = accounts.task(caller, async move {
        let mut longest = since(started);
        for _ in 0..300 {
            let began = now();
            crate::sleep(SLICE).await;
            longest = longest.max(since(began) - SLICE);
        }
        longest
    });
    tokio::spawn(light).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_caller_waits_for_a_slice_of_another_and_not_for_each_of_its_tasks() {
    let waited = longest_wait("other", Duration::ZERO).await;
    assert!(waited <= 3 * SLICE, "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn short_polls_overtake_the_long_ones_of_the_same_caller() {
    let waited = longest_wait("busy", Duration::from_secs(5)).await;
    assert!(waited <= 20 * SLICE, "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_caller_gets_half_of_the_time() {
    let began = now();
    let busy = async {
        for _ in 0..100 {
            work(SLICE);
            yield_if_due().await;
        }
    };
    Arc::new(Accounts { threads: 1, ..Accounts::default() }).task("busy", busy).await;
    assert!((190 * SLICE..=210 * SLICE).contains(&since(began)), "{:?}", since(began));
}

#[tokio::test(start_paused = true)]
async fn every_task_ends_though_others_are_dropped_in_the_queue_and_no_account_stays() {
    let accounts = Arc::<Accounts>::default();
    let start = |_| tokio::spawn(accounts.task("busy", async { work(SLICE) }));
    let mut tasks: Vec<_> = (0..20).map(start).collect();
    yield_now().await;
    tasks.drain(..10).for_each(|task| task.abort());
    crate::timeout(Duration::from_secs(1), futures::future::try_join_all(tasks)).await.unwrap().unwrap();
    crate::sleep(2 * BURST).await;
    assert!(accounts.by_hash().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_turn_waits_only_for_the_same_callers() {
    let accounts = Arc::<Accounts>::default();
    let ask = |caller| accounts.task(caller, turn(LargeRequest::Read)).now_or_never();
    let first = ask("one").unwrap();
    assert!(ask("one").is_none() && ask("other").is_some());
    drop(first);
    assert!(ask("one").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_callers_large_reads_delay_neither_its_renewals_nor_its_writes() {
    let accounts = Arc::<Accounts>::default();
    let turns = [LargeRequest::Read, LargeRequest::Write, LargeRequest::Renewal]
        .map(|kind| accounts.task("one", turn(kind)).now_or_never());
    assert!(turns.iter().all(Option::is_some));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_tasks_run_during_long_work() {
    let (end, ended) = std::sync::mpsc::channel();
    let long = Arc::<Accounts>::default().task("one", async move {
        tokio::spawn(async move { end.send(()) });
        turn(LargeRequest::Read).await.run(move || ended.recv_timeout(kunci_harness::HANG)).await
    });
    assert_eq!(tokio::spawn(long).await.unwrap(), Ok(()));
}
