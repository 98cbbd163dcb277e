//! Many requests on one native connection: their order, waits that are left behind, and ends of every kind.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use kunci_harness::native_node::{Client, Node, field, gist, until};
use kunci_harness::virtual_time::{self, promptly};
use kunci_server::native::NativeLimits;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::time::sleep;

/// Lets another client hold `k`, and sends `lines`, which wait for it. Returns their connection, and the line that releases `k`.
async fn waits(node: &Node, lines: &str) -> (Client, String) {
    let mut holder = node.connect().await;
    let granted = holder.ask("A k 30 try req=h owner=h").await;
    let mut client = node.connect().await;
    client.say(lines).await;
    node.attached("k", lines.lines().count()).await;
    (client, format!("R k {}", field(&granted, "lease")))
}

#[virtual_time::test]
async fn a_release_hands_over_to_the_wait_at_the_head() {
    let node = Node::start().await;
    let (mut client, release) = waits(&node, "A k 30 60 req=1 #1\nA k 30 60 req=2 #2").await;
    let mut other = node.connect().await;
    other.ask(&release).await;
    let first = promptly(client.hear()).await;
    assert!(first.starts_with("A A k token=") && first.ends_with(" #1"), "{first}");
    client.hears_nothing().await;
    other.ask(&format!("R k {}", field(&first, "lease"))).await;
    let second = promptly(client.hear()).await;
    assert!(second.ends_with(" #2"), "{second}");
    assert!(field(&second, "token").parse::<u64>().unwrap() > field(&first, "token").parse().unwrap());
    node.stop().await;
}

/// With tags the answers go to the requests that they are for, as soon as they are ready.
#[virtual_time::test]
async fn a_tagged_answer_waits_for_nobody() {
    let node = Node::start().await;
    let (mut client, release) = waits(&node, "A k 30 60 req=1 #1").await;
    client.say("A k 30 0.5 req=2 #2\nA k 30 try req=3 #3\nQ k\nP").await;
    let mut answers = vec![client.hear().await, client.hear().await, client.hear().await];
    answers.sort();
    assert!(answers[0].starts_with("H A k holder=h") && answers[0].ends_with(" #3"), "{answers:?}");
    assert!(answers[1].starts_with("P P") && answers[2].starts_with("Q Q k"), "{answers:?}");
    assert_eq!(gist(&client.hear().await), "T A k req=2 #2");
    node.connect().await.ask(&release).await;
    let granted = client.hear().await;
    assert!(granted.ends_with(" #1") && field(&granted, "req") == "1", "{granted}");
    node.stop().await;
}

/// Without tags the same operation and key are answered in the order sent, whichever is ready first.
#[virtual_time::test]
async fn untagged_answers_keep_the_order_of_their_requests() {
    let node = Node::start().await;
    let (mut client, release) = waits(&node, "A k 30 60 req=1").await;
    client.say("A k 30 0.3 req=2\nA k 30 try req=3").await;
    // Other keys and operations go ahead meanwhile.
    assert!(client.ask("A other 30 try").await.starts_with("A A other"));
    sleep(Duration::from_millis(500)).await;
    client.hears_nothing().await;
    node.connect().await.ask(&release).await;
    assert_eq!(field(&client.hear().await, "req"), "1");
    assert_eq!(gist(&client.hear().await), "T A k req=2");
    assert!(client.hear().await.starts_with("H A k holder=h"));
    node.stop().await;
}

/// The same request twice: the newer call gets the answer, and the older one gets an error.
#[virtual_time::test]
async fn of_two_calls_of_one_request_the_newer_gets_the_answer() {
    let node = Node::start().await;
    let (mut client, release) = waits(&node, "A k 30 60 req=1 owner=a").await;
    client.say("A k 30 60 req=1 owner=a").await;
    let superseded = promptly(client.hear()).await;
    assert!(superseded.starts_with("E A k code=superseded applied=unknown req=1"), "{superseded}");
    // And on another connection.
    let mut newer = node.connect().await;
    newer.say("A k 30 60 req=1 owner=a").await;
    assert!(client.hear().await.starts_with("E A k code=superseded"));
    node.attached("k", 1).await;
    node.connect().await.ask(&release).await;
    assert!(newer.hear().await.starts_with("A A k token="));
    client.hears_nothing().await;
    node.stop().await;
}

