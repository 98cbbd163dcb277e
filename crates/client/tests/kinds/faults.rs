//! Bad input, and transfers whose answers are lost or late.

use crate::fake::{Fake, NodeCondition, RequestFault};
use crate::kinds::s;
use kunci_api::wire::native::Op;
use kunci_client::{Certainty, Code, Ending, ErrorKind, Loss, State};
use tokio::time::{sleep, timeout};

#[tokio::test(start_paused = true)]
async fn what_cannot_work_is_refused_before_anything_is_sent() {
    let fake = Fake::one();
    let client = fake.client().await;
    let names = |count: u8, bytes: usize| client.locks((0..count).map(|number| format!("{number:0bytes$}")));
    for (request, why) in [
        (names(0, 1), "0 resources"),
        (names(17, 1), "17 resources"),
        (names(16, 256), "shorter names"),
        (names(2, 257), "257"),
        (names(2, 1).shared(), "as shared"),
        (client.locks(["a", "b", "a"]), "twice"),
        (client.lock("a").permits(3, 2), "3 permits of 2"),
        (client.lock("a").permits(1, 0), "is 0"),
    ] {
        let error = request.acquire().await.unwrap_err();
        assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Invalid, Certainty::NotApplied));
        assert!(error.to_string().contains(why), "{error}");
    }
    client.close().await;
    assert!(fake.fixture().seen.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_lost_from_the_start_of_its_transfer_whatever_the_server_does() {
    let fake = Fake::one();
    let lock = fake.client().await.lock("r").acquire().await.unwrap();
    let (mut states, lost) = (lock.states(), lock.lost_token());
    fake.all(&NodeCondition::Mute);
    let transfer = tokio::spawn(lock.transfer("next"));
    timeout(s(1) / 1_000, lost.cancelled()).await.unwrap();
    assert_eq!(states.next().await, Some(State::Lost));
    let error = timeout(s(6), transfer).await.unwrap().unwrap().unwrap_err();
    assert_eq!(error.certainty(), Certainty::Unknown);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_outlives_a_lost_answer_and_its_lease_is_renewed_only_once_adopted() {
    let fake = Fake::one();
    let client = fake.client().await;
    let lock = client.lock("r").ttl(s(30)).acquire().await.unwrap();
    fake.next(Op::Transfer, RequestFault::AnswerLost);
    let transferred = lock.transfer("next").await.unwrap();
    sleep(s(25)).await;
    assert_eq!((fake.count(Op::Transfer), fake.count(Op::Renew)), (2, 0));

    let adopted = client.adopt(transferred).await.unwrap();
    assert!(adopted.remaining() < fake.fixture().table.remaining("r").unwrap());
    sleep(s(100)).await;
    assert_eq!((adopted.state(), fake.holder("r").unwrap().as_str()), (State::Held, "next"));
}

#[tokio::test(start_paused = true)]
async fn a_refused_repeat_does_not_deny_a_transfer_that_happened() {
    let fake = Fake::one();
    let lock = fake.client().await.lock("r").acquire().await.unwrap();
    fake.next(Op::Transfer, RequestFault::AnswerLost);
    fake.next(Op::Transfer, RequestFault::Refused("rate_limited"));
    let error = lock.transfer("next").await.unwrap_err();
    assert_eq!((error.code(), error.certainty()), (Some(Code::RateLimited), Certainty::Unknown));
}

#[tokio::test(start_paused = true)]
async fn a_transfer_that_is_dropped_or_invalid_leaves_no_lease_behind() {
    let fake = Fake::one();
    let client = fake.client().await;
    let take = async |resource| client.lock(resource).acquire().await.unwrap();
    fake.next(Op::Transfer, RequestFault::Slow(s(1) / 2));
    assert!(timeout(s(1) / 4, take("r").await.transfer("next")).await.is_err());
    assert_eq!(fake.holder("r").unwrap(), "next");
    assert_eq!(take("q").await.transfer("").await.unwrap_err().kind(), &ErrorKind::Invalid);
    client.close().await;
    assert_eq!(fake.fixture().table.held(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_transfer_of_a_lease_that_has_ended_reports_the_loss() {
    let fake = Fake::one();
    let lock = fake.client().await.lock("r").acquire().await.unwrap();
    fake.end("r", "forced");
    let error = lock.transfer("next").await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Lost(Loss::Ended(Ending::Forced)));
}
