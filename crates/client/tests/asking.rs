//! Acquiring locks, and leaving nothing behind when that fails.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use crate::fake::{A, B, C, Fake, NodeCondition, RequestFault};
use kunci_api::wire::Code;
use kunci_api::wire::native::{Acquire, Op, Request, WaitFor};
use kunci_client::{Certainty, Client, Error, ErrorKind, HeldLock, Retry, State, Status};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn acquires(fake: &Fake) -> Vec<Acquire> {
    let seen = &fake.fixture().seen;
    let acquires = seen.iter().filter_map(|seen| match &seen.request {
        Request::Acquire(acquire) => Some(acquire.clone()),
        _ => None,
    });
    acquires.collect()
}

fn waits(client: &Client, wait: Duration) -> JoinHandle<Result<HeldLock, Error>> {
    tokio::spawn(client.lock("r").ttl(s(10)).wait(wait).acquire())
}

/// A lease begins with its grant; after a wait it is renewed at once, so that its deadline is exact.
#[tokio::test(start_paused = true)]
async fn a_lock_that_was_waited_for_is_handed_out_with_all_of_its_time() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(60));
    let client = fake.client().await;
    let began_at = Instant::now();
    let lock = client.lock("r").ttl(s(2)).wait(s(120)).acquire().await.unwrap();
    assert_eq!(began_at.elapsed().as_secs(), 60);
    assert!(lock.remaining() > Duration::from_millis(1_900), "{:?}", lock.remaining());
    assert_eq!(fake.count(Op::Renew), 1, "renewed once, before it was handed out");
    assert_eq!(lock.state(), State::Held);
}

/// The answer to the acquire took long, so that most of the lease may be over.
#[tokio::test(start_paused = true)]
async fn a_grant_whose_answer_was_slow_is_renewed_before_it_is_handed_out() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.next(Op::Acquire, RequestFault::Slow(Duration::from_millis(1_500)));
    let lock = client.lock("r").ttl(s(2)).try_acquire().await.unwrap();
    assert_eq!(fake.count(Op::Renew), 1);
    assert!(lock.remaining() > Duration::from_millis(1_900), "{:?}", lock.remaining());
}

/// The answer was lost, and no server could be reached until most of the lease was over. The repeated grant is renewed
/// before the caller gets the lock.
#[tokio::test(start_paused = true)]
async fn a_grant_with_little_left_is_renewed_before_it_is_handed_out() {
    let fake = Fake::one();
    let client = fake.client().await;
    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    let acquiring = waits(&client, s(60));
    fake.until("granted", |fake| fake.holder("r").is_some()).await;
    sleep(s(1)).await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    fake.cut(A);
    sleep(s(4)).await;
    fake.weather(A, NodeCondition::Fine);
    let lock = acquiring.await.unwrap().unwrap();
    assert_eq!(lock.token().get(), 1);
    assert!(lock.remaining() > s(9), "{:?}", lock.remaining());
}

