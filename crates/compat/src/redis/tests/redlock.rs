//! A Redlock client with the addresses of three nodes.

use super::FakeNode;
use super::node::Talker;
use crate::redis::{KeyPatterns, RedisSettings};

const MINE: &str = "6f1c0b7a-99d2-4e07-8c35";
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
const TAKE: &str = "if redis.call('exists', KEYS[1]) == 1 then return 0 end redis.call('set', KEYS[1], ARGV[1], 'px', 900) return 1";

fn servers() -> [Talker; 3] {
    let (cluster, redlock_keys) = (FakeNode::default(), KeyPatterns::parse("other, red:*").unwrap());
    [1, 2, 3].map(|id| {
        cluster
            .member(id, RedisSettings { redlock_keys: redlock_keys.clone(), ..RedisSettings::default() })
            .connect()
    })
}

#[tokio::test(start_paused = true)]
async fn each_node_grants_the_holder_once_and_the_key_lasts_until_a_majority_has_released_it() {
    let (mut servers, words) = (servers(), format!("1 red:a {MINE}"));
    for server in &mut servers {
        assert_eq!([server.eval(TAKE, &words).await, server.eval(TAKE, &words).await], [":1", ":0"]);
        assert_eq!(
            server.ask(&format!("SET red:a rival-value NX PX 900; KUNCI.TOKEN red:a {MINE}")).await,
            "$-1; :1"
        );
    }
    for server in &mut servers[..2] {
        assert_eq!(server.ask("SET red:a rival-value NX PX 900").await, "$-1");
        assert_eq!([server.eval(RELEASE, &words).await, server.eval(RELEASE, &words).await], [":1", ":0"]);
    }
    assert_eq!(servers[0].ask("SET red:a rival-value NX PX 900").await, "+OK");
    assert_eq!(servers[2].eval(RELEASE, &words).await, ":0");
}

#[tokio::test(start_paused = true)]
async fn a_late_request_at_one_node_neither_shortens_nor_ends_the_lock() {
    let [mut first, mut second, mut slow] = servers();
    let (set, words) = (format!("SET red:a {MINE} NX PX 900"), format!("1 red:a {MINE}"));
    assert_eq!(
        [first.ask(&set).await, second.ask(&set).await, first.ask("PEXPIRE red:a 5000").await],
        ["+OK", "+OK", ":1"]
    );
    assert_eq!(
        [slow.eval(RELEASE, &words).await, slow.ask(&set).await, slow.eval(RELEASE, &words).await],
        [":0", "+OK", ":1"]
    );
    assert_eq!(slow.ask("PTTL red:a; DEL red:a; EXISTS red:a").await, ":5000; :1; :0");
}

#[tokio::test(start_paused = true)]
async fn a_plain_client_that_repeats_its_value_is_refused() {
    let [mut first, mut second, _] = servers();
    for (key, value) in [("red:a", "1"), ("red:b", "locked"), ("a", "1"), ("b", "locked-by-the-nightly-job")]
    {
        let set = format!("SET {key} {value} NX PX 900");
        assert_eq!([first.ask(&set).await, second.ask(&set).await], ["+OK", "$-1"], "{set}");
        assert_eq!(second.eval(RELEASE, &format!("1 {key} {value}")).await, ":1");
    }
}

#[tokio::test(start_paused = true)]
async fn for_another_key_the_error_names_the_setting() {
    let [mut first, mut second, _] = servers();
    let set = format!("SET a {MINE} NX PX 900");
    assert_eq!([first.ask(&set).await, first.ask(&set).await], ["+OK", "$-1"]);
    assert!(second.ask(&set).await.contains("--redis-redlock"));
    assert_eq!(second.ask(&format!("PEXPIRE a 300; {set}")).await, ":1; $-1");
    assert_eq!(
        [second.eval(RELEASE, &format!("1 a {MINE}")).await, first.ask("EXISTS a").await],
        [":1", ":0"]
    );
}
