//! Requests that travel in one batch are each admitted by their own client's rights.

use crate::foreign::access::{bearer, close, make, put, redis_as};
use crate::foreign::support::{WholeNode, token};
use kunci_harness::native_node::{Client, field, until};
use kunci_harness::virtual_time;
use serde_json::json;

/// Sends the lines in one write, and returns the code of each answer by its tag; `ok` if it is no error.
async fn codes(client: &mut Client, lines: &[&str]) -> Vec<String> {
    let tagged: Vec<_> = lines.iter().enumerate().map(|(tag, line)| format!("{line} #{tag}")).collect();
    client.say(&tagged.join("\n")).await;
    let mut codes = vec![String::new(); lines.len()];
    for _ in lines {
        let answer = client.hear().await;
        let tag: usize = answer.rsplit_once('#').unwrap().1.parse().unwrap();
        if answer.starts_with('E') { field(&answer, "code") } else { "ok" }.clone_into(&mut codes[tag]);
    }
    codes
}

async fn native_as(node: &WholeNode, caller: &str) -> Client {
    let mut client = Client::connect(node.address).await;
    assert_eq!(field(&client.ask(&format!("H 2 token={}", token(caller).reveal())).await, "caller"), caller);
    client
}

#[virtual_time::test]
async fn of_native_lines_in_one_write_only_those_without_the_right_are_refused() {
    let node = WholeNode::start().await;
    close(&node).await;
    let mut client = native_as(&node, "a").await;

    let lines =
        ["A jobs/1 30 try", "A other 30 try", "A jobs/2 30 try also=other", "C other r", "A jobs/3 30 try"];
    let codes = codes(&mut client, &lines).await;

    assert_eq!(codes, ["ok", "forbidden", "forbidden", "forbidden", "ok"]);
    drop(client);
}

#[virtual_time::test]
async fn each_acquire_of_one_write_counts_against_the_rate_and_a_cancel_does_not() {
    let node = WholeNode::start().await;
    close(&node).await;
    make(&node, "slow", json!([{"rights": ["lock"], "prefix": ""}]), json!({"requestsPerSecondMax": 2}))
        .await;
    let mut client = native_as(&node, "slow").await;
    let acquires: Vec<_> = (0..100).map(|number| format!("A r{number} 30 try")).collect();
    let lines: Vec<_> = acquires.iter().map(String::as_str).chain(["C r0 other"]).collect();

    let codes = codes(&mut client, &lines).await;

    assert_eq!([&codes[0], &codes[1], &codes[100]], ["ok"; 3]);
    assert!(codes.iter().filter(|code| *code == "rate_limited").count() > 50, "{codes:?}");
    drop(client);
}

#[virtual_time::test]
async fn in_the_trial_mode_a_batch_is_served_and_what_would_be_refused_is_recorded() {
    let node = WholeNode::start().await;
    close(&node).await;
    put(&node, "mode", json!({"mode": "trial"})).await;
    let mut client = native_as(&node, "a").await;

    assert_eq!(codes(&mut client, &["A jobs/1 30 try", "A other 30 try"]).await, ["ok"; 2]);

    let records = node
        .audited(&bearer("root"), json!({"kind": "denied", "resource": "other", "reason": "trial"}))
        .await;
    assert_eq!(records.matches(r#""reason":"trial""#).count(), 1, "{records}");
    drop(client);
}

/// On this one thread the follower reads all commands before it forwards any.
#[virtual_time::test]
async fn redis_commands_that_a_follower_forwards_together_keep_their_own_callers() {
    let [leader, follower, third] = WholeNode::three().await;
    close(&leader).await;
    let applied = async |node: &WholeNode| node.replica().await.local_view(|_| ()).revision;
    until("the follower has the rules", async || applied(&follower).await == applied(&leader).await).await;
    let mut clients = Vec::new();
    for caller in ["a", "reader", "b"] {
        clients.push((caller, redis_as(&follower, caller).await));
    }

    for (caller, client) in &mut clients {
        client.send(&format!("SET jobs/{caller} v NX PX 600000")).await;
    }

    for (caller, client) in &mut clients {
        let answer = client.answer().await;
        if *caller == "reader" {
            assert!(answer.starts_with("-NOPERM"), "{answer}");
        } else {
            assert_eq!(answer, "+OK");
            let record = json!({"kind": "granted", "resource": format!("jobs/{caller}"), "caller": caller});
            leader.audited(&bearer("root"), record).await;
        }
    }
    drop(clients);
    tokio::join!(leader.stop(), follower.stop(), third.stop());
}