/// The wait ends when it should, with an error that can't be taken for a lock.
#[tokio::test(start_paused = true)]
async fn a_wait_ends_in_time_with_an_error() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(3_600));
    let client = fake.client().await;
    for wait in [Duration::from_millis(1), s(45), s(1_800)] {
        let began_at = Instant::now();
        let error = client.lock("r").wait(wait).acquire().await.unwrap_err();
        assert_eq!((error.kind(), error.certainty()), (&ErrorKind::TimedOut, Certainty::NotApplied));
        let waited = began_at.elapsed();
        assert!(waited >= wait && waited < wait + Duration::from_millis(50), "{waited:?} for {wait:?}");
    }
    assert_eq!(fake.waiters("r"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_acquire_at_silent_nodes_ends_5_s_or_the_retry_timeout_after_its_wait() {
    for addresses in [vec![A], vec![A, B, C]] {
        for (retry_timeout, wait, limit) in [(5, 0, 5), (5, 1, 6), (0, 1, 6), (8, 2, 10)] {
            let fake = if addresses == [A] { Fake::one() } else { Fake::three() };
            let builder = fake.builder().retry_timeout(s(retry_timeout));
            let client = builder.connect(addresses.clone()).await.unwrap();
            let request = client.lock("r");
            fake.all(&NodeCondition::Mute);
            let began_at = Instant::now();
            let acquired =
                if wait == 0 { request.try_acquire().await } else { request.wait(s(wait)).acquire().await };
            let error = acquired.unwrap_err();
            assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::Unknown));
            assert!(began_at.elapsed() <= s(limit), "{:?} with a limit of {limit} s", began_at.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_answer_to_a_short_wait_is_asked_for_again_in_time() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    assert_eq!(waits(&client, s(1)).await.unwrap().unwrap().token().get(), 1);
}

/// At feature level 8, a wait longer than the policy allows is refused, not shortened.
#[tokio::test(start_paused = true)]
async fn a_wait_out_of_policy_is_refused() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(60));
    let client = fake.client().await;
    let error = client.lock("r").wait(s(3_601)).acquire().await.unwrap_err();
    assert_eq!((error.kind(), error.retry()), (&ErrorKind::Invalid, Retry::Never));
}

/// Not waiting, waiting for some time and waiting without limit are separate calls. A wait of zero is an error.
#[tokio::test(start_paused = true)]
async fn try_timed_wait_and_unlimited_wait_differ_and_a_wait_of_zero_is_invalid() {
    let fake = Fake::three();
    fake.fixture().table.wait_max = Some(s(60));
    fake.taken_by_another("r", s(200));
    let client = fake.client().await;

    let error = client.lock("r").try_acquire().await.unwrap_err();
    assert!(matches!(error.kind(), ErrorKind::Held { holder, .. } if holder == "another"), "{error:?}");
    let error = client.lock("r").wait(Duration::ZERO).acquire().await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Invalid, "no wait is `try_acquire`");
    let error = client.lock("r").wait(s(5)).acquire().await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::TimedOut);

    // The policy ends each wait after a minute; a wait without limit goes on under new request ids.
    let lock = client.lock("r").acquire().await.unwrap();
    assert_eq!(lock.state(), State::Held);
    let waits: Vec<_> = acquires(&fake).into_iter().map(|acquire| acquire.wait).collect();
    assert_eq!(waits[..2], [WaitFor::Once, WaitFor::UpToMs(5_000)]);
    assert_eq!(waits[2..], [WaitFor::AsLongAsAllowed; 4]);
    assert_eq!(fake.request_ids().len(), 6, "each has its own");
}

/// The connection of a waiter breaks; it comes back with the same request id and keeps its place.
#[tokio::test(start_paused = true)]
async fn a_waiter_whose_connection_breaks_keeps_its_place() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(40));
    let client = fake.client().await;
    let first = waits(&client, s(300));
    fake.until("the first waits", |fake| fake.waiters("r").len() == 1).await;
    let second = waits(&client, s(300));
    fake.until("the second waits", |fake| fake.waiters("r").len() == 2).await;
    let queue = fake.waiters("r");
    for round in 0..4 {
        if round % 2 == 0 {
            fake.cut(A);
        } else {
            fake.cut_all();
        }
        sleep(s(4)).await;
        assert_eq!(fake.waiters("r"), queue);
    }
    let first = first.await.unwrap().unwrap();
    assert!(!second.is_finished());
    first.release().await.unwrap();
    assert!(second.await.unwrap().unwrap().token().get() > 2);
    assert_eq!(fake.request_ids().len(), 2);
}

/// The node hangs while a request waits through it; the same request goes on through another.
#[tokio::test(start_paused = true)]
async fn a_waiter_leaves_a_node_that_has_fallen_silent() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(60));
    let client = fake.client().await;
    let waiting = waits(&client, s(300));
    fake.until("it waits", |fake| fake.waiters("r").len() == 1).await;
    fake.lead(B);
    fake.weather(A, NodeCondition::Mute);
    let turned_at = Instant::now();
    fake.until("it asks B", |fake| fake.fixture().seen.iter().any(|seen| seen.node == B)).await;
    assert!(turned_at.elapsed() < s(6), "within the waiter grace: {:?}", turned_at.elapsed());
    drop(waiting.await.unwrap().unwrap());
    assert_eq!(fake.request_ids().len(), 1);
}

