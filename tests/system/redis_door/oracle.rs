//! The same random commands and scripts get the same responses from kunci and from a real Redis.

use crate::redis_door::client::{Client, lone_node};
use kunci_harness::redis_server::RedisServer;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};
use serde_json::json;
use std::cell::{Cell, RefCell};

/// Templates of commands. `K` is a key, `V` a value or a field, `N` a small number, `S` and `M` a TTL in seconds and in ms.
const COMMANDS: &str = "SET K V|SET K V NX PX M|set K V ex S nx|SET K V XX|SET K V XX GET KEEPTTL|SET K V NX GET|\
    SET K V NX XX|SET K V PX 0|SET K V EX V|SET K V PX M EX S|SET K|GET K|GET K|SETNX K V|SETEX K S V|PSETEX K M V|\
    PSETEX K 0 V|GETSET K V|GETDEL K|DEL K|UNLINK K K|EXISTS K K|TYPE K|TTL K|PTTL K|EXPIRE K S|PEXPIRE K M|\
    PEXPIRE K -1|EXPIRE K S NX|EXPIRE K S XX GT|PEXPIRE K M LT|EXPIRE K S NX GT|PERSIST K|HSET K V V|HSET K V V V|\
    HINCRBY K V N|HINCRBY K V V|HDEL K V V|HGET K V|HEXISTS K V|HLEN K|HGETALL K|LPUSH K V V|RPUSH K V|LPOP K|LLEN K|\
    PING|ECHO V";
const OF_THE_CONNECTION: &str = "SELECT N|SELECT 0|BLPOP K K 0.01|EXEC|DISCARD|KEYS a|FLUSHDB|CLIENT GETNAME";

/// The values for a command's placeholders, in turn.
type Picks = Vec<usize>;

fn command(among: &'static str) -> impl Strategy<Value = (&'static str, Picks)> {
    (select(among.split('|').collect::<Vec<_>>()), vec(0..3_usize, 8))
}

/// Fills in the template of the command at index `place`. TTLs differ by at least 100 s, so no answer depends on timing.
fn words((shape, picks): &(&str, Picks), place: usize) -> Vec<String> {
    let words = shape.split(' ').zip(picks).map(|(word, pick)| match word {
        "K" => ["a", "b", "c"][*pick].to_owned(),
        "V" => ["x", "1", "-1"][*pick].to_owned(),
        "N" => ["1", "-1", "2"][*pick].to_owned(),
        "S" => (10_000 + 20_000 * pick + 100 * place).to_string(),
        "M" => format!("{}000", 10_000 + 20_000 * pick + 100 * place),
        _ => word.to_owned(),
    });
    words.collect()
}

/// Commands on their own, in a transaction, and in scripts of two shapes.
fn program() -> impl Strategy<Value = Vec<Vec<String>>> {
    let step = (0..10, command(OF_THE_CONNECTION), [command(COMMANDS), command(COMMANDS), command(COMMANDS)]);
    vec(step, 1..30).prop_map(|steps| {
        let steps = steps.iter().enumerate().flat_map(|(place, (shape, other, three))| {
            let [a, b, c] = [0, 1, 2].map(|index| words(&three[index], 3 * place + index));
            let [first, second, third] = [&a, &b, &c].map(|words| format!("'{}'", words.join("', '")));
            let eval = |script: String| vec![vec!["EVAL".to_owned(), script, "0".to_owned()]];
            match shape {
                0 => vec![words(other, 0)],
                1 => vec![vec!["MULTI".to_owned()], a, b, c, vec!["EXEC".to_owned()]],
                2 => eval(format!(
                    "local a = redis.call({first}) \
                     if a and a ~= 0 then return redis.call({second}) else return redis.call({third}) end"
                )),
                3 => eval(format!("redis.pcall({first}) redis.pcall({second}) return redis.pcall({third})")),
                _ => vec![a],
            }
        });
        let state = ["a", "b", "c"]
            .into_iter()
            .flat_map(|key| ["TYPE", "TTL", "GET", "HGETALL", "LLEN"].map(|ask| [ask, key]));
        steps.chain(state.map(|words| words.map(str::to_owned).into())).collect()
    })
}

/// An answer with its remaining times rounded to 100 s. Of a script's error only the first word counts.
fn comparable(words: &[String], answer: &str) -> String {
    let parts = answer.split(' ').map(|part| {
        match part.strip_prefix(':').and_then(|number| number.parse::<u64>().ok()) {
            Some(ms @ 1_000_000..) => format!(":{}ms", ms.div_ceil(100_000)),
            Some(seconds @ 1_000..) => format!(":{}s", seconds.div_ceil(100)),
            _ => part.to_owned(),
        }
    });
    let count = if words[0] == "EVAL" && answer.starts_with('-') { 1 } else { usize::MAX };
    parts.take(count).collect::<Vec<_>>().join(" ")
}