/// L3 (gone waiters leave): a waiter whose connection ends is skipped at once, and dropped after its grace period.
#[virtual_time::test]
async fn a_client_that_goes_away_is_passed_over_and_its_place_is_kept_for_a_while() {
    let node = Node::start().await;
    node.change_policy(r#""waiterGraceMs":1500"#).await;
    let (client, release) = waits(&node, "A k 30 60 req=1 owner=a").await;
    let mut behind = node.connect().await;
    behind.say("A k 30 60 req=2 owner=b").await;
    node.attached("k", 2).await;
    drop(client);
    node.attached("k", 1).await;
    node.connect().await.ask(&release).await;
    let granted = promptly(behind.hear()).await;
    assert_eq!(field(&granted, "req"), "2");
    until("the absent waiter is dropped", async || behind.ask("Q k").await.contains(" queue=0 ")).await;
    let late = behind.ask("A k 30 60 req=1 owner=a").await;
    assert_eq!(gist(&late), "C A k req=1 repeated=true");
    node.stop().await;
}

/// A client that returns resumes its place, on any connection.
#[virtual_time::test]
async fn a_client_that_comes_back_takes_up_its_place() {
    let node = Node::start().await;
    let (client, release) = waits(&node, "A k 30 60 req=1 owner=a").await;
    let mut behind = node.connect().await;
    behind.say("A k 30 60 req=2 owner=b").await;
    node.attached("k", 2).await;
    drop(client);
    node.attached("k", 1).await;
    let mut back = node.connect().await;
    back.say("A k 30 60 req=1 owner=a").await;
    node.attached("k", 2).await;
    node.connect().await.ask(&release).await;
    assert_eq!(field(&promptly(back.hear()).await, "req"), "1");
    behind.hears_nothing().await;
    node.stop().await;
}

/// Requests that nobody read yet don't hide that their client is gone.
#[virtual_time::test]
async fn unread_requests_dont_hide_that_their_client_is_gone() {
    let node = Node::start_with(NativeLimits { in_flight_max: 20, ..NativeLimits::default() }).await;
    let (mut client, release) = waits(&node, "A k 30 60 req=1 owner=a").await;
    // As many waits as may be in progress, and more behind them that nobody reads.
    let waits: String = (0..19).map(|number| format!("A k 30 60 owner=a #{number}\n")).collect();
    let unread = "Q a/key/of/usual/length\n".repeat((64 << 10) / 24);
    client.send(format!("{waits}{unread}").as_bytes()).await;
    node.attached("k", 20).await;
    drop(client);
    promptly(node.attached("k", 0)).await;
    let mut other = node.connect().await;
    other.say("A k 30 60 req=c owner=c").await;
    node.attached("k", 1).await;
    node.connect().await.ask(&release).await;
    assert_eq!(field(&promptly(other.hear()).await, "req"), "c");
    node.stop().await;
}

/// After a half-close, the node treats the client's waiters as disconnected, sends the answers that are decided, and closes.
#[virtual_time::test]
async fn after_a_half_close_what_is_decided_is_answered_and_what_waits_is_detached() {
    let node = Node::start().await;
    let (mut client, _release) = waits(&node, "A k 30 60 req=1 owner=a").await;
    client.say("A free 30 try req=2 #2\nA k 30 60 req=3 owner=a #3\nA k 30 60 #4\nQ k #5").await;
    client.send(b"P #6\nP #7").await;
    client.stream.shutdown().await.unwrap();
    let mut answers = client.hear_all().await;
    answers.sort();
    assert_eq!(answers.len(), 3, "{answers:?}");
    assert!(answers[0].starts_with("A A free token=") && answers[0].ends_with(" #2"), "{answers:?}");
    assert!(answers[1].ends_with(" #6") && answers[2].starts_with("Q Q k held=true"), "{answers:?}");
    node.attached("k", 0).await;
    // Waiters with a request id from the client keep their places for the waiter grace. One with a generated id leaves at once,
    // since its client can't resume it.
    let mut other = node.connect().await;
    until("two places are kept", async || other.ask("Q k").await.contains(" queue=2 ")).await;
    assert!(node.is_held("free").await);
    node.stop().await;
}

/// `printf 'A k 30 try\nQ k\n' | nc -N host 7400`
#[virtual_time::test]
async fn lines_from_a_pipe_are_all_answered() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    let lines: String = (0..2_000).map(|number| format!("A k{number} 30 try #{number}\n")).collect();
    client.send(lines.as_bytes()).await;
    client.stream.shutdown().await.unwrap();
    let answers = client.hear_all().await;
    assert_eq!(answers.len(), 2_000);
    assert!(answers.iter().all(|answer| answer.starts_with("A A k")));
    node.stop().await;
}

/// A node that stops sends waiters an error, and still sends the responses that are in progress.
#[virtual_time::test]
async fn a_stopping_node_answers_its_waiters_with_outcome_unknown() {
    let node = Node::start().await;
    let (mut client, _) = waits(&node, "A k 30 60 req=1 owner=a").await;
    client.say("Q k").await;
    node.stop.cancel();
    let mut answers = client.hear_all().await;
    answers.sort();
    assert_eq!(answers.len(), 2, "{answers:?}");
    assert!(answers[0].starts_with("E A k code=outcome_unknown applied=unknown"), "{answers:?}");
    assert_eq!(field(&answers[0], "req"), "1");
    node.stop().await;
}