/// A lost answer is no failure: the same request id brings the same grant.
#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_is_resolved_by_the_same_request_id() {
    for fate in [
        RequestFault::AnswerLost,
        RequestFault::AnswerSwallowed,
        RequestFault::Cut,
        RequestFault::Refused("outcome_unknown"),
    ] {
        let fake = Fake::three();
        let client = fake.client().await;
        fake.next(Op::Acquire, fate);
        let lock = client.lock("r").ttl(s(10)).try_acquire().await.unwrap();
        assert_eq!(lock.token().get(), 1, "granted once at {fate:?}");
        assert_eq!(fake.request_ids().len(), 1);
        lock.release().await.unwrap();
        assert_eq!(fake.holder("r"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_without_retries_repeats_only_a_request_that_was_refused_as_late() {
    for (refusal, is_repeated) in [("overloaded reason=late", true), ("overloaded", false)] {
        let fake = Fake::three();
        let client = fake.builder().retry_timeout(s(0)).connect([A, B, C]).await.unwrap();
        fake.next(Op::Acquire, RequestFault::Refused(refusal));
        assert_eq!(client.lock("r").try_acquire().await.is_ok(), is_repeated, "{refusal}");
    }
}

/// A grant whose answer comes after the client has asked elsewhere is used, and it is the only one.
#[tokio::test(start_paused = true)]
async fn a_grant_that_comes_late_is_the_lock() {
    let fake = Fake::three();
    fake.fixture().delay = Duration::from_millis(2_300);
    let client = fake.client().await;
    let lock = client.lock("r").ttl(s(10)).try_acquire().await.unwrap();
    assert_eq!((fake.request_ids().len(), lock.token().get()), (1, 1));
    lock.release().await.unwrap();
    assert_eq!(fake.holder("r"), None);
}

/// A refused acquire is also cancelled if an earlier attempt had no answer, because that attempt may still be granted.
#[tokio::test(start_paused = true)]
async fn a_refused_acquire_is_cancelled_if_an_earlier_attempt_had_no_response() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.taken_by_another("r", s(60));
    let refused = client.lock("r").try_acquire().await.unwrap_err();
    assert!(matches!(refused.kind(), ErrorKind::Held { .. }));
    sleep(s(1)).await;
    assert_eq!(fake.count(Op::Cancel), 0, "an answered one is over");

    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    let refused = client.lock("r").try_acquire().await.unwrap_err();
    assert!(matches!(refused.kind(), ErrorKind::Held { .. }));
    fake.until("the request is cancelled", |fake| fake.count(Op::Cancel) == 1).await;
}

/// A caller that stops waiting leaves no grant behind.
#[tokio::test(start_paused = true)]
async fn a_dropped_acquire_leaves_the_queue() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(60));
    let client = fake.client().await;
    let dropped = timeout(s(5), client.lock("r").acquire()).await;
    assert!(dropped.is_err());
    fake.until("it left the queue", |fake| fake.waiters("r").is_empty()).await;
    let aborted = waits(&client, s(100));
    fake.until("it waits", |fake| fake.waiters("r").len() == 1).await;
    aborted.abort();
    fake.until("it left the queue", |fake| fake.waiters("r").is_empty()).await;
    sleep(s(120)).await;
    assert_eq!(fake.holder("r"), None);
}

/// The grant was on its way when the caller stopped waiting: it is given back.
#[tokio::test(start_paused = true)]
async fn a_grant_that_nobody_waits_for_any_more_is_released() {
    let fake = Fake::three();
    let client = fake.client().await;
    for fate in [RequestFault::Slow(s(2)), RequestFault::AnswerSwallowed] {
        fake.next(Op::Acquire, fate);
        let dropped = timeout(s(1), client.lock("r").ttl(s(60)).acquire()).await;
        assert!(dropped.is_err());
        fake.until("granted", |fake| fake.count(Op::Release) > 0 || fake.holder("r").is_some()).await;
        fake.until("given back", |fake| fake.holder("r").is_none()).await;
    }
    assert_eq!(fake.count(Op::Release), 2);
}