/// Sends the commands in batches of `together`, and returns their answers.
fn answers(client: &mut Client, program: &[Vec<String>], together: usize) -> Vec<String> {
    let batches = program.chunks(together).flat_map(|commands| {
        client.send(commands);
        commands.iter().map(|words| comparable(words, &client.answer())).collect::<Vec<_>>()
    });
    batches.collect()
}

/// Runs `check` on clients of kunci and of Redis, for this many random cases.
fn beside_redis<S: Strategy>(
    cases: u32,
    strategy: &S,
    check: impl Fn(S::Value, &mut [Client; 2]) -> Result<(), TestCaseError>,
) {
    let (node, folder) = lone_node(&["--redis-flush"]);
    let change = json!({ "policy": { "keysWithoutEnd": true }, "replaces": 0 });
    let (status, said) = node.call("PUT", "/policy", Some(&change)).unwrap();
    assert_eq!(status, 200, "{said}");
    let redis = RedisServer::start(folder.path(), &[]);
    let redis_address = redis.url().strip_prefix("redis://").unwrap().parse().unwrap();
    let clients = RefCell::new([node.http(), redis_address].map(Client::to));
    let config = Config { cases, failure_persistence: None, max_shrink_iters: 200, ..Config::default() };
    let ran = TestRunner::new(config).run(strategy, |case| check(case, &mut clients.borrow_mut()));
    ran.unwrap_or_else(|fault| panic!("{fault}"));
}

#[test]
fn programs_get_the_answers_of_redis() {
    beside_redis(
        60,
        &(program(), 2..=3, select(vec![1, 7, 200])),
        |(program, version, together), clients| {
            let [door, redis] = clients.each_mut().map(|client| {
                for command in ["RESET", "FLUSHALL", &format!("HELLO {version}")] {
                    client.ask(command);
                }
                answers(client, &program, together)
            });
            for ((words, door), redis) in program.iter().zip(door).zip(redis) {
                prop_assert_eq!(door, redis, "{:?}", words);
            }
            Ok(())
        },
    );
}

fn expression() -> impl Strategy<Value = String> {
    let leaves = "0|1|2|7|2.5|0x10|n|n|'1'|'a'|\"b\\n\"|' 3 '|nil|true|false|ARGV[1]|ARGV[2]|ARGV[9]|KEYS[1]|#KEYS|t[n]";
    let operators = "or|and|==|~=|<|<=|>|>=|..|+|-|*|% 3 +|/ 2 -|or|and|+|==";
    let around = "(@)|(@)|not @|- @|#@|tonumber(@)|tostring(@)|type(@)|math.floor(@)|math.max(@, 1)|math.min(2, @)|t[@]";
    let [leaves, operators, around] =
        [leaves, operators, around].map(|all| all.split('|').collect::<Vec<_>>());
    select(leaves).prop_map(str::to_owned).prop_recursive(3, 8, 2, move |inner| {
        prop_oneof![
            (inner.clone(), select(operators.clone()), inner.clone())
                .prop_map(|(a, op, b)| format!("{a} {op} {b}")),
            (select(around.clone()), inner).prop_map(|(around, inner)| around.replace('@', &inner)),
        ]
    })
}

#[test]
fn scripts_mean_what_they_mean_in_redis_or_are_refused() {
    let shapes = select(vec![
        "return @",
        "if @ then return 1 elseif @ then return {n, 'x', false, true} else return end",
        "for i = 3, 1, -1 do local n = n + i; if @ then break end; t[#t + 1] = n end return t",
        "for i, key in ipairs(ARGV) do n = @ if not n then return i .. key end end return n",
        "local n, m = @, n do local m = 9 end table.insert(t, m) --[[ a ]] return n or t -- b",
        "if @ then return redis.status_reply('FINE') end return redis.error_reply('NO way')",
    ]);
    let (cases, refused) = (1_500, Cell::new(0));
    beside_redis(cases, &(shapes, expression()), |(shape, expression), clients| {
        let script = format!("local n = 2; local t = {{4, '5'}}\n{}", shape.replace('@', &expression));
        let words: Vec<String> = ["EVAL", &script, "1", "k", "10", "z"].map(str::to_owned).into();
        let [door, redis] = clients.each_mut().map(|client| {
            client.send(std::slice::from_ref(&words));
            client.answer()
        });
        if door.starts_with("-ERR kunci:") {
            refused.set(refused.get() + 1);
        } else {
            prop_assert_eq!(
                comparable(&words, &door),
                comparable(&words, &redis),
                "{}: {}, {}",
                script,
                door,
                redis
            );
        }
        Ok(())
    });
    assert!(refused.get() < cases / 10, "{} scripts were refused", refused.get());
}
