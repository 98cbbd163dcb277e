//! The same random commands and scripts get the same responses from kunci and from a real Redis.

use crate::redis_protocol::client::{Client, PROTOCOLS};
use kunci_harness::Cluster;
use kunci_harness::redis_server::RedisServer;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};
use std::cell::RefCell;

/// The last is no valid resource name.
const KEYS: [&str; 3] = ["a", "b", "c\u{1}"];

/// Templates of commands. `K` is a key, `V` a value or a field, `N` a small number, `F` a score, `S` and `M` a TTL in seconds and
/// in ms, and `A` a time of day.
const OF_ANY_KEY: &str = "SET K V|DEL K|UNLINK K K|EXISTS K K|TYPE K|TTL K|PTTL K|EXPIRE K S|PEXPIRE K M|PEXPIRE K -1|\
    EXPIRE K S NX|EXPIRE K S XX GT|PEXPIRE K M LT|EXPIRE K S NX GT|EXPIREAT K A|PEXPIREAT K 1|PERSIST K|RENAME K K|\
    RENAMENX K K|PING|ECHO V";
/// The commands of each type. A program uses those of one, or most of its commands would meet a key of another.
pub(super) const OF_TYPES: [&str; 5] = [
    "SET K V NX PX M|set K V ex S nx|SET K V XX|SET K V XX GET KEEPTTL|SET K V NX GET|SET K V NX XX|SET K V PX 0|SET K V EX V|\
     SET K V PX M EX S|SET K V EXAT A|SET K V PXAT 1|SET K|GET K|GET K|SETNX K V|SETEX K S V|PSETEX K M V|PSETEX K 0 V|\
     GETSET K V|GETDEL K|GETEX K PX M|GETEX K PERSIST|MGET K K|MSET K V K V|MSETNX K V K V|STRLEN K|APPEND K x|\
     GETRANGE K N N|INCR K|DECR K|INCRBY K N|DECRBY K V|INCRBYFLOAT K 0.25|HSET K V V",
    "HSET K V V|HSET K V V V|HMSET K V V V V|HSETNX K V V|HINCRBY K V N|HINCRBY K V V|HINCRBYFLOAT K V 0.1|HDEL K V V|HGET K V|\
     HMGET K V V|HEXISTS K V|HLEN K|HSTRLEN K V|HGETALL K|HKEYS K|HVALS K|HSCAN K 0 MATCH *1|LPUSH K V",
    "LPUSH K V V|RPUSH K V V V|RPUSH K V|LPUSHX K V|RPUSHX K V|LPOP K|RPOP K|LPOP K N|RPOP K N|LLEN K|LINDEX K N|LRANGE K N N|\
     LRANGE K 0 -1|LSET K N V|LREM K N V|LREM K 0 V|LTRIM K N N|LINSERT K BEFORE V V|LINSERT K AFTER V V|LPOS K V|\
     LPOS K V RANK N COUNT 0|LMOVE K K LEFT RIGHT|RPOPLPUSH K K|LMPOP 2 K K RIGHT COUNT N|BLMPOP 0.01 1 K LEFT|\
     BRPOP K K 0.01|BLMOVE K K RIGHT RIGHT 0.01|SADD K N",
    // Redis keeps only a set of integers in a certain order.
    "SADD K N N|SADD K N|SREM K N N|SCARD K|SISMEMBER K N|SMISMEMBER K N N|SMEMBERS K|SMOVE K K N|SUNION K K|SINTER K K|\
     SDIFF K K|SUNIONSTORE K K K|SINTERSTORE K K K|SDIFFSTORE K K K|SSCAN K 0|SPOP K 0|ZUNIONSTORE K 2 K K",
    "ZADD K F V F V|ZADD K F V|ZADD K NX F V|ZADD K XX CH F V|ZADD K GT CH F V|ZADD K LT INCR F V|ZADD K NX XX F V|ZADD K V V|\
     ZINCRBY K F V|ZREM K V V|ZCARD K|ZSCORE K V|ZMSCORE K V V|ZRANK K V|ZREVRANK K V|ZCOUNT K (0.1 +inf|\
     ZRANGE K N N|ZRANGE K 0 -1 WITHSCORES|ZREVRANGE K 0 N|ZRANGE K +inf F BYSCORE REV LIMIT 0 N|ZRANGEBYSCORE K -inf F WITHSCORES|\
     ZREVRANGEBYSCORE K F -inf LIMIT N N|ZREMRANGEBYSCORE K -inf F|ZREMRANGEBYRANK K N N|ZPOPMIN K|ZPOPMAX K N|\
     BZPOPMIN K K 0.01|ZINTERSTORE K 2 K K WEIGHTS 1 N|ZUNIONSTORE K 2 K K AGGREGATE MAX|ZSCAN K 0|LPUSH K V",
];
const OF_THE_CONNECTION: &str = "SELECT N|SELECT 0|BLPOP K K 0.01|EXEC|DISCARD|KEYS a|SCAN 0 MATCH [b]|DBSIZE|FLUSHDB|CLIENT GETNAME|PUBLISH K V|PUBSUB NUMSUB K";

/// The values for a command's placeholders, in turn.
type Picks = Vec<usize>;

