//! Renewals on a faulty network, and the loss of a lock without them.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod best_effort;
mod elections;

use crate::fake::{A, B, C, Fake, NodeCondition, RequestFault};
use kunci_api::wire::native::Op;
use kunci_client::unstable::MovableClock;
use kunci_client::{Client, Ending, ErrorKind, HeldLock, InDoubt, Loss, State, Status};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

async fn hold(client: &Client, ttl: Duration) -> HeldLock {
    client.lock("r").ttl(ttl).try_acquire().await.unwrap()
}

/// Waits, and fails when the lock is lost meanwhile.
async fn kept(lock: &HeldLock, time: Duration) {
    assert!(timeout(time, lock.lost()).await.is_err(), "lost within {time:?}");
    assert_ne!(lock.state(), State::Lost);
}

/// A lock is held for as long as its holder wants.
#[tokio::test(start_paused = true)]
async fn a_lock_is_renewed_for_as_long_as_it_is_held() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(30)).await;
    kept(&lock, s(3_600)).await;
    assert_eq!((lock.state(), lock.check()), (State::Held, Ok(())));
    let renewals = fake.count(Op::Renew);
    assert!((350..=420).contains(&renewals), "{renewals} renewals in an hour, one each 9 to 10 s");
    lock.release().await.unwrap();
    assert_eq!(fake.holder("r"), None);
}

/// The keeper's alarm is set for the long lease when the short one begins, whether the long one is still held or not.
#[tokio::test(start_paused = true)]
async fn a_short_lease_is_renewed_in_time_after_a_long_one() {
    for is_released in [false, true] {
        let fake = Fake::three();
        let client = fake.client().await;
        let long = client.lock("long").ttl(s(600)).try_acquire().await.unwrap();
        sleep(s(1)).await;
        let _held = (!is_released).then_some(long);
        let short = hold(&client, s(3)).await;
        kept(&short, s(400)).await;
    }
}

/// Drop-outs of half a TTL, an error response and a reset end nothing, and the next lock is renewed as well.
#[tokio::test(start_paused = true)]
async fn renewals_go_on_after_every_kind_of_hiccup_and_for_later_locks_too() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(10)).await;

    fake.all(&NodeCondition::Blackhole);
    sleep(s(5)).await;
    fake.lead(A);
    kept(&lock, s(20)).await;
    for fate in [
        RequestFault::Refused("no_leader"),
        RequestFault::Cut,
        RequestFault::AnswerLost,
        RequestFault::AnswerSwallowed,
    ] {
        fake.next(Op::Renew, fate);
        kept(&lock, s(10)).await;
        assert_eq!(lock.state(), State::Held, "after {fate:?}");
    }

    fake.end("r", "forced");
    assert_eq!(timeout(s(5), lock.lost()).await.unwrap(), Loss::Ended(Ending::Forced));
    let again = hold(&client, s(10)).await;
    assert!(again.token() > lock.token());
    kept(&again, s(30)).await;
}

/// Whether the nodes refuse connections, stay silent or drop packets, the lock is lost at the client's deadline, before the
/// server's.
#[tokio::test(start_paused = true)]
async fn the_holder_is_notified_of_the_loss_at_its_deadline_when_no_server_answers() {
    for weather in [NodeCondition::Refused, NodeCondition::Blackhole, NodeCondition::Mute] {
        let fake = Fake::three();
        let client = fake.client().await;
        let began_at = Instant::now();
        let lock = hold(&client, s(5)).await;
        let token = lock.lost_token();
        fake.all(&weather);
        if weather == NodeCondition::Refused {
            fake.cut_all();
        }

        let mut states = lock.states();
        assert_eq!(states.next().await, Some(State::Held));
        assert_eq!(states.next().await, Some(State::Uncertain), "{weather:?}");
        let doubted = began_at.elapsed();
        assert!((s(1)..s(4)).contains(&doubted), "in doubt after {doubted:?}");
        assert!(matches!(lock.check(), Err(InDoubt::Uncertain { remaining }) if remaining <= s(5) - doubted));
        assert!(!token.is_cancelled());

        assert_eq!(states.next().await, Some(State::Lost));
        let lost = began_at.elapsed();
        // 5 s less 1 % and 20 ms, to the timer's millisecond.
        assert!((Duration::from_millis(4_929)..=Duration::from_millis(4_931)).contains(&lost), "{lost:?}");
        assert_eq!(lock.lost().await, Loss::Deadline);
        assert!(token.is_cancelled());
        assert_eq!(lock.check(), Err(InDoubt::Lost(Loss::Deadline)));
        assert_eq!((states.next().await, lock.remaining()), (None, Duration::ZERO));
    }
}