/// Many renewals in one write become one log entry, and many statuses one read of the lock table. Each gets its own answer.
#[virtual_time::test]
async fn pipelined_renewals_share_log_entries_and_each_request_gets_its_own_response() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    let mut renewals = String::new();
    for number in 0..300 {
        let granted = client.ask(&format!("A k{number} 30 try")).await;
        renewals.push_str(&format!("N k{number} {}\n", field(&granted, "lease")));
    }
    renewals.push_str("N k0 AAAAAAAAAAAAAAAAAAAAAA\nN k1 AAAAAAAAAAAAAAAAAAAAAA 0.5 #7\n");
    client.say(&renewals).await;
    let mut entries = BTreeSet::new();
    for number in 0..302 {
        let answer = client.hear().await;
        let is_right = match number {
            300 => answer.starts_with("E N k0 code=unknown_lease"),
            301 => {
                answer.starts_with("E N k1 code=out_of_policy")
                    || answer.starts_with("E N k1 code=unknown_lease")
            }
            _ => answer.starts_with(&format!("N N k{number} ttl_ms=")),
        };
        assert!(is_right, "{answer}");
        entries.insert(field(&answer, "at").split('.').next().unwrap().to_owned());
    }
    assert!(entries.len() <= 4, "{} entries for 302 renewals", entries.len());

    let statuses: String = (0..300).map(|number| format!("Q k{number} #{number}\n")).collect();
    client.say(&statuses).await;
    for number in 0..300 {
        let answer = client.hear().await;
        let wanted = format!("Q Q k{number} held=true holder=conn-");
        assert!(answer.starts_with(&wanted) && answer.ends_with(&format!(" #{number}")), "{answer}");
    }
    node.stop().await;
}

/// Calls begin in the order of their lines, even where some of them could be batched.
#[virtual_time::test]
async fn a_renewal_before_a_release_isnt_overtaken_by_it() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    for _ in 0..20 {
        let granted = client.ask("A k 30 try").await;
        let lease = field(&granted, "lease");
        client.say(&format!("N k {lease}\nR k {lease}")).await;
        let mut gists = [gist(&client.hear().await), gist(&client.hear().await)];
        gists.sort();
        assert_eq!(gists, ["N N k", "R R k"]);
    }
    node.stop().await;
}

/// When an operator ends a lease, only the connection that last acquired or renewed it is notified, at once.
#[virtual_time::test]
async fn a_forced_release_is_told_to_the_connection_that_has_the_lease() {
    let node = Node::start().await;
    let force = async |token: &str| {
        let token = kunci_types::FencingToken::presented(token.parse().unwrap()).unwrap();
        let forced = kunci_api::wire::Forced { token, reason: kunci_types::Reason::parse("stuck").unwrap() };
        let resource = kunci_api::wire::resource("k").unwrap();
        node.service
            .force_release(
                resource,
                forced,
                (kunci_api::wire::ForceMode::Now, kunci_server::service::ForcedData::Kept),
                &kunci_server::service::CallSource::default(),
            )
            .await
            .unwrap();
    };
    let (mut holder, mut other) = (node.connect().await, node.connect().await);
    for client in [&mut holder, &mut other] {
        assert!(client.ask("H 2").await.starts_with("W H version=2 "));
    }
    other.ask("A l 30 try owner=b").await;
    let first = holder.ask("A k 3600 try owner=a").await;
    force(field(&first, "token")).await;
    let news = promptly(holder.hear()).await;
    assert_eq!(gist(&news), format!("L ? key=k token={} reason=forced", field(&first, "token")));
    // Each end is reported once, and a holder's own release isn't reported.
    let released = holder.ask("A k 3600 try owner=a").await;
    assert_eq!(gist(&holder.ask(&format!("R k {}", field(&released, "lease"))).await), "R R k");

    let second = holder.ask("A k 3600 try owner=a").await;
    drop(holder);
    let mut again = node.connect().await;
    again.ask("H 2").await;
    again.ask(&format!("N k {}", field(&second, "lease"))).await;
    force(field(&second, "token")).await;
    let news = promptly(again.hear()).await;
    assert!(news.contains("reason=forced") && !news.contains(field(&second, "lease")), "{news}");
    other.hears_nothing().await;
    // A client that hasn't announced support for these notifications gets none, because it would take one for an answer.
    let mut old = node.connect().await;
    let third = old.ask("A k 30 try owner=a").await;
    force(field(&third, "token")).await;
    old.hears_nothing().await;
    node.stop().await;
}
