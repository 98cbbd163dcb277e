//! Moves of names that are in use, as clients that know nothing of them see them.

pub(super) use kunci_harness::native_node::field;

use super::{Node, assign, column, join, ok, sent, two_cells, until};
use kunci_core::cell::{CellCommand, Shard};
use kunci_core::command::Command;
use kunci_harness::virtual_time;
use kunci_types::SlotRange;
use serde_json::{Value, json};
use std::time::Duration;

pub(super) const SECRET: &str = "mC1uJ0x9Rk2fVq7sYp3LeA";

pub(super) async fn line(node: &Node, request: &str) -> String {
    sent(node, &format!("{request}\n")).await.read_until("\n").await
}

#[virtual_time::test]
async fn a_holder_renews_transfers_and_releases_at_the_cell_of_its_grant() {
    let ((root, eu), us) = tokio::join!(two_cells(), Node::start());
    join(&root, "us", &us).await;
    let grant = line(&root, "A n/a%20b 600 try").await;
    let lease = field(&grant, "lease");

    assign(&[&root, &eu], "n", "0-1023", "eu").await;
    assign(&[&root, &us], "n", "0-1023", "us").await;

    assert_eq!(field(&line(&us, "Q n/a%20b").await, "token"), field(&grant, "token"));
    assert_eq!(field(&line(&root, &format!("N n/a%20b {lease} 900")).await, "ttl_ms"), "900000");
    let next = line(&root, &format!("X n/a%20b {lease} owner=heir")).await;
    assert_eq!(field(&line(&root, &format!("N n/a%20b {lease}")).await, "code"), "transferred");
    let release = format!("R n/a%20b {} close=600", field(&next, "lease"));
    assert!(line(&root, &release).await.starts_with("R R "));
    assert_eq!(field(&line(&us, "A n/a%20b 1 try").await, "code"), "lock_delay");
    until("the sources drop it", async || {
        column(&root.get("/cells").await, "cells", "held") == json!([0, 0, 0])
    })
    .await;

    us.stop().await;
    until("it is redirected", async || line(&root, &release).await.contains(" cell=us ")).await;
}

/// The stored data of a cell may have such a move.
#[virtual_time::test]
async fn a_drain_waits_for_its_holder_and_then_ends() {
    let (root, eu) = two_cells().await;
    let grant = line(&root, "A n/1 600 try").await;
    let shard = Shard { namespace: "n".to_owned(), slots: SlotRange::ALL };
    let to = root.replica.federation().unwrap().named("eu").unwrap();
    let drain = CellCommand::Drain { shard, to, only_if_free: false };
    root.replica.propose(Command::Cell(drain.into())).await.unwrap();
    assert_eq!(column(&ok(root.get("/cells").await), "moves", "phase"), json!(["draining"]));

    line(&root, &format!("R n/1 {}", field(&grant, "lease"))).await;
    let retry_window_ms = root.replica.local_view(|table| table.policy().retry_window_ms).value;
    kunci_process::sleep(Duration::from_millis(retry_window_ms)).await;

    until("the move has ended", async || root.replica.federation().unwrap().moves.is_empty()).await;
    assert_eq!(ok(eu.acquire("n%2F1", "b").await).headers["kunci-cell"], "eu");
}

#[virtual_time::test]
async fn an_http_waiter_without_a_request_id_waits_on_in_the_new_cell() {
    let (root, eu) = two_cells().await;
    let held =
        ok(root.post("/locks/n%2F1/acquire", json!({"clientId": "a", "leaseDurationMs": 600_000})).await);
    let waiter = root.post("/locks/n%2F1/acquire", json!({"clientId": "b", "waitTimeoutMs": 60_000}));
    let mover = async {
        until("it waits", async || root.get("/locks/n%2F1").await.body["queueLength"] == 1).await;
        assign(&[&root, &eu], "n", "0-1023", "eu").await;
        ok(root.release("n%2F1", &held).await);
    };

    let (granted, ()) = tokio::join!(waiter, mover);

    assert_eq!(ok(granted).body["fencingToken"].as_u64().unwrap() % 64, 1);
    assert_eq!(eu.get("/locks/n%2F1").await.body["queueLength"], 0);
}

