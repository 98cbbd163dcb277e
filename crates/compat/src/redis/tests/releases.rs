//! What was acquired can be renewed and released, although those scripts use further names.

use super::FakeNode;
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{KeyOperation, Put, ValueTag};

const UNLOCK: &str = "if redis.call('get', KEYS[3]) then return 2 end redis.call('del', KEYS[1]) \
                      redis.call('publish', KEYS[2], 0) redis.call('set', KEYS[3], 1, 'px', 9000) return 1";
const RENEW: &str = "for i = 1, ARGV[1] do redis.call('pexpire', 'k' .. i, ARGV[2]) end return 1";

fn refuse(node: &FakeNode, code: Code, is_refused: fn(&Put) -> bool) {
    node.fixture().meddler = Some(Box::new(move |asked, _| {
        asked.then.iter().find_map(|operation| match operation {
            KeyOperation::Put(put) if is_refused(put) => {
                Some(Problem { resource: Some(put.name.to_string()), ..Problem::new(code, "no") })
            }
            _ => None,
        })
    }));
}

#[tokio::test(start_paused = true)]
async fn the_longest_name_is_released_and_a_longer_one_is_not_acquired() {
    let (node, name) = (FakeNode::default(), "é".repeat(512));
    let (mut client, mut waiter) = (node.connect(), node.connect());
    waiter.ask(&format!("SUBSCRIBE c:{name}")).await;
    for latch in
        [format!("redisson_unlock_latch:{{{name}}}:1"), format!("done:{name}:1"), format!("done:{name}:2")]
    {
        client.ask(&format!("SET {name} a")).await;
        let keys = format!("3 {name} c:{name} {latch}");
        assert_eq!([client.eval(UNLOCK, &keys).await, client.eval(UNLOCK, &keys).await], [":1", ":2"]);
        assert_eq!(waiter.answer().await, format!("*3 message c:{name} 0"));
    }
    assert!(
        client.eval("redis.call('set', KEYS[1], 1)", &format!("1 {name}x")).await.contains("at most 1024")
    );
}

/// Takes the holds from `ARGV[1]` to `ARGV[2]`. Each has a field, and a key that begins with `ARGV[3]`.
const SHARE: &str = "local fields = {} for i = ARGV[1] + 0, ARGV[2] do redis.call('set', ARGV[3] .. i, 1, 'px', 9000) \
                     table.insert(fields, i) table.insert(fields, 1) end return redis.call('hset', 'lock', unpack(fields))";
const UNSHARE: &str = "redis.call('hdel', 'lock', ARGV[1]) redis.call('del', ARGV[2] .. ARGV[1]) local live = 0 \
                       for _, holder in ipairs(redis.call('hkeys', 'lock')) do \
                       if redis.call('pttl', ARGV[2] .. holder) > 0 then live = live + 1 end end return live";
const END_ALL: &str = "for _, holder in ipairs(redis.call('hkeys', 'lock')) do redis.call('del', ARGV[1] .. holder) end \
                       return redis.call('del', 'lock')";

#[tokio::test(start_paused = true)]
async fn a_lock_that_has_taken_all_holders_that_it_can_is_released() {
    for (start, refusal) in
        [("h".to_owned(), "the value would have"), ("h".repeat(900), "lock would have more than")]
    {
        let node = FakeNode::default();
        let (mut client, mut holders) = (node.connect(), 0);
        let refused = loop {
            match client.eval(SHARE, &format!("0 {} {} {start}", holders + 1, holders + 250)).await {
                taken if taken == ":250" => holders += 250,
                refused => break refused,
            }
        };
        assert!(refused.contains(refusal) && holders >= 1_500, "{holders}: {refused}");

        assert_eq!(client.eval(UNSHARE, &format!("0 7 {start}")).await, format!(":{}", holders - 1));
        assert_eq!(client.eval(END_ALL, &format!("0 {start}")).await, ":1");
        assert!(node.fixture().keys.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_wakes_its_waiters_where_no_key_may_be_created() {
    for code in [Code::Closed, Code::OverLimit, Code::StorageLow] {
        let node = FakeNode::default();
        let (mut client, mut waiter) = (node.connect(), node.connect());
        waiter.ask("MSET a 1 b 1 c 1; SUBSCRIBE freed").await;
        refuse(&node, code, |put| !ValueTag::of(&put.value).has(ValueTag::EXEMPT));
        assert!(client.ask("SET a 2 XX PX 900; SET a 3").await.starts_with("+OK; -ERR kunci"));
        assert_eq!(client.eval(UNLOCK, "3 a freed redisson_unlock_latch:{a}:1").await, ":1");
        assert_eq!(waiter.answer().await, "*3 message freed 0");
        assert!(client.ask("MULTI; LPUSH wake 1; DEL b; EXEC").await.ends_with("*2 :1 :1"));
        assert!(client.ask("DEL c; LPUSH queue 1").await.starts_with(":1; -ERR kunci"));
        assert_eq!(client.ask("EXISTS a b c").await, ":0");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_goes_without_a_message_that_is_forbidden() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET a 1").await;
    refuse(&node, Code::Forbidden, |_| true);
    assert_eq!(client.eval(UNLOCK, "3 a freed redisson_unlock_latch:{a}:1").await, ":1");
    assert!(node.fixture().keys.is_empty());
    assert!(
        client
            .eval("redis.call('get', 'a') redis.call('publish', 'freed', 0)", "0")
            .await
            .starts_with("-NOPERM")
    );
}

#[tokio::test(start_paused = true)]
async fn a_renewal_extends_all_keys_that_it_can() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("HSET k1 holder 1").await;
    for bounds in ["0 2 1000", "0 1001 2000", "0 2001 2500"] {
        client.eval("for i = ARGV[1] + 0, ARGV[2] do redis.call('set', 'k' .. i, 1) end", bounds).await;
    }
    let lasting = |ms| node.fixture().keys.values().filter(|key| key.remaining_ms == Some(ms)).count();
    assert_eq!((client.eval(RENEW, "0 2500 700").await, lasting(700)), (":1".into(), 2_500));
    refuse(&node, Code::OutOfPolicy, |put| put.name.as_str() == "k3");
    assert!(client.eval(RENEW, "0 100 900").await.starts_with("-ERR kunci"));
    assert_eq!(lasting(900), 99);
}
