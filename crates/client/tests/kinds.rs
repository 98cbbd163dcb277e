//! Modes, several locks, transfers and closing: against a real node over both protocols, and against a fake under faults.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod faults;
mod once;

include!("doc/node.inc");

use kunci_api::wire::{CloseArguments, CloseRequest};
use kunci_client::blocking::BlockingClient;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, Code, Ending, ErrorKind, Loss, NextHolder, Sharing, Status};
use kunci_types::{Reason, ResourceName, ResourceScope};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Runs a test over the native protocol and over HTTP, each against a node of its own.
fn over_both(test: impl AsyncFn(&Client) + Copy) {
    for scheme in ["", "http://"] {
        node::run(async |address| {
            let client = Client::builder()
                .retry_timeout(kunci_harness::HANG)
                .connect([format!("{scheme}{address}")])
                .await?;
            Ok(timeout(kunci_harness::HANG, test(&client)).await?)
        });
    }
}

async fn until_waiters(client: &Client, resource: &str, count: usize) {
    while client.queue(resource).await.unwrap().len() != count {
        sleep(Duration::from_millis(5)).await;
    }
}

#[test]
fn readers_share_a_fence_epoch_and_a_forced_release_ends_only_one_of_them() {
    over_both(async |client| {
        let reader = client.lock("r").shared().ttl(s(600));
        let (first, second) = (reader.clone().acquire().await.unwrap(), reader.acquire().await.unwrap());
        assert_eq!(second.token(), first.grant_token());
        let status = client.status("r").await.unwrap();
        assert!(matches!(status, Status::Held { holders: 2, sharing: Sharing::Shared, .. }), "{status:?}");

        client.force_release_now("r", second.grant_token(), "a test").await.unwrap();
        assert_eq!(second.lost().await, Loss::Ended(Ending::Forced));
        first.release().await.unwrap();
        assert!(client.lock("r").try_acquire().await.unwrap().token() > second.grant_token());
    });
}

#[test]
fn permits_are_counted_and_a_holder_learns_how_many_wait() {
    over_both(async |client| {
        let two = client.lock("r").permits(2, 3).renew_every(Duration::from_millis(50));
        let held = two.clone().acquire().await.unwrap();
        let status = client.status("r").await.unwrap();
        assert!(matches!(status, Status::Held { sharing: Sharing::Permits { used: 2, of: 3 }, .. }));
        let other_total = client.lock("r").permits(1, 4).acquire().await.unwrap_err();
        assert_eq!(other_total.kind(), &ErrorKind::Refused(Code::OtherMode));

        assert_eq!(held.queue_length(), 0);
        let next = tokio::spawn(two.acquire());
        while held.queue_length() != 1 {
            sleep(Duration::from_millis(5)).await;
        }
        held.release().await.unwrap();
        next.await.unwrap().unwrap().release().await.unwrap();
    });
}

#[test]
fn a_request_for_several_holds_none_while_it_waits_and_leaves_every_queue() {
    over_both(async |client| {
        let _in_the_way = client.lock("b").acquire().await.unwrap();
        let waiting = tokio::spawn(client.locks(["c", "b", "a"]).acquire());
        until_waiters(client, "c", 1).await;
        let behind = client.lock("a").try_acquire().await.unwrap_err();
        assert_eq!(behind.kind(), &ErrorKind::WaitersAhead { queue_length: 1 });
        assert!(behind.is_not_free());

        waiting.abort();
        until_waiters(client, "c", 0).await;
        let both = client.locks(["c", "a"]).try_acquire().await.unwrap();
        assert_eq!(both.resources().iter().map(ResourceName::as_str).collect::<Vec<_>>(), ["a", "c"]);
        client.force_release_now("c", both.token(), "a test").await.unwrap();
        assert_eq!(both.lost().await, Loss::Ended(Ending::Forced));
    });
}

#[test]
fn opposite_orders_do_not_block_each_other() {
    over_both(async |client| {
        let rounds = async |names: [&str; 2]| {
            for _ in 0..10 {
                client.locks(names).acquire().await.unwrap().release().await.unwrap();
            }
        };
        tokio::join!(rounds(["x", "y"]), rounds(["y", "x"]));
        assert_eq!(client.list("").await.unwrap(), []);
    });
}

#[test]
fn a_transferred_reader_keeps_its_epoch_and_goes_through_json() {
    over_both(async |client| {
        let stays = client.lock("r").shared().acquire().await.unwrap();
        let goes = client.lock("r").shared().acquire().await.unwrap();
        let old_token = goes.grant_token();
        let transferred = goes.transfer(NextHolder::new("next").ttl(s(600))).await.unwrap();
        let message = serde_json::to_value(&transferred).unwrap();
        assert!(!format!("{transferred:?}").contains(message["leaseId"].as_str().unwrap()));

        let adopted = client.adopt(serde_json::from_value(message).unwrap()).await.unwrap();
        assert_eq!(adopted.token(), stays.token());
        assert!(adopted.grant_token() > old_token && adopted.remaining() > s(500));
        adopted.release().await.unwrap();
        let late = client.adopt(transferred).await.unwrap_err();
        assert_eq!(late.kind(), &ErrorKind::LeaseEnded(Ending::Released));
    });
}

#[test]
fn a_closure_refuses_a_transfer_and_the_lock_is_released() {
    over_both(async |client| {
        let (calls, lock) = (Calls::of(client), client.lock("r").acquire().await.unwrap());
        let (scope, reason) =
            (ResourceScope::Resource(lock.resource().clone()), Reason::parse("a move").unwrap());
        calls
            .close("a/b", &CloseRequest::from(&CloseArguments { scope, reason, close_for: None }))
            .await
            .unwrap();
        assert_eq!(calls.closures().await.unwrap().closures[0].id, "a/b");

        let refused = lock.transfer("next").await.unwrap_err();
        assert_eq!(refused.kind(), &ErrorKind::ResourceClosed { reason: "a move".into(), remaining: None });
        assert!(matches!(client.status("r").await.unwrap(), Status::Free { is_closed: true, .. }));
        calls.open("a/b").await.unwrap();
        assert!(client.lock("r").try_acquire().await.is_ok());
    });
}

#[test]
fn a_release_keeps_the_resource_closed_only_for_a_time_that_the_policy_allows() {
    over_both(async |client| {
        let take = || client.lock("r").try_acquire();
        let too_long = take().await.unwrap().release_and_stay_closed(Duration::MAX).await.unwrap_err();
        assert_eq!(too_long.kind(), &ErrorKind::Invalid);

        let lock = take().await.unwrap();
        let resource = lock.resource().clone();
        lock.release_and_stay_closed(s(600)).await.unwrap();
        assert!(matches!(take().await.unwrap_err().kind(), ErrorKind::LockDelay(left) if *left > s(500)));
        Calls::of(client).open_resource(&resource).await.unwrap();
        assert!(take().await.is_ok());
    });
}

#[test]
fn a_thread_transfers_several_locks_as_one() {
    node::run_beside(|address| {
        let client = BlockingClient::connect([address])?;
        let adopted = client.adopt(client.acquire(client.locks(["a", "b"]))?.transfer("next")?)?;
        assert_eq!(adopted.resources().len(), 2);
        assert!(matches!(client.status("b")?, Status::Held { holder, .. } if holder == "next"));
        adopted.release_and_stay_closed(s(600))?;
        assert!(matches!(client.status("b")?, Status::Free { lock_delay: Some(_), .. }));
        Ok(())
    });
}
