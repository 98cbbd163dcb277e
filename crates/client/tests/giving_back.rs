//! Every way to give a lock back: release, drop, close and shutdown, with and without a server.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use crate::fake::{A, B, Fake, NodeCondition, RequestFault};
use kunci_api::wire::native::{Op, Request};
use kunci_client::{Certainty, Client, Ending, ErrorKind, HeldLock, Loss, State};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

async fn hold(client: &Client, ttl: Duration) -> HeldLock {
    client.lock("r").ttl(ttl).acquire().await.unwrap()
}

/// After a release there is no renewal of that lease on the wire, whatever was under way.
#[tokio::test(start_paused = true)]
async fn no_renewal_follows_a_release() {
    let fake = Fake::three();
    let client = fake.client().await;
    for round in 0..1_000_u64 {
        if round % 2 == 0 {
            fake.next(Op::Renew, RequestFault::Slow(Duration::from_millis(300)));
        }
        let lock = hold(&client, s(1)).await;
        // Over the iterations, the release comes at once, before the first renewal, during it, and after it.
        sleep(Duration::from_millis(round % 7 * 80)).await;
        lock.release().await.unwrap();
        assert_eq!(fake.holder("r"), None);
        fake.fixture().fates.clear();
    }
    sleep(s(60)).await;
    let fixture = fake.fixture();
    let mut released = std::collections::BTreeSet::new();
    for seen in &fixture.seen {
        match &seen.request {
            Request::Release { proof, .. } => drop(released.insert(format!("{:?}", lease_of(proof)))),
            Request::Renew { lease_id, .. } => {
                assert!(!released.contains(&format!("{:?}", lease_id.as_bytes())), "renewed after release");
            }
            _ => {}
        }
    }
    assert_eq!(released.len(), 1_000);
}

fn lease_of(proof: &kunci_api::wire::Proof) -> &[u8; 16] {
    match proof {
        kunci_api::wire::Proof::LeaseId(lease_id) => lease_id.as_bytes(),
        kunci_api::wire::Proof::OwnerToken { .. } => panic!("the client proves by lease id"),
    }
}

/// Nothing is left running when everything was given back.
#[tokio::test(start_paused = true)]
async fn nothing_is_left_running_when_the_last_handle_is_gone() {
    let before = tokio::runtime::Handle::current().metrics().num_alive_tasks();
    {
        let fake = Fake::three();
        let client = fake.client().await;
        let lock = hold(&client, s(10)).await;
        let other = client.lock("q").acquire().await.unwrap();
        drop(client);
        sleep(s(60)).await;
        assert_eq!(
            (lock.state(), other.state()),
            (State::Held, State::Held),
            "handles aren't needed to hold"
        );
        lock.release().await.unwrap();
        drop(other);
        fake.until("released", |fake| fake.fixture().table.held() == 0).await;
    }
    sleep(s(30)).await;
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), before);
}

/// A release gives up on a dead server after 5 s.
#[tokio::test(start_paused = true)]
async fn a_release_ends_within_its_budget_whatever_the_server_does() {
    for weather in [
        NodeCondition::Refused,
        NodeCondition::Mute,
        NodeCondition::Blackhole,
        NodeCondition::Refuses("no_quorum"),
    ] {
        let fake = Fake::one();
        let client = fake.client().await;
        let lock = hold(&client, s(60)).await;
        fake.weather(A, weather.clone());
        if weather == NodeCondition::Refused {
            fake.cut(A);
        }
        let began_at = Instant::now();
        let error = lock.release().await.unwrap_err();
        assert!(
            began_at.elapsed() <= Duration::from_millis(5_010),
            "{:?} at {weather:?}",
            began_at.elapsed()
        );
        assert!(
            matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::Unavailable(_)),
            "{error:?} at {weather:?}"
        );

        let began_at = Instant::now();
        client.close().await;
        drop(client);
        assert!(began_at.elapsed() <= s(5), "closed after {:?}", began_at.elapsed());
    }
}

