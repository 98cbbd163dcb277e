//! A node as a sentinel. `tests/programs/foreign` compares its replies with those of Redis, and runs real clients.

use super::FakeNode;
use crate::redis::limits::ADMITTED_WITHIN;
use crate::redis::{RedisMaster, RedisSettings, SentinelView};
use kunci_process::sleep;
use kunci_types::NodeId;

fn show(node: &FakeNode, master: RedisMaster) {
    node.server().set_node_id(NodeId::new(1));
    node.server().set_view(SentinelView { master, ..SentinelView::default() });
}

fn at(address: &str) -> RedisMaster {
    RedisMaster::At(NodeId::new(1), address.to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_question_waits_for_the_election_and_a_subscriber_misses_no_later_leader() {
    let node = FakeNode::default();
    let (mut asker, mut listener) = (node.connect(), node.connect());
    asker.send("SENTINEL get-master-addr-by-name any").await;
    listener.ask("GET k").await;
    show(&node, at("[::1]:1"));
    assert_eq!(asker.answer().await, "*2 ::1 1");
    listener.ask("SUBSCRIBE +switch-master").await;
    show(&node, at("b:2"));
    asker.ask("SUBSCRIBE +switch-master").await;
    assert_eq!(
        [asker.answer().await, listener.answer().await],
        ["*3 message +switch-master any ::1 1 b 2"; 2]
    );
}

#[tokio::test(start_paused = true)]
async fn a_question_gets_only_a_master_that_was_confirmed_after_it() {
    const QUESTION: &str = "SENTINEL get-master-addr-by-name m";
    let node = FakeNode::default();
    let (server, mut client) = (node.server(), node.connect());
    let mut questions = server.questions();
    show(&node, at("a:1"));
    server.note_confirmed(0);

    client.send(QUESTION).await;
    let asked = *questions.wait_for(|asked| *asked > 0).await.unwrap();
    show(&node, at("b:2"));
    server.note_confirmed(asked);

    assert_eq!(client.answer().await, "*2 b 2");
    assert!(client.ask(QUESTION).await.starts_with("-LOADING"));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_quorum_closes_its_connections_and_turns_new_ones_away() {
    let node = FakeNode::default();
    let (mut idle, mut waiter) = (node.connect(), node.connect());
    waiter.send("BLPOP signal 0").await;
    sleep(ADMITTED_WITHIN).await;
    show(&node, RedisMaster::NoQuorum);
    assert_eq!([idle.answer().await, waiter.answer().await], ["closed"; 2]);
    for command in ["HELLO 3", "PING"] {
        let mut client = node.connect();
        assert!(client.ask(command).await.starts_with("-LOADING"));
        assert_eq!(client.answer().await, "closed");
    }
    show(&node, at("a:1"));
    assert_eq!(node.connect().ask("PING").await, "+PONG");
}

#[tokio::test(start_paused = true)]
async fn clients_without_a_token_learn_only_addresses_and_few_of_them_stay() {
    let node = FakeNode::default()
        .member(1, RedisSettings { anonymous_listeners_max: 1, ..RedisSettings::default() });
    node.fixture().required_token = Some("right");
    show(&node, at("a:1"));
    let mut clients = [node.connect(), node.connect()];
    for client in &mut clients {
        let answers =
            client.ask("HELLO 3; SENTINEL get-master-addr-by-name m; SUBSCRIBE +switch-master").await;
        assert!(answers.ends_with("*2 a 1; >3 subscribe +switch-master :1"), "{answers}");
        for command in ["GET k", "SUBSCRIBE +sdown c", "PSUBSCRIBE c*", "PUBLISH +switch-master x", "TIME"] {
            assert!(client.ask(command).await.starts_with("-NOAUTH"), "{command}");
        }
    }
    sleep(2 * ADMITTED_WITHIN).await;
    assert_eq!([clients[0].ask("PING").await, clients[1].ask("PING").await], ["+PONG", "closed"]);
}

/// A node that leads, requires the token `right`, and has places for two clients without one.
fn secured() -> FakeNode {
    let settings = RedisSettings {
        anonymous_listeners_max: 2,
        master_names: vec!["m".into()],
        ..RedisSettings::default()
    };
    let node = FakeNode::default().member(1, settings);
    node.fixture().required_token = Some("right");
    show(&node, at("a:1"));
    node
}

#[tokio::test(start_paused = true)]
async fn a_client_that_only_asks_the_sentinel_keeps_its_connection_without_a_quorum() {
    const QUESTION: &str = "SENTINEL get-master-addr-by-name m";
    let node = secured();
    let mut early = node.connect();
    early.ask(QUESTION).await;
    show(&node, RedisMaster::NoQuorum);
    let mut late = node.connect();
    late.ask("CLIENT SETINFO lib-name predis").await;
    for client in [&mut late, &mut early] {
        assert!(client.ask(QUESTION).await.starts_with("-LOADING"));
        assert!(client.ask("SENTINEL sentinels m; SENTINEL ckquorum m").await.starts_with("*0; -NOQUORUM"));
    }
    sleep(2 * ADMITTED_WITHIN).await;
    show(&node, at("b:2"));
    for client in [&mut late, &mut early] {
        assert_eq!([client.ask(QUESTION).await, client.ask("PING").await], ["*2 b 2", "+PONG"]);
    }
    early.ask("SUBSCRIBE +switch-master").await;
    late.ask("AUTH right; GET k").await;
    show(&node, RedisMaster::NoQuorum);
    assert_eq!([early.answer().await, late.answer().await], ["closed"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_pattern_hears_of_a_new_leader_with_or_without_a_token() {
    for greeting in ["PING", "AUTH right"] {
        for pattern in ["[-+]sdown", "*"] {
            let node = secured();
            let mut client = node.connect();
            client.ask(&format!("{greeting}; PSUBSCRIBE {pattern}")).await;
            show(&node, at("b:2"));
            assert_eq!(client.answer().await, format!("*4 pmessage {pattern} +sdown master m a 1"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_listener_without_a_token_hears_nothing_of_keys_and_must_reconnect_to_hear_more() {
    for command in ["PSUBSCRIBE *", "CLIENT TRACKING ON BCAST"] {
        let node = secured();
        let mut stranger = node.connect();
        stranger.ask("HELLO 3").await;
        assert!(!stranger.ask(command).await.starts_with('-'), "{command}");
        assert_eq!(node.connect().ask("AUTH right; SET k v; PUBLISH c v").await, "+OK; +OK; :0");
        sleep(ADMITTED_WITHIN / 2).await;
        assert_eq!([stranger.ask("AUTH right").await, stranger.answer().await], ["+OK", "closed"]);
    }
}

#[tokio::test(start_paused = true)]
async fn one_command_without_a_token_may_have_as_many_topics_as_a_connection() {
    let node = secured();
    let subscribe = |count| format!("PSUBSCRIBE{}", " +sdown".repeat(count));
    assert_eq!(node.connect().ask(&subscribe(64)).await, "*3 psubscribe +sdown :1");
    assert!(node.connect().ask(&subscribe(65)).await.starts_with("-ERR Protocol error"));
}

#[tokio::test(start_paused = true)]
async fn lettuce_subscribes_to_its_thirteen_channels_without_a_token() {
    const CHANNELS: &str = "+elected-leader +reset-master +switch-master +slave +sdown -sdown fix-slave-config +convert-to-slave \
        +role-change failover-end failover-end-for-timeout +sentinel -odown";
    let node = secured();
    let (mut lettuce, mut program) = (node.connect(), node.connect());
    lettuce.send(&format!("SUBSCRIBE {CHANNELS}")).await;
    for (count, channel) in (1..).zip(CHANNELS.split(' ')) {
        assert_eq!(lettuce.answer().await, format!("*3 subscribe {channel} :{count}"));
    }

    // A name without a sign is still a channel like any other for programs, and Lettuce doesn't hear their messages.
    program.ask("AUTH right; SUBSCRIBE failover-end").await;
    node.connect().ask("AUTH right; PUBLISH failover-end secret").await;
    assert_eq!(program.answer().await, "*3 message failover-end secret");
    show(&node, at("b:2"));
    // Messages on different channels may come in either order.
    let mut heard = [lettuce.answer().await, lettuce.answer().await];
    heard.sort();
    assert_eq!(heard, ["*3 message +sdown master m a 1", "*3 message +switch-master m a 1 b 2"]);
}
