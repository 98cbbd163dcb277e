//! Tests of a connection's rules and limits, on a paused clock.

use super::FakeNode;
use crate::redis::limits::{ADMITTED_WITHIN, COMMAND_WITHIN, QUEUED_MAX, WATCHES_MAX, WRITE_WITHIN};
use kunci_process::{now, since, sleep};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Ends when every task waits.
async fn settle() {
    sleep(Duration::from_millis(50)).await;
}

#[tokio::test(start_paused = true)]
async fn a_stranger_can_only_greet_and_not_for_long() {
    let node = FakeNode::default();
    node.fixture().required_token = Some("right");
    let (mut client, began) = (node.connect(), now());
    for command in ["PING", "GET k", "SCRIPT LOAD return", "INFO", "SUBSCRIBE c"] {
        assert_eq!(client.ask(command).await, "-NOAUTH Authentication required.", "{command}");
    }
    sleep(ADMITTED_WITHIN / 2).await;
    assert_eq!(client.ask("RESET").await, "+RESET");
    assert_eq!((client.answer().await, since(began).as_secs()), ("closed".into(), ADMITTED_WITHIN.as_secs()));
    let large = format!("ECHO {}", "a".repeat(20_000));
    assert!(
        node.connect().ask(&large).await.starts_with("-ERR Protocol error: a command of more than 16384")
    );
    assert!(node.connect().ask(&format!("AUTH right; {large}")).await.starts_with("+OK; aaa"));
    assert_eq!(node.asked(), "");
}

#[tokio::test(start_paused = true)]
async fn a_token_admits_until_reset_and_five_wrong_ones_end_the_connection() {
    let node = FakeNode::default();
    node.fixture().required_token = Some("right");
    let mut client = node.connect();
    assert!(
        client.ask("HELLO 3 AUTH default right").await.starts_with("%7 server redis version 7.0.0 proto :3")
    );
    sleep(2 * ADMITTED_WITHIN).await;
    assert!(client.ask("AUTH wrong; GET k").await.ends_with("disabled.; _"));
    assert_eq!(client.ask("RESET; GET k").await, "+RESET; -NOAUTH Authentication required.");
    assert!(client.ask("AUTH a; AUTH b; AUTH c; AUTH d; AUTH right").await.ends_with("disabled.; closed"));
}