pub(super) fn command(among: &[&'static str]) -> impl Strategy<Value = (&'static str, Picks)> + use<> {
    (select(among.iter().flat_map(|templates| templates.split('|')).collect::<Vec<_>>()), vec(0..3_usize, 12))
}

/// Fills in the template of the command at index `place`. TTLs differ by at least 100 s, so no answer depends on timing.
pub(super) fn words((shape, picks): &(&str, Picks), place: usize) -> Vec<String> {
    let words = shape.split(' ').zip(picks).map(|(word, pick)| match word {
        "K" => KEYS[*pick].to_owned(),
        "V" => ["x", "1", "-1"][*pick].to_owned(),
        "N" => ["1", "-1", "2"][*pick].to_owned(),
        "F" => ["0.1", "-2", "70.5"][*pick].to_owned(),
        // Half of the 100 s to which remaining times are rounded.
        "A" => {
            (kunci_process::since_1970().as_secs() as usize + 9_950 + 20_000 * pick + 100 * place).to_string()
        }
        "S" => (10_000 + 20_000 * pick + 100 * place).to_string(),
        "M" => format!("{}000", 10_000 + 20_000 * pick + 100 * place),
        _ => word.to_owned(),
    });
    words.collect()
}

/// Commands on their own, in a transaction, and in scripts of two shapes.
fn program(of_type: &'static str) -> impl Strategy<Value = Vec<Vec<String>>> {
    let step = (
        0..10,
        command(&[OF_THE_CONNECTION]),
        [(); 3].map(|()| command(&[of_type, of_type, of_type, OF_ANY_KEY])),
    );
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
        let state = KEYS.into_iter().flat_map(|key| {
            [
                "TYPE @",
                "TTL @",
                "GET @",
                "HGETALL @",
                "LRANGE @ 0 -1",
                "SMEMBERS @",
                "ZRANGE @ 0 -1 WITHSCORES",
            ]
            .map(|ask| ask.replace('@', key))
        });
        steps.chain(state.map(|ask| ask.split(' ').map(str::to_owned).collect())).collect()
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
    let nodes = Cluster::of(1).flags(PROTOCOLS).flags("--redis-flush").start();
    let redis = RedisServer::start(nodes.directory(), &[]);
    let redis_address = redis.url().strip_prefix("redis://").unwrap().parse().unwrap();
    let clients = RefCell::new([nodes.address(0), redis_address].map(Client::to));
    let config = Config { cases, failure_persistence: None, max_shrink_iters: 200, ..Config::default() };
    let ran = TestRunner::new(config).run(strategy, |case| check(case, &mut clients.borrow_mut()));
    ran.unwrap_or_else(|fault| panic!("{fault}"));
}

#[test]
fn programs_get_the_answers_of_redis() {
    beside_redis(
        150,
        &(select(&OF_TYPES[..]).prop_flat_map(program), 2..=3, select(vec![1, 7, 200])),
        |(program, version, together), clients| {
            let [ours, redis] = clients.each_mut().map(|client| {
                for command in ["RESET", "FLUSHALL", &format!("HELLO {version}")] {
                    client.ask(command);
                }
                answers(client, &program, together)
            });
            for ((words, ours), redis) in program.iter().zip(ours).zip(redis) {
                prop_assert_eq!(ours, redis, "{:?}", words);
            }
            Ok(())
        },
    );
}

fn expression() -> impl Strategy<Value = String> {
    let leaves = "0|1|2|7|2.5|0x10|n|n|'1'|'a'|\"b\\n\"|' 3 '|nil|true|false|ARGV[1]|ARGV[2]|ARGV[9]|KEYS[1]|#KEYS|t[n]";
    let operators = "or|and|==|~=|<|<=|>|>=|..|+|-|*|% 3 +|/ 2 -|or|and|+|==";
    let around = "(@)|(@)|not @|- @|#@|tonumber(@)|tostring(@)|type(@)|math.floor(@)|math.max(@, 1)|math.min(2, @)|t[@]|\
                  tostring((@) / 3)|string.len(@)|string.sub(@, -2)|string.find(@, '%d')|select('#', unpack(t), @)|\
                  cjson.encode({@})|cjson.decode(@)|(function(x) return x end)(@)|string.format('%5.1f', @)";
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
fn scripts_mean_what_they_mean_in_redis() {
    let shapes = select(vec![
        "return @",
        "if @ then return 1 elseif @ then return {n, 'x', false, true} else return end",
        "for i = 3, 1, -1 do local n = n + i; if @ then break end; t[#t + 1] = n end return t",
        "for i, key in ipairs(ARGV) do n = @ if not n then return i .. key end end return n",
        "local n, m = @, n do local m = 9 end table.insert(t, m) --[[ a ]] return n or t -- b",
        "if @ then return redis.status_reply('FINE') end return redis.error_reply('NO way')",
    ]);
    beside_redis(1_500, &(shapes, expression()), |(shape, expression), clients| {
        let script = format!("local n = 2; local t = {{4, '5'}}\n{}", shape.replace('@', &expression));
        let words: Vec<String> = ["EVAL", &script, "1", "k", "10", "z"].map(str::to_owned).into();
        let [ours, redis] = clients.each_mut().map(|client| {
            client.send(std::slice::from_ref(&words));
            client.answer()
        });
        prop_assert_eq!(
            comparable(&words, &ours),
            comparable(&words, &redis),
            "{}: {}, {}",
            script,
            ours,
            redis
        );
        Ok(())
    });
}
