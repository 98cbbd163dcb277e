//! Sessions whose leases have moved: what a keep costs, what a dead cell costs, and what the end of a session reports.
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use super::moves::{SECRET, field, line};
use super::{Node, assign, column, join, ok, sent, two_cells};
use kunci_core::LockTable;
use kunci_harness::virtual_time;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A session in the root with a lease on each name. Returns its id and the grants.
async fn session_with<const N: usize>(root: &Node, ttl_s: u64, names: [&str; N]) -> (String, Vec<String>) {
    let id = field(&line(root, &format!("B {SECRET} {ttl_s}")).await, "session").to_owned();
    let mut grants = Vec::new();
    for name in names {
        grants.push(line(root, &format!("A {name} - try session={id} secret={SECRET}")).await);
    }
    (id, grants)
}

fn entry_of(answer: &str) -> u64 {
    field(answer, "at").split('.').next().unwrap().parse().unwrap()
}

#[virtual_time::test]
async fn a_keep_is_one_command_again_after_the_leases_have_moved_away_and_back() {
    const LEASES: u64 = 10_000;
    let (root, eu) = two_cells().await;
    let (id, _) = session_with(&root, 600, []).await;
    let acquire = |number| format!("A n/{number} - try req=r{number} session={id} secret={SECRET}\n");
    for first in (0..LEASES).step_by(500) {
        let lines: String = (first..first + 500).map(acquire).collect();
        sent(&root, &lines).await.read_until(&format!("req=r{} ", first + 499)).await;
    }
    let in_sessions = || root.replica.local_view(LockTable::session_lease_count).value;
    assert_eq!(in_sessions(), LEASES);
    for to in ["eu", "root"] {
        let asked = json!({"namespace": "n", "to": to});
        super::until("the move begins", async || root.post("/cells/move", asked.clone()).await.status == 200)
            .await;
        for node in [&root, &eu] {
            let is_done = |view: &kunci_core::cell::Federation| {
                view.moves.is_empty()
                    && view.placements.of("n").iter().all(|one| view.name_of(one.cell) == to)
            };
            node.replica
                .federation_changes()
                .wait_for(|view| view.as_deref().is_some_and(is_done))
                .await
                .unwrap();
        }
    }
    assert_eq!(in_sessions(), 0);
    let keep = async || line(&root, &format!("K {id} {SECRET}")).await;

    assert_eq!(field(&keep().await, "lost"), "0");

    assert_eq!(in_sessions(), LEASES);
    assert!(!root.replica.local_view(LockTable::has_moved_leases).value);
    let first = entry_of(&keep().await);
    for _ in 0..9 {
        keep().await;
    }
    // With renewals each keep would take at least two entries. The leader may add a few of its own.
    let entries = entry_of(&keep().await) - first;
    assert!(entries < 20, "ten keeps took {entries} entries");
}

#[virtual_time::test]
async fn a_keep_does_not_need_the_cell_of_a_lease_that_was_released_or_transferred() {
    let (root, eu) = two_cells().await;
    let (id, grants) = session_with(&root, 600, ["z/1", "n/1", "n/2", "n/3"]).await;
    assign(&[&root, &eu], "n", "0-1023", "eu").await;
    assert!(line(&root, &format!("R n/1 {}", field(&grants[1], "lease"))).await.starts_with("R R "));
    field(&line(&root, &format!("X n/2 {} owner=heir", field(&grants[2], "lease"))).await, "token");
    ok(root.post("/locks/n%2F3/release", json!({"leaseId": field(&grants[3], "lease")})).await);

    eu.stop().await;

    assert_eq!(field(&line(&root, &format!("K {id} {SECRET}")).await, "lost"), "3");
    assert_eq!(field(&line(&root, &format!("I {id} {SECRET}")).await, "tokens"), field(&grants[0], "token"));
}