#[tokio::test(start_paused = true)]
async fn a_command_that_trickles_is_cut_off_and_a_silent_client_is_not() {
    let node = FakeNode::default();
    let (mut slow, mut silent, began) = (node.connect(), node.connect(), now());
    slow.0.write_all(b"*2\r\n$3\r\nGET\r\n$900\r\n").await.unwrap();
    while slow.0.write_all(b"k").await.is_ok() {
        sleep(Duration::from_secs(1)).await;
    }
    assert!((COMMAND_WITHIN..COMMAND_WITHIN + Duration::from_secs(2)).contains(&since(began)));
    sleep(DAY).await;
    assert_eq!(silent.ask("PING").await, "+PONG");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_no_answers_is_read_no_more_and_cut_off() {
    let (mut client, began) = (FakeNode::default().connect(), now());
    let (command, mut sent) = (format!("*2\r\n$4\r\nECHO\r\n$1000\r\n{}\r\n", "a".repeat(1_000)), 0);
    while client.0.write_all(command.as_bytes()).await.is_ok() {
        sent += 1;
        assert!(sent < 300, "the server keeps answers without a bound");
    }
    assert_eq!(since(began).as_secs(), WRITE_WITHIN.as_secs());
}

#[tokio::test(start_paused = true)]
async fn commands_before_a_bad_frame_are_answered() {
    let mut client = FakeNode::default().connect();
    client.0.write_all(b"*1\r\n$4\r\nPING\r\nPING\r\n").await.unwrap();
    assert_eq!(client.answer().await, "+PONG");
    assert_eq!(client.answer().await, "-ERR Protocol error: expected '*', got 'P'");
    assert_eq!(client.answer().await, "closed");
}

#[tokio::test(start_paused = true)]
async fn a_signal_goes_to_one_waiter_and_never_to_one_that_has_left() {
    let node = FakeNode::default();
    let (mut left, mut waiter) = (node.connect(), node.connect());
    left.send("BLPOP signal 0").await;
    settle().await;
    waiter.send("BLPOP other signal 0; PING").await;
    sleep(DAY).await;
    drop(left);
    let mut pusher = node.connect();
    assert_eq!(pusher.ask("RPUSH signal one two").await, ":2");
    assert_eq!((waiter.answer().await, waiter.answer().await), ("*2 signal one".into(), "+PONG".into()));
    let mut left_at_once = node.connect();
    left_at_once.send("BLPOP signal 0").await;
    drop(left_at_once);
    settle().await;
    let began = now();
    assert_eq!(pusher.ask("BLPOP signal 1.5; BLPOP signal 1.5").await, "*2 signal two; *-1");
    assert_eq!(since(began).as_millis() / 100, 15);
}

#[tokio::test(start_paused = true)]
async fn a_signal_costs_one_request_however_many_wait_and_every_waiter_gets_one() {
    let node = FakeNode::default();
    let (mut pusher, mut waiters) = (node.connect(), [(); 50].map(|()| node.connect()));
    for waiter in &mut waiters {
        waiter.send("BLPOP signal 0").await;
    }
    settle().await;
    node.asked();
    pusher.ask("LPUSH signal 1").await;
    settle().await;
    assert_eq!(node.asked(), "write write");
    for _ in 0..7 {
        pusher.ask("LPUSH signal 1 1 1 1 1 1 1").await;
    }
    for waiter in &mut waiters {
        assert_eq!(waiter.answer().await, "*2 signal 1");
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_gets_every_message_or_is_cut_off() {
    let node = FakeNode::default();
    let (mut old, mut new) = (node.connect(), node.connect());
    assert_eq!(old.ask("SUBSCRIBE c; PING").await, "*3 subscribe c :1; *2 pong ");
    assert!(old.ask("GET k").await.starts_with("-ERR Can't execute 'get'"));
    assert!(new.ask("HELLO 3; SUBSCRIBE c; GET k").await.ends_with(">3 subscribe c :1; _"));
    sleep(DAY).await;
    node.connect().ask("SET c no; PUBLISH c 0; PUBLISH c 0").await;
    for _ in 0..2 {
        assert_eq!(
            (old.answer().await, new.answer().await),
            ("*3 message c 0".into(), ">3 message c 0".into())
        );
    }
    assert_eq!(old.ask("UNSUBSCRIBE; PUBLISH c 1; PING").await, "*3 unsubscribe c :0; :1; +PONG");
    node.fixture().watches.clear();
    assert_eq!((new.answer().await, new.answer().await), (">3 message c 1".into(), "closed".into()));
}

#[tokio::test(start_paused = true)]
async fn a_pattern_gets_each_message_of_a_script_and_counts_until_its_client_leaves() {
    let node = FakeNode::default();
    let (mut listener, mut client) = (node.connect(), node.connect());
    assert_eq!(
        listener.ask("PSUBSCRIBE a:[12]; SUBSCRIBE b").await,
        "*3 psubscribe a:[12] :1; *3 subscribe b :2"
    );
    let script = "return {redis.call('publish', 'a:3', 'no'), redis.call('publish', 'a:1', 'x'), redis.call('publish', 'a:1', 'y')}";
    assert_eq!(client.eval(script, "0").await, "*3 :0 :1 :1");
    assert_eq!(
        [listener.answer().await, listener.answer().await],
        ["*4 pmessage a:[12] a:1 x", "*4 pmessage a:[12] a:1 y"]
    );
    let counts = "PUBSUB NUMPAT; PUBSUB NUMSUB b a:1; PUBSUB CHANNELS";
    assert_eq!(client.ask(counts).await, ":1; *4 b :1 a:1 :0; *1 b");
    drop(listener);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(client.ask(counts).await, ":0; *4 b :0 a:1 :0; *0");
}

#[tokio::test(start_paused = true)]
async fn no_answer_repeats_a_value_without_limit() {
    let mut client = FakeNode::default().connect();
    client.ask(&format!("SET k {}; SADD s a", "a".repeat(16_000))).await;
    for asked in [
        format!("MGET{}", " k".repeat(70)),
        format!("MULTI; {}EXEC", "GET k; ".repeat(70)),
        "SRANDMEMBER s -999999999".into(),
    ] {
        assert!(client.ask(&asked).await.contains("more than 1048576 bytes"), "{asked}");
    }
    assert!(client.ask(&format!("APPEND k {}", "a".repeat(385))).await.contains("expected at most 16384"));
}

#[tokio::test(start_paused = true)]
async fn channels_and_queued_commands_are_bounded() {
    let node = FakeNode::default();
    let channels: Vec<String> = (0..=WATCHES_MAX).map(|number| format!("SUBSCRIBE {number}")).collect();
    let answers = node.connect().ask(&channels.join("; ")).await;
    assert!(
        answers.contains(&format!(":{WATCHES_MAX}; -ERR kunci: a connection can SUBSCRIBE")),
        "{answers}"
    );
    let answers = node.connect().ask(&format!("MULTI; {}EXEC", "PING; ".repeat(QUEUED_MAX + 1))).await;
    assert_eq!((answers.matches("+QUEUED").count(), answers.contains("-EXECABORT")), (QUEUED_MAX, true));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_ends_idle_and_waiting_connections() {
    let node = FakeNode::default();
    let (mut idle, mut waiter, began) = (node.connect(), node.connect(), now());
    waiter.send("BLPOP signal 0").await;
    settle().await;
    node.fixture().stop.cancel();
    assert_eq!([idle.answer().await, waiter.answer().await], ["closed"; 2]);
    assert!(since(began) < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn every_command_that_the_protocol_lists_is_known_and_flushing_is_off() {
    let node = FakeNode::default();
    for name in node.connect().ask("COMMAND LIST").await.split(' ').skip(1) {
        assert!(!node.connect().ask(name).await.contains("unknown"), "{name}");
    }
    for command in ["FLUSHDB", "FLUSHALL ASYNC", "SCRIPT FLUSH"] {
        assert!(node.connect().ask(command).await.contains("--redis-flush"), "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscription_to_redis_own_notifications_is_refused() {
    let node = FakeNode::default();
    for command in [
        "SUBSCRIBE a __keyspace@0__:x",
        "SUBSCRIBE __redis__:invalidate",
        "PSUBSCRIBE __keyevent@*__:expired",
        "PSUBSCRIBE __key*__:*",
        "PSUBSCRIBE *keyspace*",
    ] {
        assert!(node.connect().ask(command).await.starts_with("-ERR kunci: no notifications"), "{command}");
    }
    for command in ["SUBSCRIBE __key", "PSUBSCRIBE *", "PSUBSCRIBE __mine*"] {
        assert!(node.connect().ask(command).await.ends_with(":1"), "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn attempts_to_take_a_key_are_slowed_down_after_its_notifications_were_refused() {
    let node = FakeNode::default();
    let seconds_of_100_attempts = async |key: &str| {
        let (mut client, began) = (node.connect(), now());
        for _ in 0..100 {
            client.ask(&format!("SET {key} a NX")).await;
        }
        since(began).as_secs()
    };
    node.connect().ask("PSUBSCRIBE __keyspace*:jobs:1").await;
    assert_eq!([seconds_of_100_attempts("jobs:1").await, seconds_of_100_attempts("jobs:2").await], [4, 0]);
    sleep(DAY).await;
    assert_eq!(seconds_of_100_attempts("jobs:1").await, 0);
}

#[tokio::test(start_paused = true)]
async fn repeated_refusals_are_slowed_down_until_the_client_writes() {
    let mut client = FakeNode::default().connect();
    for refused in [
        "XADD s 1",
        &format!("GET {}", "k".repeat(1_025)),
        "EVAL return(math.max(0,redis.call('pttl','free'))) 0",
    ] {
        let began = now();
        client.ask("SET k a").await;
        client.ask(refused).await;
        assert!(since(began) < Duration::from_millis(10));
        for _ in 0..100 {
            client.ask(refused).await;
        }
        assert_eq!(since(began).as_secs(), 4, "{refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_command_has_a_row_of_fairness() {
    let calls = include_str!("../../../../../tests/programs/fairness/calls.txt");
    let listed = FakeNode::default().connect().ask("COMMAND LIST").await;
    assert!(listed.contains(" dbsize "), "{listed}");
    for name in listed.split(' ').skip(1) {
        let call = format!("redis:{}", name.to_uppercase());
        assert!(
            calls.split_whitespace().any(|sent| sent == call),
            "{call} has no row in tests/programs/fairness"
        );
    }
}
