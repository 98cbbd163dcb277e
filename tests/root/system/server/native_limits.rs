//! Clients of the native protocol that misbehave: too much, too slow, wrong, or gone.

use kunci_harness::native_node::{Node, field, until};
use kunci_harness::{HANG, finished};
use kunci_server::native::NativeLimits;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep};

/// Each broken line is answered; the eighth is the last.
#[tokio::test]
async fn a_peer_that_speaks_something_else_is_closed_after_eight_lines() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    client.say("h ello\nwho is there?\nA k x 0 #5\nQ\nQ k\nA k 600 try owner=%0A").await;
    let mut answers = Vec::new();
    for _ in 0..6 {
        answers.push(client.hear().await);
    }
    assert!(answers[0].starts_with("E ? code=invalid applied=no detail="), "{answers:?}");
    assert!(answers.iter().any(|answer| answer.starts_with("E A k code=invalid applied=no field=lease_s")));
    client.say("1\n2\n3\n4").await;
    for _ in 0..3 {
        assert!(client.hear().await.starts_with("E ? code=invalid"));
    }
    assert!(client.hear().await.starts_with("E ? code=invalid"));
    assert_eq!(client.hear_all().await, [""; 0]);
    node.stop().await;
}

/// A web page can make a browser send HTTP to any address, with native protocol lines in the body. The node must not run them.
#[tokio::test]
async fn nothing_behind_the_head_of_an_http_request_is_taken() {
    let node = Node::start().await;
    let beginnings = [
        ("POST / HTTP/1.1", "HTTP/1.1 400 Bad Request"),
        ("Host: 127.0.0.1:7400", "E ? code=invalid applied=no detail=this%20address%20speaks"),
        ("P\nPOST / HTTP/1.1", "P P"),
    ];
    for (head, answered) in beginnings {
        let mut client = node.connect().await;
        client.say(&format!("{head}\nContent-Length: 20\n\nA k 600 try\nP")).await;
        let answers = client.hear_all().await;
        assert!(answers[0].starts_with(answered), "{head}: {answers:?}");
        assert!(!answers.iter().any(|answer| answer.starts_with("A ")), "{head}: {answers:?}");
    }
    assert!(!node.is_held("k").await);
    node.stop().await;
}

#[tokio::test]
async fn a_line_too_long_is_refused_before_it_is_kept_and_the_next_one_is_read() {
    let node = Node::start_with(NativeLimits { line_within: 2 * HANG, ..NativeLimits::default() }).await;
    let mut client = node.connect().await;
    client.send(&[b"x ", &[b'x'; 9_000][..]].concat()).await;
    assert!(
        client.hear().await.starts_with("E ? code=invalid applied=no detail=the%20line%20is%20too%20long")
    );
    client.send(b"\nP #1\n").await;
    assert!(client.hear().await.ends_with(" #1"));

    let mut endless = node.connect().await;
    endless.send(b"x ").await;
    let cut = finished(async {
        while endless.stream.write_all(&[b'x'; 4_096]).await.is_ok() {
            sleep(Duration::from_millis(1)).await;
        }
    });
    cut.await;
    node.stop().await;
}

#[tokio::test]
async fn half_a_line_is_closed_after_its_time_however_slowly_it_goes_on() {
    let node =
        Node::start_with(NativeLimits { line_within: Duration::from_millis(400), ..NativeLimits::default() })
            .await;
    let mut client = node.connect().await;
    let mut line = b"A orders/".iter().chain(&[b'4'; 400]);
    while let Some(byte) = line.next()
        && client.stream.write_all(&[*byte]).await.is_ok()
    {
        sleep(Duration::from_millis(50)).await;
    }
    assert!(line.next().is_some(), "the connection stayed open for as long as the line went on");
    assert_eq!(client.hear_all().await, [""; 0]);
    node.stop().await;
}

/// Each packet ends one line and begins the next. The timeout for an incomplete line must start again with each line.
#[tokio::test]
async fn lines_that_come_in_pieces_have_each_a_time_of_their_own() {
    let node =
        Node::start_with(NativeLimits { line_within: Duration::from_secs(4), ..NativeLimits::default() })
            .await;
    let mut client = node.connect().await;
    client.send(b"P").await;
    for _ in 0..25 {
        sleep(Duration::from_millis(200)).await;
        client.send(b"\nP").await;
        assert!(client.hear().await.starts_with("P P"));
    }
    node.stop().await;
}

