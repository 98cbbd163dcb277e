//! How the client follows the leaders that nodes announce. The clock is paused, so all times are exact.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use crate::fake::{A, B, C, Fake, NodeCondition, RequestFault};
use kunci_api::wire::native::Op;
use kunci_client::{Certainty, Client, Error, HeldLock};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
/// Less than every pause and timeout of the client.
const AT_ONCE: Duration = Duration::from_millis(10);

/// A client to which these nodes have announced that A leads in term 7.
async fn in_term_7(nodes: &[&'static str]) -> (Fake, Client) {
    let fake = Fake::three();
    let client = fake.client().await;
    sleep(AT_ONCE).await;
    fake.announce(nodes, A, 7).await;
    (fake, client)
}

async fn begin_acquire(client: &Client) -> JoinHandle<Result<HeldLock, Error>> {
    let client = client.clone();
    let acquiring = tokio::spawn(async move { client.lock("r").acquire().await });
    sleep(AT_ONCE).await;
    acquiring
}

/// B leads in term 8, and A is silent.
async fn elect_b(fake: &Fake) {
    fake.lead(B);
    fake.weather(A, NodeCondition::Mute);
    fake.announce(&[C, B], B, 8).await;
}

#[tokio::test(start_paused = true)]
async fn an_acquire_leaves_a_silent_leader_at_once_even_one_that_announces_nothing() {
    for announcing in [&[A, B, C][..], &[B, C]] {
        let (fake, client) = in_term_7(announcing).await;
        fake.weather(A, NodeCondition::Mute);
        let acquiring = begin_acquire(&client).await;

        elect_b(&fake).await;

        let _lock = timeout(AT_ONCE, acquiring).await.unwrap().unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_try_at_the_old_leader_has_an_unknown_outcome() {
    let (fake, client) = in_term_7(&[A, B, C]).await;
    fake.all(&NodeCondition::Refuses("overloaded"));
    fake.weather(A, NodeCondition::Mute);
    let acquiring = tokio::spawn(client.lock("r").try_acquire());
    sleep(AT_ONCE).await;

    fake.announce(&[B, C], B, 8).await;

    assert_eq!(fake.count(Op::Acquire), 1);
    assert_eq!(acquiring.await.unwrap().unwrap_err().certainty(), Certainty::Unknown);
}

#[tokio::test(start_paused = true)]
async fn a_new_term_ends_the_pause_of_an_acquire() {
    let (fake, client) = in_term_7(&[A, B, C]).await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    let acquiring = begin_acquire(&client).await;

    elect_b(&fake).await;

    let _lock = timeout(AT_ONCE, acquiring).await.unwrap().unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_renewal_that_is_unanswered_or_pauses_goes_to_the_new_leader_at_once() {
    for fault in [RequestFault::AnswerSwallowed, RequestFault::Refused("no_quorum")] {
        let (fake, client) = in_term_7(&[A, B, C]).await;
        let _lock = client.lock("r").acquire().await.unwrap();
        fake.next(Op::Renew, fault);
        fake.until("a renewal is sent", |fake| fake.count(Op::Renew) == 1).await;

        elect_b(&fake).await;

        assert_eq!(fake.count(Op::Renew), 2, "{fault:?}");
        assert_eq!(fake.fixture().seen.last().unwrap().node, B);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_term_attracts_no_request() {
    let (fake, client) = in_term_7(&[B, C]).await;
    elect_b(&fake).await;

    fake.announce(&[A], A, 7).await;

    let _lock = timeout(AT_ONCE, client.lock("r").acquire()).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_former_leader_is_not_asked_while_the_newest_has_no_quorum() {
    let (fake, client) = in_term_7(&[A]).await;
    fake.lead(B);
    fake.weather(A, NodeCondition::Refuses("no_quorum"));

    fake.announce(&[B, C], B, 2).await;

    assert!(timeout(SECOND, client.lock("r").acquire()).await.is_err());
    fake.kill(A);
    let _lock = timeout(SECOND, client.lock("r").acquire()).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_first_request_does_not_wait_for_a_silent_first_address() {
    for condition in [NodeCondition::Mute, NodeCondition::Blackhole] {
        let fake = Fake::three();
        fake.lead(B);
        fake.weather(A, condition);
        let client = fake.builder().build([A, B, C]).unwrap();

        let _lock = timeout(AT_ONCE, client.lock("r").acquire()).await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_with_one_address_stops_connecting_to_a_silent_leader() {
    let fake = Fake::three();
    fake.weather(A, NodeCondition::Mute);
    let acquiring = begin_acquire(&fake.builder().build([C]).unwrap()).await;

    elect_b(&fake).await;

    let _lock = timeout(AT_ONCE, acquiring).await.unwrap().unwrap().unwrap();
}
