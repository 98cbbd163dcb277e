//! Many clients use the same keys through all nodes while the leader is killed, and get the answers that one Redis would give.
//!
//! Each script appends its own number to a list, which so becomes the order in which they have taken effect.

use crate::redis_protocol::client::{Client, PROTOCOLS};
use crate::redis_protocol::oracle::{OF_TYPES, command, words};
use kunci_harness::redis_server::RedisServer;
use kunci_harness::{Cluster, until};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const CLIENTS: usize = 30;
const SCRIPTS_EACH: usize = 40;

/// One script, and when it was sent and answered, by a clock that counts those moments.
struct Call {
    script: Vec<String>,
    answer: String,
    sent: usize,
    answered: usize,
}

/// Two random commands. Each type has keys of its own, or most commands would meet a key of another.
fn script(number: usize, random: &mut TestRunner) -> Vec<String> {
    let kind = number % OF_TYPES.len();
    let calls = [(); 2].map(|()| {
        let picked = command(&[OF_TYPES[kind], OF_TYPES[kind], "DEL K"]).new_tree(random).unwrap().current();
        let words = words(&picked, 0).into_iter().map(|word| match word.as_str() {
            "a" | "b" | "c" => format!("{word}{kind}"),
            _ => word,
        });
        format!("call('{}')", words.collect::<Vec<_>>().join("', '"))
    });
    let text = format!(
        "local function call(...) \
           local answer = redis.pcall(...) return type(answer) == 'table' and answer.err and 'error' or answer \
         end \
         return {{redis.call('rpush', KEYS[1], ARGV[1]), {}}}",
        calls.join(", ")
    );
    ["EVAL", &text, "1", "order", &number.to_string()].map(str::to_owned).into()
}

/// Sends scripts to `first`, and to `second` once that connection is closed.
fn work(client: usize, [first, second]: [SocketAddr; 2], clock: &AtomicUsize) -> Vec<(usize, Call)> {
    let (mut connection, mut random) = (Client::to(first), TestRunner::default());
    let numbers = client * SCRIPTS_EACH..(client + 1) * SCRIPTS_EACH;
    let calls = numbers.map(|number| {
        let (script, sent) = (script(number, &mut random), clock.fetch_add(1, SeqCst));
        connection.send(std::slice::from_ref(&script));
        let (answer, answered) = (connection.answer(), clock.fetch_add(1, SeqCst));
        if answer == "closed" {
            until("a node serves again", || {
                connection = Client::to(second);
                connection.ask("EXISTS order").starts_with(':')
            });
        }
        (number, Call { script, answer, sent, answered })
    });
    calls.collect()
}

#[test]
fn contended_scripts_take_effect_once_in_an_order_in_which_redis_answers_the_same() {
    let mut nodes = Cluster::of(3).flags(PROTOCOLS).start();
    let (leader, clock) = (nodes.leader(), &AtomicUsize::new(0));
    let survivor = nodes.address((leader + 1) % 3);
    let calls: BTreeMap<usize, Call> = std::thread::scope(|scope| {
        let addresses = [0, 1, 2].map(|index| nodes.address(index));
        let clients: Vec<_> = (0..CLIENTS)
            .map(|client| scope.spawn(move || work(client, [addresses[client % 3], survivor], clock)))
            .collect();
        until("a quarter of the scripts are answered", || clock.load(SeqCst) > CLIENTS * SCRIPTS_EACH / 2);
        nodes.kill(leader);
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });

    let mut order = String::new();
    until("the order is read", || {
        order = Client::to(survivor).ask("LRANGE order 0 -1");
        order.starts_with('*')
    });
    let order: Vec<usize> = order.split(" $").skip(1).map(|number| number.parse().unwrap()).collect();
    let effective = BTreeSet::from_iter(&order);
    assert_eq!(effective.len(), order.len(), "a script has run twice");
    assert!(order.len() > CLIENTS * SCRIPTS_EACH / 2, "only {} scripts have run", order.len());
    for (number, call) in calls.iter().filter(|(_, call)| call.answer != "closed") {
        let is_refused = call.answer.starts_with("-LOADING") || call.answer.starts_with("-TRYAGAIN");
        assert_eq!(effective.contains(number), !is_refused, "{:?}: {}", call.script, call.answer);
    }
    let redis = RedisServer::start(nodes.directory(), &[]);
    let mut redis = Client::to(redis.url().strip_prefix("redis://").unwrap().parse().unwrap());
    let mut last_sent = 0;
    for call in order.iter().map(|number| &calls[number]) {
        redis.send(std::slice::from_ref(&call.script));
        let expected = redis.answer();
        if call.answer != "closed" {
            assert_eq!(call.answer, expected, "{:?}", call.script);
            assert!(
                call.answered > last_sent,
                "it was answered before an earlier one was sent: {:?}",
                call.script
            );
        }
        last_sent = last_sent.max(call.sent);
    }
}