/// An active wait is never taken for idle.
#[tokio::test]
async fn an_idle_connection_is_closed_and_one_that_waits_is_not() {
    const IDLE: Duration = Duration::from_secs(4);
    let node = Node::start_with(NativeLimits { idle_within: IDLE, ..NativeLimits::default() }).await;
    let began = Instant::now();
    let mut holder = node.connect().await;
    let held = holder.ask("A k 600 try").await;
    let mut waiting = node.connect().await;
    waiting.say("A k 600 600").await;
    assert_eq!(holder.hear_all().await, [""; 0]);
    assert!(began.elapsed() >= IDLE, "{:?}", began.elapsed());
    sleep(Duration::from_millis(1_000)).await;
    let mut other = node.connect().await;
    other.ask(&format!("R k {}", field(&held, "lease"))).await;
    assert!(waiting.hear().await.starts_with("A A k token="));
    node.stop().await;
}

/// At its limit of requests in flight, the node stops reading a connection. Further requests wait in the socket.
#[tokio::test]
async fn beyond_its_requests_in_flight_a_connection_isnt_read() {
    let node = Node::start_with(NativeLimits { in_flight_max: 2, ..NativeLimits::default() }).await;
    let mut holder = node.connect().await;
    let held = holder.ask("A k 600 try").await;
    let mut client = node.connect().await;
    client.say("A k 600 600 #1\nA k 600 0.5 #2\nP #3").await;
    assert!(client.hear().await.starts_with("T A k"));
    assert!(client.hear().await.ends_with(" #3"));
    holder.ask(&format!("R k {}", field(&held, "lease"))).await;
    assert!(client.hear().await.ends_with(" #1"));
    node.stop().await;
}

/// More answers than the node may buffer for a connection become ready at once, and are sent in one write.
#[tokio::test]
async fn a_connection_is_read_again_after_many_answers_at_once() {
    let (node, name) = (Node::start().await, "k".repeat(200));
    let (mut holder, mut client) = (node.connect().await, node.connect().await);
    holder.ask(&format!("A {name} 600 try")).await;
    // Their answers wait for that of the first request.
    let tries = format!("\nA {name} 30 try").repeat(300);
    client.say(&format!("A {name} 30 1{tries}")).await;
    for _ in 0..=300 {
        client.hear().await;
    }
    assert!(client.ask("P").await.starts_with("P P"));
    node.stop().await;
}

/// A client that never reads its answers is cut off, and nobody else is held up by it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_never_reads_is_cut_off() {
    let limits = NativeLimits { write_within: Duration::from_millis(500), ..NativeLimits::default() };
    let node = Node::start_with(limits).await;
    let mut holder = node.connect().await;
    let renew = format!("N k {}", field(&holder.ask("A k 600 try").await, "lease"));
    let mut deaf = node.connect().await;
    let lines: String =
        (0..500).map(|number| format!("Q some/key\nA deaf/{number} 60 try #{number}\n")).collect();
    let cut = async {
        // Its own writes fail once the server has given it up.
        while deaf.stream.write_all(lines.as_bytes()).await.is_ok() {
            assert!(holder.ask(&renew).await.starts_with("N N k"));
        }
    };
    finished(cut).await;
    assert!(holder.ask("P").await.starts_with("P P"));
    node.stop().await;
}

/// A connection over the limit gets an error, and there is room again when another one ends.
#[tokio::test]
async fn a_connection_too_many_is_refused_politely() {
    let node = Node::start_with(NativeLimits { connections_max: 2, ..NativeLimits::default() }).await;
    let (mut first, mut second) = (node.connect().await, node.connect().await);
    assert!(first.ask("P").await.starts_with("P P") && second.ask("P").await.starts_with("P P"));
    let mut third = node.connect().await;
    let refused = third.ask("P").await;
    assert!(refused.starts_with("E ? code=overloaded applied=no retry_ms=1000"), "{refused}");
    assert_eq!(third.hear_all().await, [""; 0]);
    drop(second);
    until("there is room again", async || {
        let mut again = node.connect().await;
        again.ask("P").await.starts_with("P P")
    })
    .await;
    node.stop().await;
}
