//! How long keys live.

use super::FakeNode;
use kunci_core::key::ValueTag;
use kunci_types::{ResourceName, Revision};

#[tokio::test(start_paused = true)]
async fn a_key_without_a_ttl_has_no_end_however_it_was_made() {
    for commands in [
        "SETNX k a",
        "SET k 1000",
        "SET k a KEEPTTL",
        "SET k a; SET k b KEEPTTL",
        "SET k a EX 9; SET k a",
        "SET k a EX 9; GETSET k b",
        "SET k a EX 9; PERSIST k",
        "SET k a EX 9; MULTI; DEL k; APPEND k a; EXEC",
        "MSET k a",
        "APPEND k a",
        "INCRBYFLOAT k 1.5",
        "HSET k a 1",
        "RPUSH a 1; LMOVE a k LEFT LEFT",
        "SET a 1; RENAME a k",
        "SADD a 1; SUNIONSTORE k a",
        "ZADD a 1 b; ZUNIONSTORE k 1 a",
    ] {
        let mut client = FakeNode::default().connect();
        client.ask(commands).await;
        assert_eq!(client.ask("PTTL k; PERSIST k").await, ":-1; :0", "{commands}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_options_of_expire_see_no_ttl_where_the_client_gave_none() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SETNX k v").await;
    // As a node of 0.4.0 has stored it.
    node.fixture().keys.values_mut().for_each(|key| key.remaining_ms = Some(86_400_000));
    assert_eq!(client.ask("EXPIRE k 9 XX; EXPIRE k 9 NX; PTTL k").await, ":0; :1; :9000");
    assert_eq!(client.ask("EXPIRE k 5 NX; SET k v EX 86400; EXPIRE k 5 NX").await, ":0; +OK; :0");
    assert_eq!(
        client.ask("HSET h a 1; HSET h b 1; EXPIRE h 9 NX; HSET h c 1; EXPIRE h 5 NX").await,
        ":1; :1; :1; :1; :0"
    );
}

#[tokio::test(start_paused = true)]
async fn counters_sets_and_sorted_sets_end_only_when_their_client_says_so() {
    let mut client = FakeNode::default().connect();
    assert_eq!(client.ask("INCR a; SET b 5; DECR b; SADD c x; ZADD d 1 x").await, ":1; +OK; :4; :1; :1");
    assert_eq!(client.ask("PTTL a; PTTL b; PTTL c; PTTL d").await, ":-1; :-1; :-1; :-1");
    assert_eq!(client.ask("PEXPIRE a 700; INCR a; PTTL a; KUNCI.TOKEN a 2").await, ":1; :2; :700; :1");
}

#[tokio::test(start_paused = true)]
async fn a_time_of_day_becomes_a_duration() {
    let mut client = FakeNode::default().connect();
    let script = "local now = redis.call('time') now = now[1] * 1000 + math.floor(now[2] / 1000) \
                  redis.call('set', 'a', 1, 'pxat', now + 700) redis.call('set', 'b', 1) redis.call('pexpireat', 'b', now + 900) \
                  return redis.call('pexpiretime', 'b') - now";
    assert_eq!(client.eval(script, "0").await, ":900");
    assert_eq!(
        client.ask("PTTL a; PTTL b; EXPIREAT a 1; SET b 2 EXAT 1; EXISTS a b").await,
        ":700; :900; :1; +OK; :0"
    );
}

#[tokio::test(start_paused = true)]
async fn a_holder_extends_and_releases_by_its_value_without_a_script() {
    let mut client = FakeNode::default().connect();
    assert_eq!(
        client.ask("SET k a IFEQ a; SET k a IFNE b PX 5; SET k b IFEQ b; SET k a IFEQ a PX 9; PTTL k").await,
        "$-1; +OK; $-1; +OK; :9"
    );
    assert_eq!(
        client.ask("DELEX k IFEQ b; DELEX k IFNE a; DELIFEQ k b; DELEX k IFEQ a; DELEX k").await,
        ":0; :0; :0; :1; :0"
    );
    // The XXH3 of no bytes.
    assert_eq!(
        client.ask("SET k ; DIGEST k; DELEX k IFDEQ 2D06800538D394C2").await,
        "+OK; 2d06800538d394c2; :1"
    );
}

fn tag_of(node: &FakeNode, name: &str) -> ValueTag {
    ValueTag::of(&node.fixture().keys[&ResourceName::from_log(name)].value)
}

/// The mark shares its bit with a node of Redlock.
#[tokio::test(start_paused = true)]
async fn a_lock_that_gets_a_ttl_keeps_no_mark() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SETNX k a").await;
    assert!(tag_of(&node, "k").has(ValueTag::MAY_BE_LOCK));
    client.ask("EXPIRE k 9").await;
    assert_eq!(tag_of(&node, "k"), ValueTag::NONE);
}

/// Marks every key as a restore at revision 1,000 does.
fn mark_as_restored(node: &FakeNode) {
    for key in node.fixture().keys.values_mut() {
        key.value = ValueTag::of(&key.value).with(ValueTag::FROM_BACKUP).on(key.value.clone());
        key.changed = Revision::new(1_000).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_number_from_a_backup_skips_ahead_once_if_it_is_first_increased() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET ids 42; SET permits 3").await;
    mark_as_restored(&node);

    assert_eq!(client.ask("INCR ids; INCR ids; DECR permits; INCR permits").await, ":1043; :1044; :2; :3");
    assert!(tag_of(&node, "ids").has(ValueTag::ONLY_GROWS));
    assert!(tag_of(&node, "permits").has(ValueTag::DECREASED));
}

#[tokio::test(start_paused = true)]
async fn a_semaphore_that_was_taken_for_a_counter_admits_nobody_until_it_is_set() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET permits 0").await;
    mark_as_restored(&node);

    let answers = client.ask("INCR permits; DECR permits").await;

    assert!(answers.starts_with(":1001; -") && answers.contains("SET it to its right number"), "{answers}");
    assert_eq!(client.ask("SET permits 1; DECR permits").await, "+OK; :0");
}
