//! How many requests a command costs, and that no answer depends on a guess: the node's own, possibly stale, state.

use super::FakeNode;
use crate::redis::limits::{NAMES_MAX, ROUNDS_MAX};
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{KeyOperation, Transaction, ViewOf};
use kunci_types::Revision;

const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

pub(super) fn puts(transaction: &Transaction, name: &str) -> bool {
    transaction
        .then
        .iter()
        .any(|operation| matches!(operation, KeyOperation::Put(put) if put.name.as_str() == name))
}

#[tokio::test(start_paused = true)]
async fn a_grant_and_a_release_are_one_write_each_and_a_refused_poll_is_one_read() {
    let node = FakeNode::default();
    let mut client = node.connect();
    assert_eq!((client.ask("SET k a NX PX 900").await, node.asked()), ("+OK".into(), "write".into()));
    assert_eq!((client.ask("SET k b NX PX 900").await, node.asked()), ("$-1".into(), "read".into()));
    assert_eq!((client.eval(RELEASE, "1 k b").await, node.asked()), (":0".into(), "read".into()));
    assert_eq!((client.eval(RELEASE, "1 k a").await, node.asked()), (":1".into(), "write".into()));
}

#[tokio::test(start_paused = true)]
async fn a_stale_guess_costs_a_round_and_changes_no_answer() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET was a; SET moved a").await;
    let before = node.fixture().keys.clone();
    client.ask("DEL was; SET is a; SET moved b").await;
    node.fixture().stale = Some(before);
    node.asked();
    assert_eq!((client.ask("SET is b NX").await, node.asked()), ("$-1".into(), "write".into()));
    assert_eq!((client.ask("GET was").await, node.asked()), ("$-1".into(), "read".into()));
    assert_eq!((client.ask("SET was b NX").await, node.asked()), ("+OK".into(), "read write".into()));
    assert_eq!(client.eval(RELEASE, "1 moved a").await, ":0");
    assert_eq!(client.ask("GET moved; GET is").await, "b; a");
}

#[tokio::test(start_paused = true)]
async fn a_script_is_refused_as_endless_only_if_it_is_so_in_the_real_state() {
    let script = "if redis.call('get', KEYS[1]) == 'spin' then while true do end end return 1";
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET k spin").await;
    assert!(client.eval(script, "1 k").await.contains("the script takes more than"));
    let before = node.fixture().keys.clone();
    client.ask("SET k stop").await;
    node.fixture().stale = Some(before);
    assert_eq!(client.eval(script, "1 k").await, ":1");
}

#[tokio::test(start_paused = true)]
async fn after_many_right_guesses_only_the_first_wrong_one_costs_a_read() {
    let node = FakeNode::default();
    let mut client = node.connect();
    for _ in 0..300 {
        client.ask("SET k a").await;
    }
    node.fixture().stale = Some(Default::default());
    node.asked();
    assert_eq!((client.ask("SET k b NX").await, node.asked()), ("$-1".into(), "write read".into()));
    assert_eq!((client.ask("SET k b NX").await, node.asked()), ("$-1".into(), "write".into()));
    assert_eq!(client.ask("GET k").await, "a");
}

#[tokio::test(start_paused = true)]
async fn a_remaining_time_is_read_and_never_guessed() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET k a PX 900").await;
    let before = node.fixture().keys.clone();
    node.fixture().stale = Some(before);
    node.fixture().keys.get_mut("k").unwrap().remaining_ms = Some(100);
    client.eval("return redis.call('pexpire', KEYS[1], redis.call('pttl', KEYS[1]) + 5)", "1 k").await;
    assert_eq!(client.ask("PTTL k").await, ":105");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_quotes_nothing_that_was_guessed() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET secret hunter2").await;
    node.fixture().meddler =
        Some(Box::new(|asked, _| Some(Problem::new(Code::Forbidden, format!("{asked:?}")))));
    for command in ["'get', value", "'set', value, 1"] {
        let script =
            format!("local value = redis.call('get', 'secret') if value then redis.call({command}) end");
        let answer = client.eval(&script, "0").await;
        assert!(answer.starts_with("-NOPERM") && !answer.contains("hunter2"), "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_shares_transactions_until_a_name_is_both_put_and_deleted() {
    let node = FakeNode::default();
    let mut client = node.connect();
    let answers =
        client.ask("SET a 1 NX; SET b 1 NX; GET c; DEL a; SET c 1 NX; SET a 2 NX; KUNCI.TOKEN a 2").await;
    assert_eq!(
        (answers, node.asked()),
        ("+OK; +OK; $-1; :1; +OK; +OK; :4".into(), "write write write read".into())
    );
}

#[tokio::test(start_paused = true)]
async fn a_refusal_in_a_pipeline_is_only_that_commands() {
    let node = FakeNode::default();
    let forbidden = Problem::new(Code::Forbidden, "not b");
    node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "b").then(|| forbidden.clone())));
    let answers = node.connect().ask("SET a 1 NX; SET b 1 NX; SET c 1 NX").await;
    assert_eq!(answers, "+OK; -NOPERM kunci: not b; see docs/redis.md; +OK");
}