#[virtual_time::test]
async fn a_dead_cell_costs_a_session_only_the_leases_in_it() {
    const TTL: Duration = Duration::from_secs(5);
    let ((root, eu), us) = tokio::join!(two_cells(), Node::start());
    join(&root, "us", &us).await;
    assign(&[&root, &us], "us", "0-1023", "us").await;
    let (id, grants) = session_with(&root, TTL.as_secs(), ["z/1", "u/1", "n/1"]).await;
    let ask = async |op| line(&root, &format!("{op} {id} {SECRET}")).await;
    let mut answered_at = Instant::now();
    for (namespace, node, cell) in [("n", &eu, "eu"), ("u", &us, "us")] {
        assign(&[&root, node], namespace, "0-1023", cell).await;
        answered_at = Instant::now();
        assert_eq!(field(&ask("K").await, "lost"), "0");
    }

    eu.stop().await;

    assert_eq!(field(&ask("K").await, "code"), "outcome_unknown", "a short outage costs no lease");
    let kept = loop {
        let answer = ask("K").await;
        if answer.starts_with("K K ") {
            break answer;
        }
        assert!(answered_at.elapsed() < TTL, "the holder has lost all its locks: {answer}");
        sleep(TTL / 20).await;
    };
    assert_eq!(field(&kept, "lost"), "1");
    let healthy = [field(&grants[0], "token"), field(&grants[1], "token")].join(",");
    assert_eq!(field(&ask("I").await, "tokens"), healthy);
}

#[virtual_time::test]
async fn the_end_of_a_session_fails_and_names_the_leases_that_it_could_not_end() {
    for (verb, body) in
        [("force-end", json!({"reason": "stuck", "now": true})), ("end", json!({"secret": SECRET}))]
    {
        let (root, eu) = two_cells().await;
        let (id, grants) = session_with(&root, 600, ["z/1", "n/1"]).await;
        assign(&[&root, &eu], "n", "0-1023", "eu").await;
        eu.stop().await;

        let ended = root.post(&format!("/sessions/{id}/{verb}"), body).await;

        assert!(ended.is(409, "change_in_progress"), "{}", ended.text);
        let named = format!("n/1 with token {}", field(&grants[1], "token"));
        assert!(ended.text.contains(&named) && !ended.text.contains("z/1"), "{}", ended.text);
        assert_eq!(ok(root.get("/locks/z%2F1").await).body["held"], false);
    }
}

#[virtual_time::test]
async fn the_session_of_a_moved_lease_is_found_by_its_resource_and_ended_with_it() {
    let (root, eu) = two_cells().await;
    let (id, _) = session_with(&root, 600, ["n/1"]).await;
    assign(&[&root, &eu], "n", "0-1023", "eu").await;

    assert_eq!(column(&ok(eu.get("/sessions?resource=n%2F1").await), "sessions", "sessionId"), json!([id]));
    ok(eu.post(&format!("/sessions/{id}/force-end"), json!({"reason": "stuck", "now": true})).await);

    assert_eq!(ok(eu.get("/locks/n%2F1").await).body["held"], false);
}

#[virtual_time::test]
async fn the_end_of_a_session_waits_for_its_moved_lease_which_stays_closed_through_another_move() {
    let (root, eu) = two_cells().await;
    let (id, grants) = session_with(&root, 600, ["n/1"]).await;
    assign(&[&root, &eu], "n", "0-1023", "eu").await;

    let mut ending =
        root.sent("POST", &format!("/sessions/{id}/force-end"), &json!({"reason": "stuck"})).await;
    kunci_harness::http_node::until("it is forced", async || {
        eu.get("/locks/n%2F1").await.body["held"] == false
    })
    .await;
    assign(&[&root, &eu], "n", "0-1023", "root").await;

    assert!(eu.acquire("n%2F1", "b").await.is(409, "lock_delay"));
    root.post("/locks/n%2F1/release", json!({"leaseId": field(&grants[0], "lease")})).await;
    ok(ending.reply().await);
    ok(eu.acquire("n%2F1", "b").await);
}
