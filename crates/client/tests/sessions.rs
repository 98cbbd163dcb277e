//! Sessions against a real node: what the shared conformance scenarios can't show.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, reason = "a test helper fails by panicking")]

include!("doc/node.inc");

mod cells;
mod guardian;
mod own_thread;
mod unfinished_work;

use futures::future::try_join_all;
use kunci_api::wire::{ForceMode, ListedSessionBody, Proof, parse_session_id};
use kunci_client::blocking::BlockingClient;
use kunci_client::unstable::MovableClock;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, ClientBuilder, Ending, HeldLock, Loss, State, Status};
use kunci_harness::{HANG, eventually as until};
use kunci_types::Reason;
use std::time::Duration;
use tokio::time::timeout;

/// Long enough that no lease expires in real time during a test. Tests move the client's clock instead.
const TTL: Duration = Duration::from_secs(900);

fn builder() -> ClientBuilder {
    Client::builder().sessions(true).retry_timeout(HANG)
}

fn both_protocols(address: &str) -> [String; 2] {
    [address.to_owned(), format!("http://{address}")]
}

async fn take(client: &Client, resource: &str) -> HeldLock {
    client.lock(resource).ttl(TTL).try_acquire().await.unwrap()
}

async fn sessions(client: &Client) -> Vec<ListedSessionBody> {
    Calls::of(client).sessions(None, None, None).await.unwrap().sessions
}

async fn lease_counts(client: &Client) -> Vec<u64> {
    let mut counts: Vec<_> = sessions(client).await.iter().map(|session| session.lease_count).collect();
    counts.sort_unstable();
    counts
}

async fn is_held(client: &Client, resource: &str) -> bool {
    matches!(client.status(resource).await.unwrap(), Status::Held { .. })
}

/// Makes a keep due, and waits until `lock` has its answer.
async fn keep_once(clock: &MovableClock, lock: &HeldLock) {
    clock.advance(TTL * 2 / 5);
    until("a keep is answered", async || lock.remaining() > TTL * 4 / 5).await;
}

#[test]
fn a_lease_that_somebody_else_released_is_found_in_a_list_of_several_pages() {
    node::run(async |address| {
        for endpoint in both_protocols(&address) {
            let clock = MovableClock::default();
            let client = builder().through_outages(HANG).clock(clock.clone()).connect([endpoint]).await?;
            // All at once, they could take an unoptimised node on a busy machine longer than the retry timeout.
            let mut locks = Vec::new();
            for batch in 0..10 {
                let acquires = (0..25).map(|at| client.lock(format!("r{batch}-{at}")).ttl(TTL).acquire());
                locks.extend(try_join_all(acquires).await?);
            }
            locks.sort_by_key(HeldLock::grant_token);
            assert_eq!(lease_counts(&client).await, [250]);

            let released = locks.remove(240);
            let proof = Proof::LeaseId(released.lease_id());
            Calls::of(&client).release(released.resource().clone(), proof).await?;
            keep_once(&clock, &locks[248]).await;
            assert_eq!(released.state(), State::Lost);
            assert!(locks.iter().all(|lock| lock.state() == State::Held));

            drop(locks);
            client.close().await;
        }
        Ok(())
    });
}

#[test]
fn a_lock_with_metadata_is_in_the_session_and_hears_of_its_end() {
    node::run(async |address| {
        for endpoint in both_protocols(&address) {
            let client = builder().connect([endpoint]).await?;
            let noted = client.lock("noted").ttl(TTL).metadata("a note").acquire().await?;
            let several = client.locks(["a", "b"]).ttl(TTL).acquire().await?;
            assert_eq!(lease_counts(&client).await, [2]);

            let (calls, reason) = (Calls::of(&client), Reason::parse("a test")?);
            client.force_release_now("noted", noted.grant_token(), "a test").await?;
            assert_eq!(timeout(HANG, noted.lost()).await?, Loss::Ended(Ending::Forced));
            assert_eq!(several.state(), State::Held);

            let id = parse_session_id("id", &sessions(&client).await[0].session_id)?;
            assert_eq!(calls.session(id, None, Some(1)).await?.leases[0].resource, "a");
            calls.force_end_session(id, &reason, ForceMode::Now).await?;
            assert_eq!(timeout(HANG, several.lost()).await?, Loss::Ended(Ending::Forced));
            take(&client, "a").await.release().await?;
            client.close().await;
        }
        Ok(())
    });
}