/// The servers renew the lease each time, but their answers are slow: from the start, or since a moment ago.
#[tokio::test(start_paused = true)]
async fn a_lock_is_kept_while_every_answer_is_slow() {
    for (ttl, ms) in [(s(6), 1_300), (s(6), 2_400), (s(3), 1_200)] {
        let slow = Duration::from_millis(ms);
        for slow_from_the_beginning in [false, true] {
            let fake = Fake::three();
            fake.fixture().delay = if slow_from_the_beginning { slow } else { Duration::ZERO };
            let client = fake.client().await;
            let lock = hold(&client, ttl).await;
            fake.fixture().delay = slow;
            let (renewals, connects) = (fake.count(Op::Renew), fake.connects());
            kept(&lock, s(120)).await;
            assert_eq!(lock.check(), Ok(()), "{ms} ms");
            let renewals = fake.count(Op::Renew) - renewals;
            assert!(
                renewals <= 121 * 6 / ttl.as_secs() as usize,
                "{renewals} renewals in two minutes with answers after {ms} ms"
            );
            let connects = fake.connects() - connects;
            assert!(connects <= 6, "{connects} new connections with answers after {ms} ms");

            let status = client.status("r").await.unwrap();
            assert!(matches!(status, Status::Held { holder, .. } if holder == "me"));
            lock.release().await.unwrap();
            assert_eq!(fake.holder("r"), None);
        }
    }
}

/// No lock is lost before its deadline.
#[tokio::test(start_paused = true)]
async fn one_hiccup_is_neither_a_loss_nor_a_doubt() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(30)).await;
    let mut states = lock.states();
    assert_eq!(states.next().await, Some(State::Held));
    for fate in [RequestFault::Refused("overloaded"), RequestFault::Cut, RequestFault::AnswerLost] {
        fake.next(Op::Renew, fate);
        assert!(timeout(s(30), states.next()).await.is_err(), "a doubt after {fate:?}");
    }
    fake.lead(B);
    assert!(timeout(s(30), states.next()).await.is_err(), "a doubt after a redirect");

    // An election that takes 5 s while renewals are due.
    sleep(s(5)).await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    sleep(s(15)).await;
    fake.lead(C);
    kept(&lock, s(60)).await;
    assert_eq!(lock.state(), State::Held);
}

/// The leader dies or hangs, and the lease is kept by the others in time.
#[tokio::test(start_paused = true)]
async fn a_lock_outlives_the_node_that_served_it() {
    for weather in [NodeCondition::Refused, NodeCondition::Mute, NodeCondition::Blackhole] {
        let fake = Fake::three();
        let client = fake.client().await;
        let lock = hold(&client, s(6)).await;
        kept(&lock, s(20)).await;
        fake.lead(B);
        fake.weather(A, weather.clone());
        if weather == NodeCondition::Refused {
            fake.cut(A);
        }
        let turned_at = Instant::now();
        fake.until("renewed by B", |fake| {
            fake.fixture().seen.iter().any(|seen| seen.node == B && seen.when > turned_at)
        })
        .await;
        assert!(turned_at.elapsed() <= s(4), "renewed after {:?}", turned_at.elapsed());
        kept(&lock, s(60)).await;
        assert_eq!(lock.state(), State::Held);
        // The hung node is tried again every 3 s, not before each request.
        let before = fake.fixture().connects[A];
        sleep(s(30)).await;
        let tries = fake.fixture().connects[A] - before;
        assert!((5..=10).contains(&tries), "{tries} tries in 30 s at {weather:?}");
    }
}