/// A release doesn't wait for a renewal that gets no answer.
#[tokio::test(start_paused = true)]
async fn a_renewal_that_is_stuck_holds_up_no_release() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(30)).await;
    fake.next(Op::Renew, RequestFault::AnswerSwallowed);
    fake.until("a renewal is on its way", |fake| fake.count(Op::Renew) == 1).await;
    let began_at = Instant::now();
    lock.release().await.unwrap();
    assert!(began_at.elapsed() < Duration::from_millis(50), "{:?}", began_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn after_a_known_loss_a_release_returns_at_once() {
    let fake = Fake::three();
    let client = fake.client().await;
    // Only a forced lock stays closed until its holder lets go.
    for (word, how, releases) in [("expired", Ending::Expired, 0), ("forced", Ending::Forced, 1)] {
        let lock = hold(&client, s(5)).await;
        fake.end("r", word);
        lock.lost().await;
        let error = lock.release().await.unwrap_err();
        assert_eq!(error.kind(), &ErrorKind::Lost(Loss::Ended(how)));
        sleep(s(1)).await;
        assert_eq!(fake.count(Op::Release), releases, "{word}");
    }

    let began_at = Instant::now();
    let lock = hold(&client, s(5)).await;
    fake.all(&NodeCondition::Blackhole);
    assert_eq!(lock.lost().await, Loss::Deadline);
    let error = lock.release().await.unwrap_err();
    assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Lost(Loss::Deadline), Certainty::Unknown));
    assert!(began_at.elapsed() < s(6));
}

/// After the own deadline the server may still count the lease as current: it is released, so that others needn't wait.
#[tokio::test(start_paused = true)]
async fn a_lock_that_was_lost_by_its_deadline_is_still_given_back() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(5)).await;
    fake.all(&NodeCondition::Mute);
    lock.lost().await;
    fake.fixture().table.final_after = Some(s(600));
    fake.end("r", "expired");
    fake.lead(B);
    drop(lock);
    fake.until("released", |fake| fake.count(Op::Release) > 0).await;
}

/// A release without an answer is repeated. An answer that the lease was already released counts as success.
#[tokio::test(start_paused = true)]
async fn a_release_is_repeated_until_it_is_confirmed() {
    for fate in [
        RequestFault::Cut,
        RequestFault::AnswerLost,
        RequestFault::AnswerSwallowed,
        RequestFault::Refused("overloaded"),
    ] {
        let fake = Fake::three();
        let client = fake.client().await;
        let lock = hold(&client, s(30)).await;
        fake.next(Op::Release, fate);
        lock.release().await.unwrap();
        assert_eq!(fake.holder("r"), None, "{fate:?}");
    }
}

/// A late release is refused, and doesn't touch the next holder's lock.
#[tokio::test(start_paused = true)]
async fn a_late_release_changes_nothing_and_says_so() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = hold(&client, s(30)).await;
    fake.end("r", "expired");
    fake.taken_by_another("r", s(60));
    let error = lock.release().await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Lost(Loss::Ended(Ending::Expired)));
    assert_eq!(fake.holder("r").as_deref(), Some("another"));
}

/// The lock is renewed until the body has ended, and only then released, however long that takes.
#[tokio::test(start_paused = true)]
async fn the_lock_is_kept_until_the_work_under_it_has_ended() {
    let fake = Fake::three();
    let client = fake.client().await;
    let other = fake.builder().owner("other").connect([A, B]).await.unwrap();
    let stop = tokio_util::sync::CancellationToken::new();
    let working = {
        let (stop, client) = (stop.clone(), client.clone());
        tokio::spawn(async move {
            let body = async |_: &HeldLock| {
                stop.cancelled().await;
                sleep(s(3)).await;
                Instant::now()
            };
            client.lock("r").ttl(s(1)).with(body).await
        })
    };
    fake.until("held", |fake| fake.holder("r").is_some()).await;
    let next = tokio::spawn(async move { (other.lock("r").acquire().await.unwrap(), Instant::now()) });
    stop.cancel();
    client.close().await;
    let ended_at = working.await.unwrap().unwrap();
    let (_lock, began_at) = next.await.unwrap();
    assert!(began_at >= ended_at, "the next one began before this one had ended");
    assert!(began_at.duration_since(ended_at) < Duration::from_millis(50));
    // A closed client asks for nothing any more.
    let refused = client.lock("q").acquire().await.unwrap_err();
    assert_eq!(refused.kind(), &ErrorKind::Closed);
}

/// The caller gets the body's result, even if the release fails.
#[tokio::test(start_paused = true)]
async fn a_failed_release_does_not_hide_what_the_work_returned() {
    let fake = Fake::three();
    let client = fake.client().await;
    let body = async |_: &HeldLock| {
        fake.all(&NodeCondition::Refuses("no_quorum"));
        Err::<(), _>("the work's own error")
    };
    let returned = client.lock("r").with(body).await.unwrap();
    assert_eq!(returned, Err("the work's own error"));
}

