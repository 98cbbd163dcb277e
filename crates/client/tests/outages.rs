//! A waiter goes on through outages until its own wait is over.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod over_http;

use crate::fake::{A, B, C, Fake, NodeCondition, RequestFault};
use kunci_api::wire::native::Op;
use kunci_api::wire::{Cancelled, Code};
use kunci_client::unstable::wire::Calls;
use kunci_client::{Certainty, Error, ErrorKind, HeldLock, LockRequest};
use kunci_types::{Owner, RequestId, ResourceName};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A cluster in which another client holds the resource `r`.
fn held() -> Fake {
    let fake = Fake::three();
    fake.taken_by_another("r", s(100_000));
    fake
}

async fn queue(fake: &Fake, request: LockRequest) -> JoinHandle<Result<HeldLock, Error>> {
    let waiting = tokio::spawn(request.acquire());
    fake.until("it waits", |fake| fake.waiters("r").len() == 1).await;
    waiting
}

fn begin_outage(fake: &Fake, outage: &NodeCondition) {
    fake.all(outage);
    fake.cut_all();
}

async fn cancel_as_operator(fake: &Fake) {
    let request_id = RequestId::parse(&fake.waiters("r")[0]).unwrap();
    let cancelled = Cancelled { owner: Owner::parse("me").unwrap(), request_id };
    let operator = Calls::of(&fake.client().await);
    operator.cancel(ResourceName::parse("r").unwrap(), cancelled).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_waiter_is_back_in_its_place_within_2_s_after_any_outage_and_makes_no_storm() {
    use NodeCondition::{Blackhole, Refused, Refuses, Unnamed};
    let refusals = ["no_leader", "no_quorum", "outcome_unknown", "overloaded", "rate_limited"].map(Refuses);
    for outage in [Refused, Unnamed, Blackhole].into_iter().chain(refusals) {
        for (tenths, leader) in (0..35).step_by(4).zip([A, B, C].into_iter().cycle()) {
            let fake = held();
            let waiting = queue(&fake, fake.client().await.lock("r")).await;
            let place = fake.waiters("r");

            begin_outage(&fake, &outage);
            sleep(s(60) + s(tenths) / 10).await;
            let tries = fake.count(Op::Acquire) + fake.connects();
            assert!(tries < 500, "{outage:?}: {tries} tries in a minute");
            fake.end("r", "released");
            fake.lead(leader);

            let lock = timeout(s(2), waiting).await;
            assert!(matches!(lock, Ok(Ok(Ok(_)))), "{outage:?} and {tenths}: {lock:?}");
            assert_eq!(fake.request_ids().into_iter().collect::<Vec<_>>(), place, "{outage:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_outlasts_silent_nodes_however_long_its_wait_is() {
    for wait in [s(3_600), Duration::MAX] {
        let fake = held();
        let waiting = queue(&fake, fake.client().await.lock("r").wait(wait)).await;
        fake.all(&NodeCondition::Mute);
        sleep(s(600)).await;
        fake.lead(B);
        fake.end("r", "released");
        let _lock = waiting.await.unwrap().unwrap();
        assert_eq!(fake.request_ids().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_ends_a_waiter_when_its_wait_is_over() {
    let no_quorum = (NodeCondition::Refuses("no_quorum"), ErrorKind::Unavailable(Code::NoQuorum));
    for (outage, kind) in [(NodeCondition::Refused, ErrorKind::Unreachable), no_quorum] {
        let (fake, began_at) = (held(), Instant::now());
        let waiting = queue(&fake, fake.client().await.lock("r").wait(s(60))).await;
        begin_outage(&fake, &outage);
        let error = waiting.await.unwrap().unwrap_err();
        assert_eq!((error.kind(), error.certainty()), (&kind, Certainty::Unknown));
        assert_eq!(began_at.elapsed().as_secs(), 60);
    }
}

/// The request reaches the queue only after the outage, so the server would let it wait for longer.
#[tokio::test(start_paused = true)]
async fn an_outage_does_not_make_a_wait_longer() {
    let (fake, began_at) = (held(), Instant::now());
    let client = fake.client().await;
    fake.all(&NodeCondition::Refuses("outcome_unknown"));
    let waiting = tokio::spawn(client.lock("r").wait(s(60)).acquire());
    sleep(s(30)).await;
    fake.lead(A);
    let error = waiting.await.unwrap().unwrap_err();
    assert_eq!((error.kind(), error.certainty()), (&ErrorKind::TimedOut, Certainty::NotApplied));
    assert_eq!((began_at.elapsed().as_secs(), fake.waiters("r").len()), (60, 0));
}

#[tokio::test(start_paused = true)]
async fn through_outages_limits_a_waiter_and_retry_unreachable_does_not() {
    let fake = held();
    let limited = fake.builder().through_outages(s(10)).connect([A]).await.unwrap();
    let unlimited = fake.builder().retry_unreachable(s(10)).connect([A]).await.unwrap();
    let waiting = [limited, unlimited.clone()].map(|client| tokio::spawn(client.lock("r").acquire()));
    sleep(s(1)).await;
    begin_outage(&fake, &NodeCondition::Refused);
    sleep(s(9)).await;
    assert_eq!(waiting.each_ref().map(JoinHandle::is_finished), [false, false]);
    sleep(s(60)).await;
    assert_eq!(waiting.each_ref().map(JoinHandle::is_finished), [true, false]);
    let trouble = Calls::of(&unlimited).trouble().borrow().clone().unwrap();
    assert!(trouble.keeps_waiting && trouble.last.since(trouble.since) > s(60), "{trouble:?}");
}

#[tokio::test(start_paused = true)]
async fn a_dropped_request_goes_on_under_a_new_id_unless_the_id_was_chosen() {
    for is_chosen in [false, true] {
        let fake = held();
        let request = fake.client().await.lock("r");
        let waiting = queue(&fake, if is_chosen { request.request_id("mine") } else { request }).await;
        begin_outage(&fake, &NodeCondition::Refused);
        sleep(s(30)).await;
        fake.fixture().table.drop_waiters("r");
        fake.end("r", "released");
        fake.lead(A);
        let kind = waiting.await.unwrap().err().map(|error| error.kind().clone());
        assert_eq!(kind, is_chosen.then_some(ErrorKind::Cancelled));
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_s_cancel_ends_a_waiter_even_after_an_outage() {
    let fake = held();
    let waiting = queue(&fake, fake.client().await.lock("r")).await;
    fake.cut_all();
    sleep(s(30)).await;
    cancel_as_operator(&fake).await;
    let ended = timeout(s(1), waiting).await.unwrap().unwrap();
    assert_eq!(ended.unwrap_err().kind(), &ErrorKind::Cancelled);
}

#[tokio::test(start_paused = true)]
async fn the_request_that_follows_the_longest_wait_of_level_8_outlasts_an_outage_too() {
    let fake = held();
    fake.fixture().table.wait_max = Some(s(60));
    let waiting = queue(&fake, fake.client().await.lock("r")).await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    sleep(s(120)).await;
    fake.end("r", "released");
    fake.lead(A);
    let _lock = waiting.await.unwrap().unwrap();
    assert_eq!(fake.request_ids().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn an_outage_between_the_grant_and_its_first_renewal_does_not_end_the_wait() {
    let fake = held();
    let waiting = queue(&fake, fake.client().await.lock("r")).await;
    sleep(s(10)).await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    fake.end("r", "released");
    sleep(s(20)).await;
    fake.lead(A);
    assert_eq!(waiting.await.unwrap().unwrap().token().get(), 2);
    assert_eq!(fake.request_ids().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_try_with_an_unknown_outcome_does_not_wait_for_the_cluster() {
    let fake = Fake::one();
    let client = fake.client().await;
    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    let trying = tokio::spawn(client.lock("r").try_acquire());
    fake.until("granted", |fake| fake.holder("r").is_some()).await;
    fake.kill(A);
    assert!(timeout(s(1), trying).await.unwrap().unwrap().is_err());
}
