//! Many connections on one name: which commands share a commit, and what happens when too many wait.

use super::FakeNode;
use super::decisions::puts;
use super::node::Talker;
use crate::redis::limits::WAITED_MAX;
use futures::future::join_all;
use kunci_api::wire::{Code, Problem};
use kunci_core::key::Transaction;
use kunci_process::{now, since, sleep};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Takes and returns a hold of a read lock, with the same keys as Redisson.
const READ_LOCK: &str = "local n = redis.call('hincrby', KEYS[1], ARGV[1], 1) redis.call('pexpire', KEYS[1], 9000) \
                         redis.call('set', '{k}:' .. ARGV[1] .. ':rwlock_timeout:' .. n, 1, 'px', 9000) return n";
const READ_UNLOCK: &str = "redis.call('hdel', KEYS[1], ARGV[1]) redis.call('del', '{k}:' .. ARGV[1] .. ':rwlock_timeout:1') \
                           local left = 0 for _, reader in ipairs(redis.call('hkeys', KEYS[1])) do \
                           left = math.max(left, redis.call('pttl', '{k}:' .. reader .. ':rwlock_timeout:1')) end \
                           if left > 0 then redis.call('pexpire', KEYS[1], left) end return left";

/// A node on which `k` is hot and has this value, and its clients.
async fn hot(value: &str, clients: usize) -> (FakeNode, Vec<Talker>) {
    let node = FakeNode::default();
    join_all((0..3).map(async |_| node.connect().ask("INCR k").await)).await;
    node.connect().ask(&if value.is_empty() { "DEL k".into() } else { format!("SET k {value}") }).await;
    node.asked();
    let clients = (0..clients).map(|_| node.connect()).collect();
    (node, clients)
}

/// Sends each client's commands at the same time.
async fn at_once(clients: &mut [Talker], commands: &[&str]) -> Vec<String> {
    join_all(clients.iter_mut().zip(commands.iter().cycle()).map(|(client, commands)| client.ask(commands)))
        .await
}

fn record(node: &FakeNode) -> Arc<Mutex<Vec<Transaction>>> {
    let asked = Arc::<Mutex<Vec<Transaction>>>::default();
    let kept = Arc::clone(&asked);
    node.fixture().meddler = Some(Box::new(move |transaction, _| {
        kept.lock().unwrap().push(transaction.clone());
        None
    }));
    asked
}

#[tokio::test(start_paused = true)]
async fn waiting_commands_share_a_commit_and_each_sees_those_before_it() {
    let (node, mut clients) = hot("0", 200).await;

    let mut answers = at_once(&mut clients, &["INCR k; INCR k"]).await;

    answers.sort_by_key(|answer| (answer.len(), answer.clone()));
    assert_eq!(answers, (0..200).map(|n| format!(":{}; :{}", 2 * n + 1, 2 * n + 2)).collect::<Vec<_>>());
    assert_eq!(node.asked(), "write write");
}

#[tokio::test(start_paused = true)]
async fn readers_that_each_look_at_all_others_share_their_commits() {
    let (node, mut clients) = hot("", 100).await;
    for script in [READ_LOCK, READ_UNLOCK] {
        let each = clients
            .iter_mut()
            .enumerate()
            .map(async |(n, client)| client.eval(script, &format!("1 k r{n}")).await);
        let answers = join_all(each).await;

        assert!(answers.iter().all(|answer| [":1", ":9000", ":0"].contains(&&**answer)), "{answers:?}");
        let asked = node.asked();
        assert!(asked.split(' ').count() <= 8, "{asked}");
    }
    assert!(node.fixture().keys.is_empty());
}