/// Dropped in a runtime, by aborting its task, and by a panic: released, and the next acquire is served.
#[tokio::test(start_paused = true)]
async fn a_dropped_lock_is_released_in_the_background() {
    let fake = Fake::three();
    let client = fake.client().await;
    let ways: [fn(HeldLock) -> tokio::task::JoinHandle<()>; 3] = [
        |lock| tokio::spawn(async move { drop(lock) }),
        |lock| {
            let task = tokio::spawn(async move {
                let _lock = lock;
                std::future::pending::<()>().await;
            });
            task.abort();
            task
        },
        |lock| {
            tokio::spawn(async move {
                let _lock = lock;
                panic!("on purpose");
            })
        },
    ];
    for way in ways {
        let lock = hold(&client, s(30)).await;
        let token = lock.lost_token();
        let _ = way(lock).await;
        assert!(token.is_cancelled());
        // The next acquire at most waits for the old lease.
        let again = timeout(s(1), hold(&client, s(30))).await.expect("served at once");
        again.release().await.unwrap();
    }
}

/// A lock may be dropped on a thread without a runtime, also during a panic.
#[test]
fn a_lock_may_be_dropped_on_any_thread() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let fake = Fake::three();
    let client = runtime.block_on(fake.client());
    let lock = runtime.block_on(hold(&client, s(30)));
    std::thread::spawn(move || drop(lock)).join().unwrap();
    runtime.block_on(fake.until("released", |fake| fake.holder("r").is_none()));

    let lock = runtime.block_on(hold(&client, s(30)));
    let unwound = std::thread::spawn(move || {
        let _lock = lock;
        panic!("on purpose");
    });
    unwound.join().unwrap_err();
    runtime.block_on(fake.until("released", |fake| fake.holder("r").is_none()));
}

/// After the runtime is gone nothing can be sent: the lock is known to be lost, and dropping it doesn't panic.
#[test]
fn a_lock_may_outlive_its_runtime() {
    let renewing =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let fake = Fake::three();
    let client = renewing.block_on(fake.client());
    let lock = renewing.block_on(hold(&client, s(30)));
    let forgotten = renewing.block_on(client.lock("q").acquire()).unwrap();
    std::mem::forget(forgotten);
    // The runtime itself drops this lock, when it ends the task that holds it.
    let inside = renewing.block_on(client.lock("p").acquire()).unwrap();
    renewing.spawn(async move {
        let _inside = inside;
        std::future::pending::<()>().await;
    });
    let watching = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    renewing.shutdown_background();
    assert_eq!(watching.block_on(lock.lost()), Loss::ClientGone);
    assert_eq!(lock.state(), State::Lost);
    let error = watching.block_on(client.lock("r").acquire()).unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Unreachable, "{error}");
    drop(lock);
    watching.block_on(client.close());
    drop(client);
}

/// Two acquires use one request id, and the first is dropped. Its cancel returns the grant that the second holds by then, which
/// must not be released.
#[tokio::test(start_paused = true)]
async fn an_abandoned_acquire_does_not_release_the_lock_of_its_repetition() {
    let fake = Fake::one();
    let request = fake.client().await.lock("r").request_id("job-7");
    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    fake.next(Op::Cancel, RequestFault::Slow(s(1) / 2));
    assert!(timeout(s(1) / 2, request.clone().acquire()).await.is_err());

    let lock = request.acquire().await.unwrap();
    sleep(s(5)).await;

    assert_eq!((lock.check(), fake.count(Op::Cancel)), (Ok(()), 1));
    assert_eq!(fake.holder("r").as_deref(), Some("me"));
}

/// A connection carries only 4,096 unanswered requests, so 4,200 waiters must not fill it.
#[tokio::test(start_paused = true)]
async fn waiters_leave_room_for_the_renewals_and_the_release_that_they_wait_for() {
    let fake = Fake::three();
    let client = fake.client().await;
    let lock = client.lock("r").ttl(s(3)).acquire().await.unwrap();
    let _waiters: Vec<_> = (0..4_200).map(|_| tokio::spawn(client.lock("r").acquire())).collect();
    sleep(s(4)).await;
    assert_eq!(lock.check(), Ok(()));

    let one_more = timeout(s(2), client.lock("r").wait(s(1)).acquire()).await.unwrap();
    assert_eq!(one_more.unwrap_err().kind(), &ErrorKind::TimedOut);
    lock.release().await.unwrap();
}