/// Two waits for one key on one connection: each task gets its own answer.
#[tokio::test(start_paused = true)]
async fn two_waits_for_one_key_on_one_connection_get_their_own_answers() {
    for freed_after_ms in [990, 1_000, 1_010] {
        let fake = Fake::one();
        fake.taken_by_another("r", Duration::from_millis(freed_after_ms));
        let client = fake.client().await;
        let short = waits(&client, s(1));
        let long = waits(&client, s(60));
        let short = short.await.unwrap();
        let long = match short {
            Ok(short) => {
                assert!(!long.is_finished());
                assert_eq!(short.token().get(), 2);
                short.release().await.unwrap();
                long.await.unwrap().unwrap()
            }
            Err(error) => {
                assert_eq!(error.kind(), &ErrorKind::TimedOut);
                long.await.unwrap().unwrap()
            }
        };
        assert_eq!(long.state(), State::Held);
        assert_eq!(fake.fixture().table.held(), 1, "no grant went astray");
    }
}

/// Cancelling one wait doesn't affect the other.
#[tokio::test(start_paused = true)]
async fn giving_up_one_of_two_waits_leaves_the_other() {
    let fake = Fake::one();
    fake.taken_by_another("r", s(20));
    let client = fake.client().await;
    let first = waits(&client, s(60));
    let second = waits(&client, s(60));
    fake.until("both wait", |fake| fake.waiters("r").len() == 2).await;
    first.abort();
    let lock = second.await.unwrap().unwrap();
    assert_eq!(lock.token().get(), 2, "the first grant went to the one who waited");
}

/// After any failure of the acquire, the body doesn't run, and the caller gets the error.
#[tokio::test(start_paused = true)]
async fn the_body_is_not_entered_without_the_lock() {
    let fake = Fake::three();
    let client = fake.client().await;
    let cases: [(NodeCondition, ErrorKind); 4] = [
        (NodeCondition::Refuses("no_quorum"), ErrorKind::Unavailable(Code::NoQuorum)),
        (NodeCondition::Refuses("over_limit"), ErrorKind::Refused(Code::OverLimit)),
        (NodeCondition::Refuses("a_code_of_the_future"), ErrorKind::Refused(Code::OutcomeUnknown)),
        (NodeCondition::Refused, ErrorKind::Unreachable),
    ];
    for (weather, kind) in cases {
        fake.all(&weather);
        if weather == NodeCondition::Refused {
            fake.cut_all();
        }
        let entered = AtomicBool::new(false);
        let guarded =
            client.lock("r").wait(s(3)).with(async |_| entered.store(true, Ordering::Relaxed)).await;
        assert_eq!(guarded.unwrap_err().kind(), &kind, "{weather:?}");
        assert!(!entered.load(Ordering::Relaxed));
    }
}

/// For an unknown name or a server that refuses every client, the error says so, and the body doesn't run.
#[tokio::test(start_paused = true)]
async fn a_failed_lookup_or_rejected_hello_is_named_in_the_error_and_the_body_does_not_run() {
    for (weather, why) in [
        (NodeCondition::Unnamed, "failed to lookup"),
        (NodeCondition::Rejects("unauthorized"), "unauthorized"),
    ] {
        // The nodes fail before the client connects.
        let fake = Fake::three();
        fake.all(&weather);
        let error = fake.builder().connect([A, B, C]).await.unwrap_err();
        assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::NotApplied));
        assert!([A, B, C, why].iter().all(|part| error.to_string().contains(part)), "{error}");

        // The nodes begin to fail while the client is connected.
        fake.lead(A);
        let client = fake.client().await;
        fake.all(&weather);
        fake.cut_all();
        sleep(s(4)).await;
        let entered = AtomicBool::new(false);
        let guarded =
            client.lock("r").wait(s(3)).with(async |_| entered.store(true, Ordering::Relaxed)).await;
        let errors = [
            guarded.unwrap_err(),
            client.lock("r").try_acquire().await.unwrap_err(),
            client.locks(["r", "q"]).acquire().await.unwrap_err(),
        ];
        assert!(!entered.load(Ordering::Relaxed));
        for error in errors {
            assert_eq!(error.kind(), &ErrorKind::Unreachable);
            assert!(error.to_string().contains(why), "{error} at {weather:?}");
        }

        // One failing node of three causes no error.
        fake.lead(A);
        fake.weather(C, weather);
        let client = fake.client().await;
        client.lock("r").with(async |_| entered.store(true, Ordering::Relaxed)).await.unwrap();
        assert!(entered.load(Ordering::Relaxed));
    }
}