#[tokio::test(start_paused = true)]
async fn a_refused_script_leaves_nothing_in_the_transaction_of_the_next_command() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET k holder").await;
    for writes in ["redis.call('set','k','other')", "redis.call('del','k')redis.call('hset','k','a',1)"] {
        let answers =
            client.ask(&format!("EVAL {writes}redis.call('get',string.rep('k',9999)) 0; SET next 1")).await;
        assert!(answers.starts_with("-ERR kunci: the key has") && answers.ends_with("; +OK"), "{answers}");
        assert_eq!(client.ask("GET k").await, "holder");
    }
}

#[tokio::test(start_paused = true)]
async fn a_blocked_name_looks_held_for_as_long_as_it_is_blocked() {
    let node = FakeNode::default();
    let mut client = node.connect();
    let delay =
        Problem { resource: Some("k".into()), remaining_ms: Some(700), ..Problem::new(Code::LockDelay, "") };
    node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "k").then(|| delay.clone())));
    assert_eq!((client.ask("SET k a NX").await, node.asked()), ("$-1".into(), "write".into()));
    let take = "if redis.call('exists', KEYS[1], KEYS[2]) == 0 then redis.call('set', KEYS[1], 1) \
                redis.call('hincrby', KEYS[2], 'me', 1) return nil end return redis.call('pttl', KEYS[2])";
    assert_eq!(client.eval(take, "2 other k").await, ":700");
    assert!(client.ask("SET k a").await.starts_with("-ERR kunci: k can't be taken now (lock_delay)"));
    assert!(node.fixture().keys.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lease_is_seen_by_every_kind_of_client_and_written_by_none() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET k kunci:native").await;
    node.fixture().keys.get_mut("k").unwrap().of = ViewOf::Lease;
    assert_eq!(client.ask("GET k; HEXISTS k me; KUNCI.TOKEN k kunci:native").await, "kunci:native; :0; $-1");
    let held = Problem { resource: Some("k".into()), ..Problem::new(Code::Held, "") };
    node.fixture().meddler = Some(Box::new(move |asked, _| {
        asked.then.iter().any(|operation| !matches!(operation, KeyOperation::Range(_))).then(|| held.clone())
    }));
    for write in ["DEL k", "SET k a", "PEXPIRE k 1", "HINCRBY k me 1"] {
        assert!(client.ask(write).await.starts_with("-ERR kunci: k is held by a lease"), "{write}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_closes_the_connection_and_nothing_proposed_is_loading() {
    let node = FakeNode::default();
    let mut client = node.connect();
    node.fixture().meddler = Some(Box::new(|_, _| Some(Problem::new(Code::NoLeader, "no leader"))));
    assert_eq!(client.ask("SET k a NX").await, "-LOADING kunci: no leader");
    node.fixture().meddler = Some(Box::new(|_, _| Some(Problem::new(Code::OutcomeUnknown, ""))));
    assert!(client.ask("GET k").await.starts_with("-LOADING"));
    assert_eq!(client.ask("SELECT 0; SET k a NX; PING").await, "+OK; closed; closed");
}

#[tokio::test(start_paused = true)]
async fn a_command_that_always_loses_gives_up() {
    let node = FakeNode::default();
    let mut client = node.connect();
    client.ask("SET k a").await;
    node.asked();
    node.fixture().meddler = Some(Box::new(|_, keys| {
        let changed = &mut keys.get_mut("k").unwrap().changed;
        *changed = Revision::new(changed.get() + 1).unwrap();
        None
    }));
    assert!(client.ask("DEL k").await.starts_with("-TRYAGAIN"));
    // One round is the wait for its turn.
    assert_eq!(node.asked().split(' ').count(), ROUNDS_MAX - 1);
}

#[tokio::test(start_paused = true)]
async fn clients_that_count_on_one_key_take_turns_and_lose_nothing() {
    let node = FakeNode::default();
    let mut clients: Vec<_> = (0..300).map(|_| node.connect()).collect();
    let answers = futures::future::join_all(clients.iter_mut().map(|client| client.ask("INCR n"))).await;
    let mut numbers: Vec<u32> = answers.iter().map(|answer| answer[1..].parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(1..=300));
    let requests = node.asked().split(' ').count();
    assert!(requests <= 4 * 300, "{requests} requests");
}

#[tokio::test(start_paused = true)]
async fn as_many_keys_as_a_transaction_holds_are_decided_even_on_a_stale_guess() {
    let node = FakeNode::default();
    let mut client = node.connect();
    let keys = |count| (0..count).map(|number| format!("k{number}")).collect::<Vec<_>>().join(" ");
    let take = "local n = 0 for _, key in ipairs(KEYS) do n = n + redis.call('setnx', key, 1) end return n";
    let most = kunci_core::key::LARGE_TRANSACTION_PUTS_MAX;
    let too_many = client.eval(take, &format!("{} {}", most + 1, keys(most + 1))).await;
    assert!(too_many.starts_with("-ERR kunci: too many keys"), "{too_many}");
    node.fixture().stale = Some(Default::default());
    client.ask("SET k7 a").await;
    assert_eq!(client.eval(take, &format!("{most} {}", keys(most))).await, format!(":{}", most - 1));
    let look = "for i = 1, ARGV[1], 4 do redis.call('exists', i, i + 1, i + 2, i + 3) end";
    assert!(
        client.eval(look, &format!("0 {}", NAMES_MAX + 1)).await.starts_with("-ERR kunci: too many keys")
    );
}

#[tokio::test(start_paused = true)]
async fn exec_changes_nothing_after_a_change_of_a_watched_key_or_a_refusal() {
    let node = FakeNode::default();
    let (mut client, mut other) = (node.connect(), node.connect());
    assert_eq!(client.ask("SET k a; WATCH k; MULTI; DEL k").await, "+OK; +OK; +OK; +QUEUED");
    other.ask("SET k b").await;
    assert_eq!(client.ask("EXEC; GET k").await, "*-1; b");
    assert!(
        client
            .ask(&format!("MULTI; DEL k; SET {} a; EXEC", "k".repeat(9_999)))
            .await
            .contains("+QUEUED; -ERR kunci: the key has")
    );
    assert!(client.ask("MULTI; DEL k; XADD z 1 a; EXEC").await.contains("; -EXECABORT"));
    assert_eq!(
        client.ask("WATCH k; MULTI; DEL k; GET k; EXEC").await,
        "+OK; +OK; +QUEUED; +QUEUED; *2 :1 $-1"
    );
}

/// If a client that takes over a lock kept its predecessor's token, a fence couldn't distinguish the two.
#[tokio::test(start_paused = true)]
async fn another_value_gets_a_larger_token_and_an_extension_keeps_its_own() {
    let node = FakeNode::default();
    let mut client = node.connect();
    let mut token_after = async |commands: &str, value: &str| {
        let answers = client.ask(&format!("{commands}; KUNCI.TOKEN k {value}")).await;
        answers.rsplit_once(':').unwrap().1.parse::<u64>().unwrap()
    };
    let first = token_after("SET k a PX 900", "a").await;

    assert_eq!(token_after("SET k a PX 800; PEXPIRE k 700", "a").await, first);
    let taken = token_after("SET k b KEEPTTL", "b").await;
    let again = token_after("MULTI; DEL k; SET k b KEEPTTL; PEXPIRE k 600; EXEC", "b").await;

    assert!(first < taken && taken < again, "{first} {taken} {again}");
    assert_eq!(client.ask("SET k c KEEPTTL; PTTL k").await, "+OK; :600");
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_is_answered_as_its_commands_are_whatever_is_refused() {
    let commands = "GET x; SET x v NX PX 9000; GET x; EXISTS x; PTTL x; DEL x; SET x v; PING";
    for code in [Code::Closed, Code::LockDelay, Code::WaitersAhead, Code::RateLimited, Code::OverLimit] {
        let (node, refusal) =
            (FakeNode::default(), Problem { resource: Some("x".into()), ..Problem::new(code, "") });
        node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "x").then(|| refusal.clone())));
        let (mut client, mut singly) = (node.connect(), Vec::new());
        for command in commands.split("; ") {
            singly.push(client.ask(command).await);
        }
        assert_eq!(client.ask(commands).await, singly.join("; "));
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_write_lock_waits_for_a_closed_name_and_asks_again_within_a_second() {
    let node = FakeNode::default();
    let closed = Problem {
        resource: Some("k".into()),
        remaining_ms: Some(3_600_000),
        ..Problem::new(Code::Closed, "")
    };
    node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "k").then(|| closed.clone())));
    let take = "if redis.call('hget', 'k', 'mode') then return redis.call('pttl', 'k') end redis.call('hset', 'k', 'mode', 'read')";
    assert_eq!(node.connect().eval(take, "0").await, ":1000");
}

#[tokio::test(start_paused = true)]
async fn an_increment_of_a_closed_name_says_that_it_is_closed() {
    let node = FakeNode::default();
    let closed = Problem { resource: Some("k".into()), ..Problem::new(Code::Closed, "") };
    node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "k").then(|| closed.clone())));
    let answer = node.connect().eval("return redis.call('incr', 'k')", "0").await;
    assert!(answer.contains("k is closed now"), "{answer}");
}