#[test]
fn a_session_is_ended_when_it_has_been_idle_for_its_ttl() {
    node::run(async |address| {
        for endpoint in both_protocols(&address) {
            let clock = MovableClock::default();
            let client = builder().clock(clock.clone()).connect([endpoint]).await?;
            take(&client, "r").await.release().await?;
            // This lock's session has another interval, and shows when the keeps are answered.
            let other = client.lock("q").ttl(TTL).renew_every(TTL / 4).acquire().await?;
            for _ in 0..2 {
                keep_once(&clock, &other).await;
                assert_eq!(lease_counts(&client).await, [0, 1]);
            }
            keep_once(&clock, &other).await;
            until("the idle session ends", async || lease_counts(&client).await == [1]).await;
            drop(other);
            client.close().await;
        }
        Ok(())
    });
}

#[test]
fn a_closed_or_dropped_client_ends_only_the_sessions_without_a_held_lock() {
    node::run(async |address| {
        let observer = Client::connect([&address]).await?;
        let (clock, closed) = (MovableClock::default(), builder().connect([&address]).await?);
        let dropped = builder().clock(clock.clone()).connect([&address]).await?;
        let locks = [take(&closed, "r").await, take(&dropped, "q").await];
        drop(closed.lock("p").acquire().await?);
        closed.close().await;
        drop(dropped);
        assert_eq!(lease_counts(&observer).await, [1, 1]);

        keep_once(&clock, &locks[1]).await;
        drop((locks, closed));
        until("both sessions end", async || sessions(&observer).await.is_empty()).await;
        Ok(())
    });
}

#[test]
fn a_lease_that_was_left_is_not_released_with_its_session() {
    node::run(async |address| {
        let client = builder().connect([address]).await?;
        take(&client, "r").await.leave();
        let later = take(&client, "q").await;
        assert_eq!(lease_counts(&client).await, [1, 1]);
        later.release().await?;
        client.close().await;
        assert_eq!(lease_counts(&client).await, [1]);
        assert!(is_held(&client, "r").await);
        Ok(())
    });
}

#[test]
fn a_grant_in_a_session_that_the_client_has_lost_is_released_and_asked_for_again() {
    node::run(async |address| {
        let clock = MovableClock::default();
        let client = builder().clock(clock.clone()).connect([&address]).await?;
        let other = Client::connect([&address]).await?;
        let (first, witness) = (take(&other, "r").await, take(&client, "q").await);
        let waiting = tokio::spawn(client.lock("r").ttl(TTL).acquire());
        until("it waits", async || sessions(&other).await[0].waiter_count == 1).await;
        clock.advance(TTL);
        assert_eq!(witness.lost().await, Loss::Deadline);

        first.release().await?;
        let lock = timeout(HANG, waiting).await???;
        assert_eq!((lock.state(), lease_counts(&other).await), (State::Held, vec![1, 1]));
        Ok(())
    });
}

#[test]
fn a_blocking_client_has_sessions_and_ends_them_when_it_is_dropped() {
    node::run(async |address| {
        let observer = Client::connect([&address]).await?;
        let holding = std::thread::spawn(move || {
            let client = BlockingClient::connect_with(builder(), [address]).unwrap();
            client.acquire(client.lock("r").ttl(TTL)).unwrap()
        });
        let lock = holding.join().unwrap();
        assert_eq!(lease_counts(&observer).await, [1]);
        std::thread::spawn(move || drop(lock)).join().unwrap();
        assert_eq!(sessions(&observer).await, []);
        Ok(())
    });
}