/// The system's real resolver fails on an unknown name, as the fake one does.
#[tokio::test]
async fn a_name_that_is_in_no_dns_is_an_error() {
    let error = kunci_harness::finished(Client::connect(["nowhere.invalid:7400"])).await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Unreachable);
    assert!(error.to_string().contains("nowhere.invalid:7400"), "{error}");
}

/// The connection breaks in mid-acquire, and no other answers.
#[tokio::test(start_paused = true)]
async fn an_acquire_that_may_have_been_applied_is_never_called_failed() {
    let fake = Fake::one();
    let client = fake.client().await;
    fake.next(Op::Acquire, RequestFault::AnswerSwallowed);
    let acquiring = waits(&client, s(1));
    fake.until("granted", |fake| fake.holder("r").is_some()).await;
    fake.kill(A);
    let error = acquiring.await.unwrap().unwrap_err();
    assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::Unknown));
    // A possible grant is released as soon as the node is back.
    fake.weather(A, NodeCondition::Fine);
    fake.until("given back", |fake| fake.holder("r").is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn an_acquire_is_unreachable_only_after_as_many_tries_as_connections() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.all(&NodeCondition::Refused);
    fake.cut_all();
    sleep(Duration::from_millis(2_900)).await;
    let before: usize = fake.fixture().connects.values().sum();
    let error = client.lock("r").acquire().await.unwrap_err();
    assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::NotApplied));
    let tries = fake.fixture().connects.values().sum::<usize>() - before;
    assert!(tries >= 3, "{tries} tries");
    fake.lead(C);
    sleep(Duration::from_millis(100)).await;
    drop(client.lock("r").acquire().await.unwrap());
}

/// Every server hangs. With `through_outages`, even an acquire that may have been sent ends before its wait does.
#[tokio::test(start_paused = true)]
async fn an_acquire_ends_when_every_server_hangs() {
    for weather in [NodeCondition::Mute, NodeCondition::Blackhole] {
        let fake = Fake::three();
        let client = fake.builder().through_outages(s(0)).connect([A, B, C]).await.unwrap();
        fake.all(&weather);
        for request in [client.lock("r"), client.lock("r").wait(s(60))] {
            let began_at = Instant::now();
            let error = request.acquire().await.unwrap_err();
            assert_eq!(error.kind(), &ErrorKind::Unreachable, "{weather:?}");
            assert!(began_at.elapsed() < s(20), "{:?}", began_at.elapsed());
        }
    }
}

/// An unreachable server is tried a few times a second at most, however many callers there are, and all of them get
/// an error.
#[tokio::test(start_paused = true)]
async fn many_acquires_at_an_unreachable_server_all_fail_after_few_connection_attempts() {
    for weather in [NodeCondition::Refused, NodeCondition::Blackhole, NodeCondition::Mute] {
        let fake = Fake::one();
        let client = fake.client().await;
        fake.weather(A, weather.clone());
        fake.cut(A);
        let before = fake.fixture().connects[A];
        let began_at = Instant::now();
        let asking: Vec<_> = (0..200).map(|_| waits(&client, s(60))).collect();
        for asking in asking {
            let error = asking.await.unwrap().unwrap_err();
            assert_eq!(error.kind(), &ErrorKind::Unreachable);
        }
        let (took, tries) = (began_at.elapsed(), fake.fixture().connects[A] - before);
        assert!(took <= s(5), "{took:?} at {weather:?}");
        assert!(tries <= 10, "{tries} tries in {took:?} at {weather:?}");
    }
}