/// A delete and a put in one transaction would go ahead of the waiters of other protocols.
#[tokio::test(start_paused = true)]
async fn a_release_and_the_next_grant_are_two_commits() {
    let (node, mut clients) = hot("1", 3).await;
    let asked = record(&node);
    let take = "EVAL return(redis.call('setnx',KEYS[1],'b')) 1 k";

    assert_eq!(at_once(&mut clients, &["INCR k", "DEL k", take]).await, [":2", ":1", ":1"]);

    assert_eq!(asked.lock().unwrap().iter().map(|asked| asked.then.len()).collect::<Vec<_>>(), [1, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn each_key_is_created_for_its_own_connection() {
    let (node, mut clients) = hot("0", 4).await;
    for (client, name) in clients.iter_mut().zip(["a", "b", "c", "d"]) {
        client.ask(&format!("CLIENT SETNAME {name}")).await;
    }
    let asked = record(&node);
    let own =
        ["c", "d"].map(|name| format!("EVAL redis.call('incr',KEYS[1])redis.call('set','{name}',1) 1 k"));

    at_once(&mut clients, &["INCR k", "INCR k", &own[0], &own[1]]).await;

    let asked = asked.lock().unwrap();
    let owners =
        ["c", "d"].map(|name| asked.iter().find(|asked| puts(asked, name)).unwrap().owner.to_string());
    assert_eq!((owners, asked.len()), (["redis:c".into(), "redis:d".into()], 3));
}

#[tokio::test(start_paused = true)]
async fn a_client_with_other_credentials_gets_none_of_the_rights_of_those_ahead() {
    let (node, mut clients) = hot("0", 4).await;
    node.fixture().required_token = Some("secret");
    at_once(&mut clients, &["AUTH secret"]).await;
    node.fixture().required_token = None;
    let mut stranger = node.connect();
    stranger.ask("PING").await;
    clients.insert(2, stranger);
    node.fixture().required_token = Some("secret");

    let answers = at_once(&mut clients, &["INCR k"]).await;

    assert_eq!(answers, [":1", ":2", "-NOAUTH Authentication required.", ":3", ":4"]);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_only_that_of_its_own_command() {
    let (node, mut clients) = hot("0", 4).await;
    let forbidden = Problem::new(Code::Forbidden, "not b");
    node.fixture().meddler = Some(Box::new(move |asked, _| puts(asked, "b").then(|| forbidden.clone())));
    let with_b = "EVAL redis.call('incr',KEYS[1])redis.call('set','b',1) 1 k";

    let answers = at_once(&mut clients, &["INCR k", "INCR k", with_b, "INCR k"]).await;

    assert_eq!(answers, [":1", ":2", "-NOPERM kunci: not b; see docs/redis.md", ":3"]);
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_closes_the_connections_of_that_commit_and_no_other() {
    let (node, mut clients) = hot("0", 4).await;
    let mut requests = 0;
    node.fixture().meddler = Some(Box::new(move |_, _| {
        requests += 1;
        (requests == 2).then(|| Problem::new(Code::OutcomeUnknown, ""))
    }));

    let answers = at_once(&mut clients, &["INCR k", "INCR k", "INCR k", "DEL k"]).await;

    assert_eq!(answers, [":1", "closed", "closed", ":1"]);
}

#[tokio::test(start_paused = true)]
async fn every_message_of_a_shared_commit_arrives_in_order() {
    let (node, mut clients) = hot("0", 20).await;
    let mut subscriber = node.connect();
    subscriber.ask("SUBSCRIBE c").await;
    node.asked();

    at_once(&mut clients, &["EVAL redis.call('publish','c',redis.call('incr',KEYS[1])) 1 k"]).await;

    for number in 1..=20 {
        assert_eq!(subscriber.answer().await, format!("*3 message c {number}"));
    }
    assert_eq!(node.asked(), "write write");
}

#[tokio::test(start_paused = true)]
async fn a_token_is_that_of_a_committed_key() {
    let (node, mut clients) = hot("a", 3).await;

    let answers = at_once(&mut clients, &["SET k b", "SET k c; KUNCI.TOKEN k c", "GET other"]).await;

    assert_eq!(answers[1], format!("+OK; :{}", node.fixture().keys["k"].token));
}

#[tokio::test(start_paused = true)]
async fn a_command_that_arrives_after_a_read_is_not_answered_from_it() {
    let (node, mut clients) = hot("old", 2).await;
    node.fixture().latency = Duration::from_millis(10);
    let mut other = node.member(1, Default::default()).connect();
    other.ask("PEXPIRE k 9000").await;
    let [first, late] = &mut clients[..] else { unreachable!() };
    // It seems to write on the stale guess, and so takes the turn. Then it reads, because it looks at a time.
    let stale = node.fixture().keys.clone();
    node.fixture().stale = Some(stale);
    node.fixture().keys.get_mut("k").unwrap().remaining_ms = Some(100);
    first.send("EVAL if(redis.call('pttl',KEYS[1])>500)then(redis.call)('del',KEYS[1])end 1 k").await;
    sleep(Duration::from_millis(5)).await;
    late.send("EVAL return(redis.call('get',KEYS[1])) 1 k").await;

    assert_eq!([first.answer().await, late.answer().await], ["$-1", "old"]);
    assert_eq!(node.asked(), "write read read");
}

#[tokio::test(start_paused = true)]
async fn overload_refuses_in_time_and_without_effect_but_never_a_release() {
    let (node, mut clients) = hot("0", 300).await;
    node.fixture().latency = Duration::from_millis(50);
    let began = now();
    // Each creates a key of its own, so no two share a commit.
    let take = "redis.call('decr', KEYS[1]) redis.call('set', ARGV[1], 1) return 1";
    let release = "redis.call('incr', KEYS[1]) redis.call('publish', 'c', 1) return 2";
    let each = clients.iter_mut().enumerate().map(async |(n, client)| {
        client.eval(if n % 10 == 9 { release } else { take }, &format!("1 k own{n}")).await
    });

    let mut counts = BTreeMap::new();
    for answer in join_all(each).await {
        *counts.entry(answer).or_insert(0) += 1;
    }

    assert!(since(began) < WAITED_MAX + Duration::from_millis(200), "{:?}", since(began));
    let (taken, refusal) = (counts[":1"], "-TRYAGAIN kunci: too many commands wait for this key; try again");
    assert_eq!((counts[":2"], counts[refusal]), (30, 270 - taken));
    assert!(taken >= 19, "{taken}");
    assert_eq!(clients[0].ask("INCR k").await, format!(":{}", 31 - taken));
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_an_election_is_no_overload() {
    let (node, mut clients) = hot("0", 50).await;
    node.fixture().latency = Duration::from_millis(1_500);
    let elected = async {
        sleep(Duration::from_millis(100)).await;
        node.fixture().latency = Duration::ZERO;
    };

    let (answers, ()) = tokio::join!(at_once(&mut clients, &["INCR k"]), elected);

    assert!(answers.iter().all(|answer| answer.starts_with(':')), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_the_waiters_do_not_wait_one_after_another() {
    let (node, mut clients) = hot("0", 50).await;
    node.fixture().latency = Duration::from_secs(5);
    node.fixture().meddler = Some(Box::new(|_, _| Some(Problem::new(Code::NoLeader, "no leader"))));
    let began = now();

    let answers = at_once(&mut clients, &["INCR k"]).await;

    assert!(answers.iter().all(|answer| answer.starts_with("-LOADING")), "{answers:?}");
    assert!(since(began) < Duration::from_secs(8), "{:?}", since(began));
}

#[tokio::test(start_paused = true)]
async fn a_script_finds_the_fields_of_a_hash_in_any_order() {
    let mut client = FakeNode::default().connect();
    client.ask("HSET k a b b c c a; HSET other c 1 a 2").await;
    let script = "local found = {} for i = 1, #ARGV do found[i] = redis.call('hget', KEYS[i], ARGV[i]) or '-' end \
                  return table.concat(found)";

    assert_eq!(client.eval(script, "7 k k k k k other k b c a a x c b").await, "cabb-1c");
}

/// A semaphore that ranks its holders by their times would admit too many if two were equal.
#[tokio::test(start_paused = true)]
async fn each_script_of_a_shared_commit_reads_a_later_time_than_those_before_it() {
    let (node, mut clients) = hot("0", 50).await;
    // The wall clock is far behind, so the cluster's time advances by a microsecond with each reading.
    node.fixture().time_us = 4_000_000_000_000_000;
    let script = "return {redis.call('incr', KEYS[1]), tonumber(redis.call('time')[2])}";
    let mut times = BTreeMap::new();

    for _ in 0..2 {
        for answer in join_all(clients.iter_mut().map(|client| client.eval(script, "1 k"))).await {
            let numbers: Vec<u32> =
                answer.split(" :").skip(1).map(|number| number.parse().unwrap()).collect();
            times.insert(numbers[0], numbers[1]);
        }
    }

    assert!(times.len() == 100 && times.values().is_sorted_by(|earlier, later| earlier < later), "{times:?}");
    assert!(node.asked().matches("write").count() <= 4);
}

#[tokio::test(start_paused = true)]
async fn overload_refuses_no_command_that_only_changes_a_ttl() {
    let (node, mut clients) = hot("0", 120).await;
    node.fixture().latency = Duration::from_millis(50);
    let mut commands = vec!["EVAL redis.call('set',redis.call('incr',KEYS[1]),1) 1 k"; 118];
    commands.extend(["EXPIRE k 90", "EVAL return(redis.call('expire',KEYS[1],80)) 1 k"]);

    let answers = at_once(&mut clients, &commands).await;

    assert!(answers[117].starts_with("-TRYAGAIN"), "{answers:?}");
    assert_eq!(answers[118..], [":1", ":1"]);
}
