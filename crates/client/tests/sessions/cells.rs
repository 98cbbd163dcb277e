//! Two real cells: what a node forwards over HTTP, which the conformance scenarios don't use for locks.

use super::{TTL, builder, is_held, keep_once, lease_counts, node, take, until};
use kunci_api::wire::{AddCellRequest, MoveRequest};
use kunci_client::Client;
use kunci_client::unstable::wire::Calls;
use kunci_client::unstable::{MovableClock, PageRequest};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Runs a test with the address of a root cell. A second cell, `eu`, owns the namespace `eu`.
fn with_two_cells(test: impl AsyncFnOnce(String)) {
    node::run(async |root| {
        let (eu, _data) = node::start().await;
        let [at_root, at_eu] =
            [&root, &eu].map(|address| Calls::of(&Client::builder().build([address]).unwrap()));
        for calls in [&at_root, &at_eu] {
            until("it has recorded its addresses", async || calls.cell_candidate().await.is_ok()).await;
        }
        let (name, candidate) = ("eu".to_owned(), at_eu.cell_candidate().await?.candidate);
        let add = AddCellRequest { name: name.clone(), candidate, ..AddCellRequest::default() };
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

/// An acquire whose names and metadata are too long for a line goes over HTTP, where the root forwards it.
#[test]
fn a_forwarded_acquire_is_released_and_cancelled_in_its_own_cell() {
    with_two_cells(async |root| {
        let [first, second] = [(); 2].map(|()| Client::builder().build([&root]).unwrap());
        let long_names = (0..4).map(|number| format!("eu/{}{number}", "é".repeat(120)));
        let names: Vec<String> = long_names.chain(["eu/r".to_owned()]).collect();
        let ask = |client: &Client| client.locks(names.clone()).ttl(TTL).metadata("m".repeat(1_024));
        let lock = ask(&first).acquire().await.unwrap();
        let _waiting = tokio::spawn(ask(&second).acquire());
        until("it waits", async || first.queue("eu/r").await.unwrap().len() == 1).await;
        second.close().await;
        assert!(first.history("eu/r").await.unwrap().iter().any(|event| event.kind == "cancelled"));
        lock.release().await.unwrap();
        assert!(!is_held(&first, "eu/r").await);
    });
}

/// Passes connections on to `node`, and closes each one in place of a grant, once the namespace `m` has moved to `eu`.
async fn lose_grants(listener: TcpListener, node: String) {
    let mut connections = JoinSet::new();
    loop {
        let (mut from_client, mut to_client) = listener.accept().await.unwrap().0.into_split();
        let (from_node, mut to_node) = TcpStream::connect(&node).await.unwrap().into_split();
        let calls = Calls::of(&Client::builder().build([&node]).unwrap());
        connections.spawn(async move { drop(tokio::io::copy(&mut from_client, &mut to_node).await) });
        connections.spawn(async move {
            let mut lines = BufReader::new(from_node).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                if line.starts_with("A A ") {
                    let (namespace, to) = ("m".to_owned(), "eu".to_owned());
                    drop(
                        calls
                            .move_slots(&MoveRequest { namespace, slots: None, to, only_if_free: false })
                            .await,
                    );
                    while !calls.cells().await.unwrap().moves.is_empty() {
                        tokio::task::yield_now().await;
                    }
                    return;
                }
                drop(to_client.write_all(format!("{line}\n").as_bytes()).await);
            }
        });
    }
}

#[test]
fn a_grant_that_another_cell_has_repeated_outlasts_its_first_session() {
    with_two_cells(async |root| {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = listener.local_addr().unwrap().to_string();
        let _proxy = tokio::spawn(lose_grants(listener, root.clone()));
        let client = builder().discover(false).connect([proxy]).await.unwrap();
        let lock = client.lock("m/r").ttl(TTL).acquire().await.unwrap();
        let observer = Client::connect([root]).await.unwrap();
        let of_eu = Calls::of(&observer).in_cell("eu").list(&PageRequest::default()).await.unwrap();
        assert_eq!(
            (lock.token().get() % 64, of_eu.locks.len()),
            (0, 1),
            "the root has granted it, and it has moved"
        );

        lock.leave();
        client.close().await;

        assert_eq!(lease_counts(&observer).await, [1, 1], "the sessions of both cells list the lease");
    });
}
