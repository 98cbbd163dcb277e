//! The members that a node names: when the client connects to them, and that an unreachable one costs nothing.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use crate::fake::{A, B, C, Fake, NodeCondition};
use kunci_client::{ErrorKind, State};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

fn name_members(fake: &Fake, members: &[&str]) {
    fake.fixture().members = members.iter().map(|member| (*member).to_owned()).collect();
}

fn connects(fake: &Fake, node: &str) -> usize {
    fake.fixture().connects.get(node).copied().unwrap_or(0)
}

#[tokio::test(start_paused = true)]
async fn a_lock_outlives_the_only_given_address_and_a_cut_of_the_discovered_ones() {
    let fake = Fake::three();
    name_members(&fake, &[A, B, C]);
    let client = fake.builder().connect([A]).await.unwrap();
    let lock = client.lock("r").ttl(2 * SECOND).acquire().await.unwrap();
    sleep(SECOND).await;
    fake.lead(B);
    fake.kill(A);
    // The first cut comes soon after the connections were made, and the second one long after.
    for _ in 0..2 {
        fake.cut_all();
        sleep(10 * SECOND).await;
        assert_eq!(lock.state(), State::Held);
    }
    fake.cut_all();
    sleep(Duration::from_millis(1)).await;
    assert!(client.lock("q").try_acquire().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn without_the_option_no_member_is_connected() {
    let fake = Fake::three();
    name_members(&fake, &[A, B, C]);
    let _client = fake.builder().discover(false).connect([A]).await.unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(connects(&fake, B) + connects(&fake, C), 0);
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_member_delays_no_request_and_hides_no_error() {
    let fake = Fake::three();
    name_members(&fake, &[A, B, C]);
    fake.weather(B, NodeCondition::Blackhole);
    fake.weather(C, NodeCondition::Unnamed);
    let client = fake.builder().connect([A]).await.unwrap();
    fake.until("the members are tried", |fake| connects(fake, B) * connects(fake, C) > 0).await;
    fake.kill(A);
    sleep(Duration::from_millis(200)).await;

    let asked_at = Instant::now();
    let error = client.lock("r").try_acquire().await.unwrap_err();
    assert_eq!((error.kind(), asked_at.elapsed()), (&ErrorKind::Unreachable, Duration::ZERO));
    assert!(error.to_string().contains(A), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_refuses_the_hello_gets_no_request() {
    let fake = Fake::three();
    name_members(&fake, &[A, B]);
    fake.weather(B, NodeCondition::Rejects("unauthenticated"));
    let client = fake.builder().connect([A]).await.unwrap();
    sleep(SECOND).await;
    fake.kill(A);
    assert_eq!(client.lock("r").try_acquire().await.unwrap_err().kind(), &ErrorKind::Unreachable);
}

#[tokio::test(start_paused = true)]
async fn a_former_member_is_dropped_once_its_connection_is_down() {
    let fake = Fake::three();
    name_members(&fake, &[A, B, C]);
    let client = fake.builder().connect([A]).await.unwrap();
    sleep(SECOND).await;
    name_members(&fake, &[A, B]);
    fake.cut(A);
    client.status("r").await.unwrap();
    sleep(10 * SECOND).await;
    fake.kill(B);
    fake.kill(C);
    sleep(10 * SECOND).await;

    let before = [B, C].map(|node| connects(&fake, node));
    sleep(10 * SECOND).await;
    assert!(connects(&fake, B) > before[0]);
    assert_eq!(connects(&fake, C), before[1]);
}