/// A node that answers and can't serve is left for another one.
#[tokio::test(start_paused = true)]
async fn a_node_without_quorum_is_left_for_the_others() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(6)).await;
    fake.lead(B);
    fake.weather(A, NodeCondition::Refuses("no_quorum"));
    kept(&lock, s(60)).await;
    assert_eq!(lock.state(), State::Held);
    let of = |node| fake.fixture().seen.iter().filter(|seen| seen.node == node).count();
    assert!(of(A) < 5, "asked A {} times", of(A));
}

/// A lease doesn't depend on connections.
#[tokio::test(start_paused = true)]
async fn a_lock_outlives_every_one_of_its_connections() {
    for fake in [Fake::three(), Fake::one()] {
        fake.fixture().closes_after = Some(s(1));
        let client = fake.client().await;
        let lock = hold(&client, s(6)).await;
        kept(&lock, s(60)).await;
        lock.release().await.unwrap();
        assert_eq!(fake.holder("r"), None);
    }
}

/// The cluster was rebuilt under the same addresses: the lock is lost, and a new one can be acquired.
#[tokio::test(start_paused = true)]
async fn after_a_cluster_is_rebuilt_the_old_lock_is_lost_and_a_new_one_can_be_acquired() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(10)).await;
    assert_eq!(client.cluster_id().as_deref(), Some("one"));
    fake.fixture().table.wipe();
    fake.fixture().cluster = "two".to_owned();
    fake.cut_all();

    assert_eq!(timeout(s(5), lock.lost()).await.unwrap(), Loss::Ended(Ending::Unknown));
    let again = client.lock("r").acquire().await.unwrap();
    assert!(again.token() > lock.token());
    assert_eq!(client.cluster_id().as_deref(), Some("two"));
}

/// The holder learns at once when the policy's limit on the total hold shortens a renewal, and the lock ends at its deadline.
#[tokio::test(start_paused = true)]
async fn the_holder_learns_of_a_final_renewal_before_the_hold_limit_ends_its_lock() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(9)).await;
    fake.fixture().table.final_after = Some(s(8));
    assert_eq!(lock.until_final().await, Ok(()));
    assert!(lock.is_final());
    assert_eq!(lock.state(), State::Held);
    assert!((s(7)..s(8)).contains(&lock.remaining()), "{:?}", lock.remaining());
    assert_eq!(lock.lost().await, Loss::HoldLimit);
    assert_eq!(lock.until_final().await, Err(Loss::HoldLimit));
}

/// A lock whose value was forgotten is renewed like any other: until the hold limit, and no longer.
#[tokio::test(start_paused = true)]
async fn a_forgotten_lock_is_kept_until_the_hold_limit_and_no_longer() {
    let fake = Fake::three();
    let client = fake.client().await;
    std::mem::forget(hold(&client, s(9)).await);
    sleep(s(3_600)).await;
    assert_eq!(fake.holder("r").as_deref(), Some("me"));
    fake.fixture().table.final_after = Some(s(8));
    fake.until("it is free again", |fake| fake.holder("r").is_none()).await;
    let renewals = fake.count(Op::Renew);
    sleep(s(60)).await;
    assert_eq!(fake.count(Op::Renew), renewals, "nobody is left to renew");
}

