//! Two real cells: what a node forwards over HTTP, which the conformance scenarios don't use for locks.

use super::{TTL, builder, is_held, keep_once, lease_counts, node, take, until};
use kunci_api::{AddCellRequest, MoveRequest};
use kunci_client::Client;
use kunci_client::unstable::{Calls, MovableClock, PageRequest};

/// Runs a test with the address of a root cell. A second cell, `eu`, owns the namespace `eu`.
fn with_two_cells(test: impl AsyncFnOnce(String)) {
    node::run(async |root| {
        let (eu, _data) = node::start().await;
        let [at_root, at_eu] =
            [&root, &eu].map(|address| Calls::of(&Client::builder().build([address]).unwrap()));
        for calls in [&at_root, &at_eu] {
            until("it has its feature level", async || calls.cell_candidate().await.is_ok()).await;
        }
        let (name, candidate) = ("eu".to_owned(), at_eu.cell_candidate().await?.candidate);
        let add = AddCellRequest { name: name.clone(), candidate, root_name: None, replace: false };
        at_eu.join_cells(&at_root.add_cell(&add).await?).await?;
        let moved = MoveRequest { namespace: name.clone(), slots: None, to: name, only_if_free: true };
        until("the target is ready", async || at_root.move_slots(&moved).await.is_ok()).await;
        until("the move ends", async || at_root.cells().await.unwrap().moves.is_empty()).await;
        test(root).await;
        Ok(())
    });
}

#[test]
fn over_http_a_lock_of_another_cell_than_the_sessions_is_a_single_lease() {
    with_two_cells(async |root| {
        let clock = MovableClock::default();
        let client = builder().clock(clock.clone()).connect([format!("http://{root}")]).await.unwrap();
        assert!(Calls::of(&client).is_in_federation());
        let locks = [take(&client, "r").await, take(&client, "eu/r").await];
        assert_eq!(locks.each_ref().map(|lock| lock.token().get() % 64), [0, 1]);
        assert_eq!(lease_counts(&client).await, [1]);
        keep_once(&clock, &locks[1]).await;

        let of_eu = Calls::of(&client).in_cell("eu").list(&PageRequest::default()).await.unwrap();
        let listing = client.listing("").await.unwrap();
        assert_eq!((of_eu.locks.len(), listing.resources.len()), (1, 2));
        let [_kept, released] = locks;
        released.release().await.unwrap();
        let event = client.watch_from("", listing.cursor).await.unwrap().next().await.unwrap();
        assert_eq!((event.kind.as_str(), event.resource.as_deref()), ("released", Some("eu/r")));
    });
}

/// Before its first welcome a client doesn't know of cells, and sends metadata over HTTP.
#[test]
fn a_forwarded_acquire_is_released_and_cancelled_in_its_own_cell() {
    with_two_cells(async |root| {
        let [first, second] = [(); 2].map(|()| Client::builder().build([&root]).unwrap());
        let lock = first.lock("eu/r").ttl(TTL).metadata("first").acquire().await.unwrap();
        let _waiting = tokio::spawn(second.lock("eu/r").metadata("second").acquire());
        until("it waits", async || first.queue("eu/r").await.unwrap().len() == 1).await;
        second.close().await;
        assert!(first.history("eu/r").await.unwrap().iter().any(|event| event.kind == "cancelled"));
        lock.release().await.unwrap();
        assert!(!is_held(&first, "eu/r").await);
    });
}