#[virtual_time::test]
async fn a_keep_covers_the_moved_leases_of_its_session_or_fails() {
    let (root, eu) = two_cells().await;
    let begun = line(&root, &format!("B {SECRET} 600")).await;
    let id = field(&begun, "session");
    let acquire = async |name| line(&root, &format!("A {name} - try session={id} secret={SECRET}")).await;
    let (forced, kept) = (acquire("n/1").await, acquire("n/2").await);
    let ask = async |op| line(&root, &format!("{op} {id} {SECRET}")).await;
    assign(&[&root, &eu], "n", "0-1023", "eu").await;
    assert_eq!(field(&ask("K").await, "lost"), "0");

    let token: u64 = field(&forced, "token").parse().unwrap();
    ok(eu
        .post("/locks/n%2F1/force-release", json!({"fencingToken": token, "reason": "test", "now": true}))
        .await);
    assert_eq!(
        (field(&ask("K").await, "lost"), field(&ask("I").await, "tokens")),
        ("1", field(&kept, "token"))
    );

    eu.stop().await;
    assert_eq!(field(&ask("K").await, "code"), "outcome_unknown");
}

#[virtual_time::test]
async fn a_guardian_frees_moved_leases_but_skips_no_lock_delay() {
    let (root, eu) = two_cells().await;
    let begun = line(&root, &format!("B {SECRET} 600 guard={SECRET}")).await;
    for request in ["A n/plain - try", "A n/delayed - try delay=9"] {
        field(
            &line(&root, &format!("{request} session={} secret={SECRET}", field(&begun, "session"))).await,
            "token",
        );
    }
    assign(&[&root, &eu], "n", "0-1023", "eu").await;

    line(&root, &format!("G {SECRET}")).await;

    assert_eq!(column(&root.get("/locks").await, "locks", "resource"), json!(["n/delayed"]));
}

#[virtual_time::test]
async fn a_list_shows_a_moving_lock_exactly_once() {
    let (root, eu) = two_cells().await;
    ok(root.post("/locks/n%2F1/acquire", json!({"clientId": "a", "leaseDurationMs": 600_000})).await);
    let moves = async {
        for to in ["eu", "root", "eu", "root"] {
            assign(&[&root, &eu], "n", "0-1023", to).await;
        }
    };
    let lists = async {
        loop {
            let list = eu.get("/locks").await;
            assert!(
                list.body["reason"] == "moving" || column(&list, "locks", "resource") == json!(["n/1"]),
                "{}",
                list.text
            );
            // Virtual time passes only while no task can run.
            kunci_process::sleep(Duration::from_millis(1)).await;
        }
    };

    tokio::select! { () = moves => {}, () = lists => {} }
}

#[virtual_time::test]
async fn a_preview_names_what_the_move_would_wait_for_and_changes_nothing() {
    let (root, _eu) = two_cells().await;
    ok(root.acquire("n%2F1", "a").await);
    ok(root.post("/acquire", json!({"clientId": "a", "resources": ["n/2", "x"]})).await);

    let preview: Value =
        ok(root.post("/cells/preview", json!({"namespace": "n", "to": "eu"})).await).body["moves"][0].take();

    assert_eq!(
        json!([preview["live"], preview["locks"], preview["held"], preview["holders"][0]["resource"]]),
        json!([true, 2, 1, "n/2"])
    );
    assert_eq!(root.get("/cells").await.body["moves"], json!([]));
}

#[virtual_time::test]
async fn a_cancel_and_the_news_of_a_force_release_pass_through_the_old_cell() {
    let (root, eu) = two_cells().await;
    let mut holder = sent(&root, "H 3\n").await;
    holder.read_until("\n").await;
    holder.send("A n/1 600 try req=1 owner=a\n").await;
    let token: u64 = field(&holder.read_until(" req=1").await, "token").parse().unwrap();
    assign(&[&root, &eu], "n", "0-1023", "eu").await;

    assert_eq!(field(&line(&root, "C n/1 1 owner=a").await, "token"), token.to_string());
    assert!(line(&root, "C n/1 2 owner=a").await.starts_with("C C n/1 req=2 "));
    ok(eu
        .post("/locks/n%2F1/force-release", json!({"fencingToken": token, "reason": "test", "now": true}))
        .await);

    holder.read_until(&format!("L ? key=n/1 token={token} reason=forced")).await;
}