/// A client with many locks keeps them through a leader's death, without a flood of requests.
#[tokio::test(start_paused = true)]
async fn two_thousand_locks_outlive_a_leader_without_a_storm() {
    let fake = Fake::three();
    let client = fake.client().await;
    let mut locks = Vec::new();
    for number in 0..2_000 {
        locks.push(client.lock(format!("r/{number}")).ttl(s(30)).try_acquire().await.unwrap());
    }
    sleep(s(60)).await;
    fake.kill(A);
    sleep(s(2)).await;
    fake.lead(B);
    fake.weather(A, NodeCondition::Refused);
    sleep(s(60)).await;
    assert!(locks.iter().all(|lock| lock.state() == State::Held));
    let renewals = fake.count(Op::Renew);
    // 2,000 locks for 2 min, every 9 to 10 s, is 27,000; redirects and failures come on top.
    assert!((20_000..45_000).contains(&renewals), "{renewals} renewals");
}

/// A holder that is cut off knows of its loss before the next lease begins.
#[tokio::test(start_paused = true)]
async fn a_holder_knows_of_its_loss_before_the_next_lease_is_granted() {
    for ttl in [s(1), s(5), s(30), s(600)] {
        let fake = Fake::three();
        let client = fake.client().await;
        let other = fake.builder().owner("other").connect([C]).await.unwrap();
        // The holder is cut off at different times between two renewals.
        for phase in 0..7 {
            let lock = hold(&client, ttl).await;
            sleep(ttl / 3 * 5 + ttl / 20 * phase).await;
            assert_eq!(lock.state(), State::Held);
            fake.fixture().renewals_vanish = true;
            let next = tokio::spawn(other.lock("r").ttl(ttl).acquire());
            let lost = async {
                lock.lost().await;
                Instant::now()
            };
            let begun = async { (next.await.unwrap().unwrap(), Instant::now()) };
            let (lost_at, (next, began_at)) = tokio::join!(lost, begun);
            let margin = began_at.checked_duration_since(lost_at).unwrap();
            assert!(margin >= Duration::from_millis(15), "only {margin:?} apart with a ttl of {ttl:?}");
            fake.fixture().renewals_vanish = false;
            next.release().await.unwrap();
        }
    }
}

/// The machine was suspended for longer than a lease lasts. The holder knows this before it does anything else.
#[tokio::test(start_paused = true)]
async fn after_a_suspend_the_lock_is_known_to_be_lost_at_once() {
    let fake = Fake::three();
    let clock = fake.process().enter(MovableClock::default);
    let client = fake.builder().clock(clock.clone()).connect([A, B, C]).await.unwrap();
    let lock = hold(&client, s(30)).await;
    sleep(s(3)).await;

    clock.advance(s(20));
    assert_eq!(lock.state(), State::Uncertain, "in doubt until it is renewed");
    sleep(Duration::from_millis(1)).await;
    assert_eq!(lock.state(), State::Held, "which is done at once");

    clock.advance(s(100));
    // No task had a chance to run.
    assert_eq!((lock.state(), lock.remaining()), (State::Lost, Duration::ZERO));
    assert_eq!(lock.check(), Err(InDoubt::Lost(Loss::Deadline)));
    let woken_at = Instant::now();
    assert_eq!(lock.lost().await, Loss::Deadline);
    assert!(woken_at.elapsed() < Duration::from_millis(2), "and the loss is pushed");
}

#[tokio::test(start_paused = true)]
async fn an_end_that_is_reported_before_the_lock_is_handed_out_needs_no_renewal_to_be_known() {
    let fake = Fake::one();
    fake.next(Op::Acquire, RequestFault::ForcedAtOnce);
    let lock = hold(&fake.client().await, s(30)).await;
    assert_eq!((lock.lost().await, fake.count(Op::Renew)), (Loss::Ended(Ending::Forced), 0));
}

#[tokio::test(start_paused = true)]
async fn the_body_is_not_resumed_after_the_loss() {
    let fake = Fake::one();
    let worked = fake.client().await.lock("r").with(async |lock| {
        fake.end("r", "forced");
        lock.lost().await;
    });
    assert_eq!(worked.await.unwrap_err().kind(), &ErrorKind::Lost(Loss::Ended(Ending::Forced)));
}