/// The client waits for an election, and keeps its request id.
#[tokio::test(start_paused = true)]
async fn an_election_is_waited_for() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.all(&NodeCondition::Refuses("no_leader"));
    let acquiring = tokio::spawn(client.lock("r").acquire());
    sleep(s(3)).await;
    fake.lead(C);
    drop(acquiring.await.unwrap().unwrap());
    assert_eq!(fake.request_ids().len(), 1);
    // After the retry timeout it returns an error.
    fake.all(&NodeCondition::Refuses("no_leader"));
    let began_at = Instant::now();
    let error = client.lock("q").acquire().await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Unavailable(Code::NoLeader));
    assert!(began_at.elapsed() <= s(5), "{:?}", began_at.elapsed());
}

/// Servers take a while before they answer that they can't decide. Each try could have been a wait in the queue, but
/// the caller's time limit still holds.
#[tokio::test(start_paused = true)]
async fn slow_refusals_do_not_keep_an_acquire_for_ever() {
    let hesitant = Duration::from_millis(1_500);
    for weather in
        [NodeCondition::Hesitates("no_quorum", hesitant), NodeCondition::Hesitates("outcome_unknown", s(3))]
    {
        let fake = Fake::three();
        let client = fake.client().await;
        fake.all(&weather);
        let began_at = Instant::now();
        let tried = timeout(s(60), client.lock("r").try_acquire()).await.unwrap().unwrap_err();
        assert_eq!(tried.certainty(), Certainty::Unknown, "{weather:?}");
        assert!(began_at.elapsed() < s(15), "{:?} at {weather:?}", began_at.elapsed());
        let began_at = Instant::now();
        timeout(s(60), client.lock("r").wait(s(10)).acquire()).await.unwrap().unwrap_err();
        assert!((s(10)..s(25)).contains(&began_at.elapsed()), "{:?} at {weather:?}", began_at.elapsed());
        timeout(s(60), client.status("r")).await.unwrap().unwrap_err();
    }
}

/// The leader has died, and the others still redirect to it. They were reached, so the client waits for the next
/// leader.
#[tokio::test(start_paused = true)]
async fn a_redirect_to_a_dead_leader_is_an_election_that_is_waited_for() {
    let fake = Fake::three();
    let client = fake.client().await;
    drop(client.lock("r").acquire().await.unwrap());
    fake.kill(C);
    fake.kill(A);
    let acquiring = tokio::spawn(client.lock("r").wait(s(10)).acquire());
    sleep(s(1)).await;
    fake.weather(B, NodeCondition::Fine);
    drop(acquiring.await.unwrap().unwrap());
    assert!(fake.request_ids().len() <= 2, "the same request went on");
}

/// Redirects are followed to any address, and never in a circle.
#[tokio::test(start_paused = true)]
async fn a_leader_is_found_by_redirects_and_a_circle_is_left() {
    let fake = Fake::three();
    fake.lead(C);
    let client = fake.builder().connect([A]).await.unwrap();
    let lock = client.lock("r").ttl(s(6)).acquire().await.unwrap();
    sleep(s(30)).await;
    assert_eq!(lock.state(), State::Held);
    let to_a = fake.fixture().seen.iter().filter(|seen| seen.node == A).count();
    assert_eq!(to_a, 1, "once it is known, the leader is asked at once");
    lock.release().await.unwrap();

    fake.weather(A, NodeCondition::Follows(B));
    fake.weather(B, NodeCondition::Follows(C));
    fake.weather(C, NodeCondition::Follows(A));
    let before = fake.fixture().seen.len();
    let error = client.lock("q").acquire().await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Unavailable(Code::NoLeader));
    let asked = fake.fixture().seen.len() - before;
    assert!((25..=100).contains(&asked), "{asked} requests in 5 s");
}

#[tokio::test(start_paused = true)]
async fn connecting_to_nobody_fails_and_says_where() {
    let fake = Fake::one();
    fake.weather(A, NodeCondition::Refused);
    let error = fake.builder().connect([A]).await.unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Unreachable);
    assert!(error.to_string().contains(A), "{error}");
    fake.weather(A, NodeCondition::Mute);
    let began_at = Instant::now();
    fake.builder().connect([A]).await.unwrap_err();
    assert!(began_at.elapsed() < s(4));
    for addresses in [&[][..], &["a"], &[":1"], &["a:x"], &["a:70000"]] {
        let error = fake.builder().connect(addresses.to_vec()).await.unwrap_err();
        assert_eq!(error.kind(), &ErrorKind::Invalid, "{addresses:?}");
    }
}

