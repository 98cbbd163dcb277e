//! Elections: a candidate keeps campaigning after errors, and a leader's work stops when its lock is lost.

use crate::fake::{Fake, NodeCondition};
use crate::keeping::s;
use futures::FutureExt as _;
use kunci_api::wire::native::Op;
use kunci_client::unstable::MovableClock;
use kunci_client::{ErrorKind, InDoubt, Leader};
use std::future::pending;
use std::pin::pin;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

#[tokio::test(start_paused = true)]
async fn the_leader_is_the_holder_until_it_resigns() {
    let election = Fake::three().client().await.election("r").ttl(s(5));
    let lock = election.campaign().await.unwrap();
    assert!(lock.remaining() < s(5));
    assert_eq!(
        election.leader().await.unwrap(),
        Some(Leader { owner: "me".to_owned(), token: lock.token() })
    );
    lock.release().await.unwrap();
    assert_eq!(election.leader().await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_campaign_outlasts_outages_without_a_storm() {
    for outage in [NodeCondition::Refused, NodeCondition::Refuses("no_quorum")] {
        let fake = Fake::one();
        let election = fake.client().await.election("r");
        fake.all(&outage);
        fake.cut_all();
        let mut campaign = pin!(election.campaign());
        assert!(timeout(s(60), &mut campaign).await.is_err(), "{outage:?}");
        let tries = fake.count(Op::Acquire) + fake.connects();
        assert!(tries < 600, "{outage:?}: {tries} tries in a minute");
        fake.all(&NodeCondition::Fine);
        assert_eq!(timeout(s(10), campaign).await.unwrap().unwrap().check(), Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_campaign_ends_with_an_error_that_may_not_be_retried() {
    let fake = Fake::one();
    let client = fake.client().await;
    assert_eq!(client.election("").campaign().await.unwrap_err().kind(), &ErrorKind::Invalid);

    fake.taken_by_another("r", s(600));
    let election = client.election("r");
    let campaign = tokio::spawn(async move { election.campaign().await });
    fake.until("it waits", |fake| fake.waiters("r").len() == 1).await;
    client.close().await;
    assert_eq!(campaign.await.unwrap().unwrap_err().kind(), &ErrorKind::Closed);
}

#[tokio::test(start_paused = true)]
async fn a_leader_is_stopped_at_a_loss_campaigns_again_and_resigns_when_it_is_done() {
    let fake = Fake::one();
    let election = fake.client().await.election("r");
    let mut tokens = Vec::new();
    let led = election.run(async |lock| {
        tokens.push(lock.token());
        if tokens.len() == 1 {
            fake.end("r", "forced");
            sleep(s(600)).await;
        }
        tokens.len()
    });
    assert_eq!(led.await.unwrap(), 2);
    assert!(tokens[0] < tokens[1]);
    assert_eq!(fake.holder("r"), None);
}

#[tokio::test(start_paused = true)]
async fn a_leader_campaigns_again_only_if_the_last_check_of_its_body_has_failed() {
    for (checks_again, expected_terms) in [(false, 2), (true, 1)] {
        let (fake, clock) = (Fake::one(), MovableClock::default());
        let client = fake.builder().clock(clock.clone()).connect([crate::keeping::A]).await.unwrap();
        let (election, mut terms) = (client.election("r").ttl(s(600)), 0);
        let led = election.run(async |lock| {
            terms += 1;
            if terms == 1 {
                clock.advance(s(450));
                assert!(matches!(lock.check(), Err(InDoubt::Uncertain { .. })));
                sleep(s(1)).await;
                assert!(!checks_again || lock.check().is_ok());
            }
            terms
        });
        assert_eq!(led.await.unwrap(), expected_terms);
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_returns_after_its_deadline_leads_again() {
    let (fake, clock) = (Fake::one(), MovableClock::default());
    let client = fake.builder().clock(clock.clone()).connect([crate::keeping::A]).await.unwrap();
    let (election, mut terms) = (client.election("r").ttl(s(600)), 0);
    let led = election.run(async |_| {
        terms += 1;
        if terms == 1 {
            clock.advance(s(600));
        }
        terms
    });
    assert_eq!(led.await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_election_resigns() {
    let fake = Fake::one();
    let election = fake.client().await.election("r");
    let leading = tokio::spawn(async move { election.run(async |_| pending::<()>().await).await });
    sleep(s(100)).await;
    assert_eq!(fake.holder("r").as_deref(), Some("me"));
    leading.abort();
    sleep(s(1)).await;
    assert_eq!(fake.holder("r"), None);
}

#[tokio::test(start_paused = true)]
async fn after_a_pause_past_its_lease_a_leader_takes_no_further_step() {
    let (fake, clock, next_step) = (Fake::one(), MovableClock::default(), Notify::new());
    let client = fake.builder().clock(clock.clone()).connect([crate::keeping::A]).await.unwrap();
    let election = client.election("r").ttl(s(600));
    let mut leading = pin!(election.run(async |_| {
        next_step.notified().await;
        panic!("the leader went on without its lock");
    }));
    assert!(timeout(s(1), &mut leading).await.is_err());
    assert!(fake.holder("r").is_some());

    clock.advance(s(600));
    next_step.notify_one();

    // No other task has run since the pause, so the renewing task hasn't reported the loss yet.
    assert!(leading.now_or_never().is_none());
}