/// Times that can't work together are refused before anything is asked.
#[tokio::test(start_paused = true)]
async fn times_that_cannot_work_are_refused_before_anything_is_asked() {
    let fake = Fake::one();
    let client = fake.builder().answer_within(s(4)).connect([A]).await.unwrap();
    let refused = [
        client.lock("r").ttl(s(5)).try_acquire().await,
        client.lock("r").ttl(s(30)).renew_every(s(30)).try_acquire().await,
        client.lock("r").ttl(s(30)).renew_every(Duration::ZERO).try_acquire().await,
        client.lock("r").ttl(Duration::from_millis(20)).try_acquire().await,
        client.lock("").try_acquire().await,
        client.lock("r").owner("o".repeat(129)).try_acquire().await,
    ];
    for refused in refused {
        assert_eq!(refused.unwrap_err().kind(), &ErrorKind::Invalid);
    }
    assert_eq!(fake.count(Op::Acquire), 0);
}

#[tokio::test(start_paused = true)]
async fn status_shows_what_everybody_may_see() {
    let fake = Fake::three();
    let client = fake.client().await;
    assert_eq!(
        client.status("r").await.unwrap(),
        Status::Free { lock_delay: None, queue_length: 0, is_closed: false }
    );
    fake.taken_by_another("r", s(60));
    let status = client.status("r").await.unwrap();
    assert!(matches!(status, Status::Held { holder, queue_length: 0, .. } if holder == "another"));
}

/// Each of twenty-one clients holds the lock for 2 s. The last one waits 40 s without giving up.
#[tokio::test(start_paused = true)]
async fn a_long_wait_behind_many_others_is_waited_out() {
    let fake = Fake::three();
    let client = fake.client().await;
    let began_at = Instant::now();
    let mut tasks = Vec::new();
    for _ in 0..21 {
        let acquiring = client.lock("r").ttl(s(10)).wait(s(45)).acquire();
        tasks.push(tokio::spawn(async move {
            let lock = acquiring.await.unwrap();
            let got_at = Instant::now();
            sleep(s(2)).await;
            lock.release().await.unwrap();
            got_at
        }));
    }
    let mut last = began_at;
    for task in tasks {
        last = last.max(task.await.unwrap());
    }
    assert_eq!(last.duration_since(began_at).as_secs(), 40);
}

/// A node that accepts and says nothing costs an acquire two seconds, not its whole wait.
#[tokio::test(start_paused = true)]
async fn an_acquire_leaves_a_mute_node_soon() {
    let fake = Fake::three();
    let client = fake.client().await;
    fake.lead(B);
    fake.weather(A, NodeCondition::Mute);
    let began_at = Instant::now();
    let tried = client.lock("r").ttl(s(6)).try_acquire().await.unwrap();
    assert!(began_at.elapsed() <= s(2), "{:?}", began_at.elapsed());
    drop(tried);
    // Once the client knows that the node is silent, it doesn't ask it again.
    let began_at = Instant::now();
    for _ in 0..20 {
        drop(client.lock("q").ttl(s(6)).acquire().await.unwrap());
    }
    assert!(began_at.elapsed() < Duration::from_millis(100), "{:?}", began_at.elapsed());
}

/// Closing a client ends its waits, on the server too.
#[tokio::test(start_paused = true)]
async fn closing_a_client_ends_its_waits() {
    let fake = Fake::three();
    fake.taken_by_another("r", s(600));
    let client = fake.client().await;
    let waiting = waits(&client, s(500));
    fake.until("it waits", |fake| fake.waiters("r").len() == 1).await;
    let began_at = Instant::now();
    client.close().await;
    assert_eq!(fake.waiters("r"), [""; 0], "closed is closed");
    assert!(began_at.elapsed() < s(1), "{:?}", began_at.elapsed());
    assert_eq!(waiting.await.unwrap().unwrap_err().kind(), &ErrorKind::Closed);
}
