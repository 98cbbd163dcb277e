//! The sandbox and the limits of scripts. A real Redis checks what they answer, in the system tests.

use crate::redis::limits::SCRIPT_BYTES_MAX;
use crate::redis::tests::FakeNode;

/// Runs each script, and checks that its answer contains the text beside it, and that the next script works.
async fn expect(cases: &[(&str, &str)]) {
    let mut client = FakeNode::default().connect();
    for (script, said) in cases {
        let answer = client.eval(script, "2 a b x 5").await;
        assert!(answer.contains(said), "{script:.80}: {answer:.300}");
        assert_eq!(
            client.eval("return ('ab'):rep(2):find('ba') + #KEYS", "0").await,
            ":2",
            "after {script:.80}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_script_has_the_functions_and_libraries_of_redis() {
    expect(&[
        ("local function sum(a, ...) return a and a + sum(...) or 0 end return sum(unpack({1, 2, 3}))", ":6"),
        ("local n = 0 while n < 3 do n = n + 1 end repeat n = n * 2 until n > 20 return n", ":24"),
        ("return {tostring(1 / 3), 10 / 2 .. '', string.format('%d-%s', 3, ARGV[1])}", "*3 0.33333333333333 5 3-x"),
        ("local t = {3, 1, 2} table.sort(t) return table.concat(t, ',')", "1,2,3"),
        ("return cjson.encode({cjson.decode('{\"a\":[1.5,null,\"/\"]}'), {}})", r#"[{"a":[1.5,null,"\/"]},{}]"#),
        ("return {pcall(cjson.decode, '{')}", "Expected JSON"),
        ("return {bit.bnot(0), bit.lshift(1, 33), bit.tohex(255, -4)}", "*3 :-1 :2 00FF"),
        ("return redis.sha1hex('')", "da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ("return {pcall(redis.call, 'incr', 'a', 'b')}", "*2 $-1 ERR Wrong number of args"),
        ("redis.setresp(3) redis.call('zadd', 'z', 1.5, 'a') return redis.call('zscore', 'z', 'a').double * 2", ":3"),
        ("#!lua flags=no-writes\nreturn redis.call('del', 'a')", "-ERR Write commands are not allowed"),
        ("\nerror('no')", "-ERR user_script:2: no"),
        ("if 1 then", "-ERR Error compiling script"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_script_reaches_nothing_outside_and_leaves_nothing_behind() {
    let mut client = FakeNode::default().connect();
    let absent = "load loadstring require dofile getfenv setfenv newproxy collectgarbage print os io debug coroutine buffer vector";
    for name in absent.split(' ') {
        let answer = client.eval(&format!("return {name}"), "0").await;
        assert!(answer.ends_with(&format!("nonexistent global variable '{name}'")), "{answer}");
    }
    expect(&[
        ("count = 1", "readonly table"),
        ("rawset(_G, 'count', 1)", "readonly table"),
        ("setmetatable(_G, {})", "metatable"),
        ("getmetatable('').__index = {}", "readonly table"),
        ("getmetatable('').__index.find = nil", "readonly table"),
        ("redis.call = print", "'print'"),
        ("for _, library in ipairs({redis, cjson, bit, math, table, string}) do if pcall(rawset, library, 1, 1) then return 1 end end", "$-1"),
        ("\x06\x03\x00", "Error compiling script"),
        ("--!optimize 2\nreturn tostring(0.1 + 0.2) == '0.3'", ":1"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn steps_are_bounded_wherever_a_script_spends_them() {
    const STEPS: &str = "-ERR kunci: the script takes more than 1000000 steps";
    expect(&[
        ("while true do end", STEPS),
        ("while true do pcall(function() while true do end end) end", STEPS),
        ("xpcall(function() while true do end end, function() while true do end end) return 1", STEPS),
        ("return ('a'):rep(40):find(('a?'):rep(40) .. ('a'):rep(40) .. 'b')", STEPS),
        ("for i = 1, 100000 do end return 1", ":1"),
    ])
    .await;
}

#[tokio::test]
async fn time_is_bounded_where_steps_are_slow() {
    const TIME: &str = "-ERR kunci: the script takes more than 100 ms";
    expect(&[
        ("local s = ('a'):rep(100000) return s:find('a*b')", TIME),
        ("local s, t = ('1'):rep(900000), {} for i = 1, 7000 do t[i] = s end return math.max(unpack(t))", TIME),
        ("local s, t = ('1'):rep(900000), {} for i = 1, 7000 do t[i] = s end table.foreach(t, string.byte)", TIME),
        (&format!("local s = ('0'):rep(900000) local t = setmetatable({{}}, {{__index = unpack}}) {}", "_ = t[s] ".repeat(1_500).replacen('_', "local _", 1)), TIME),
        (&format!("local s, x = ('1'):rep(900000) {}", "x = s + s ".repeat(1_024)), "needs more than 65536 bytes"),
        ("local s = ('1'):rep(200000) while true do tonumber(s) end", TIME),
        ("local s, t = ('a'):rep(200000), {} for i = 1, 30000 do t[i] = i < 3 and s .. i or t[i - 2] end table.sort(t)", TIME),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn memory_and_answers_are_bounded() {
    const MEMORY: &str = "-ERR kunci: the script needs more than 2097152 bytes of memory";
    expect(&[
        ("return ('a'):rep(1e9)", MEMORY),
        ("return #(''):rep(2e9)", ":0"),
        ("local s = 'ab' while true do s = s .. s end", MEMORY),
        ("local t = {} while true do t = {t, t} end", MEMORY),
        ("return ('a'):rep(2000):gsub('.', ('b'):rep(2000))", MEMORY),
        ("local t = {} redis.call('set', 'a', ('a'):rep(9000)) for i = 1, 999 do t[i] = redis.call('append', 'a', 1) and redis.call('get', 'a') end", MEMORY),
        ("local s = ('a'):rep(99999) return s:find(s .. 'b', 1, true)", "multiply to more than"),
        ("local t = {} t[1] = t return t", "nested more than 32 deep"),
        ("local t = {} t[1] = t return cjson.encode(t)", "excessive nesting"),
        ("return cjson.decode(('['):rep(9999))", "recursion limit"),
        ("local t = {} for i = 1, 30 do t = {t, t} end return t", "more than 1048576 bytes"),
        ("local t = {} for i = 1, 30 do t = {t, t} end return cjson.encode(t)", "more than 65536 bytes"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn arguments_count_as_memory() {
    let mut client = FakeNode::default().connect();
    let script = format!("return #ARGV[1] -- {}", "+".repeat(2_000));
    assert_eq!(client.eval(&script, "0 abc").await, ":3");
    let answer = client.eval(&script, &format!("0 {}", "1".repeat(100_000))).await;
    assert!(answer.contains("bytes of memory"), "{answer}");
}

#[tokio::test(start_paused = true)]
async fn nesting_never_overflows_the_stack() {
    let nested = |open: &str, close: &str| {
        let times = (SCRIPT_BYTES_MAX - 20) / (open.len() + close.len());
        [times, 990, 490, 320].map(|depth| {
            format!("return {}1{}", open.repeat(depth.min(times)), close.repeat(depth.min(times)))
        })
    };
    let shapes = [
        ("(", ")"),
        ("{", "}"),
        ("not ", ""),
        ("", "+1"),
        ("1 ..", ""),
        ("type(", ")"),
        ("function()return ", " end"),
    ];
    for script in shapes.into_iter().flat_map(|(open, close)| nested(open, close)) {
        expect(&[(&script, "")]).await;
    }
    expect(&[
        (&"do ".repeat(5_000), "Error compiling script"),
        (&" ".repeat(SCRIPT_BYTES_MAX + 1), "expected at most 16384"),
        ("local function f() return 1 + f() end return f()", "-ERR"),
        ("local function f(s) return s:gsub('.', f) end return f('a')", "stack overflow"),
        ("local function f() table.sort({1, 2}, f) end f()", "stack overflow"),
        (
            "local t = {} return setmetatable(t, {__index = function(_, k) return t[k] end}).a",
            "stack overflow",
        ),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_mistake_keeps_the_writes_before_it_and_a_refusal_keeps_none() {
    let mut client = FakeNode::default().connect();
    client.eval("redis.call('set', 'refused', 1) pcall(redis.call, 'keys', '*')", "0").await;
    client.eval("redis.call('set', 'mistaken', 1) redis.call('get')", "0").await;
    assert_eq!(client.ask("GET refused; GET mistaken").await, "$-1; 1");
}

#[tokio::test(start_paused = true)]
async fn select_in_a_script_ends_with_it() {
    let mut client = FakeNode::default().connect();
    client.eval("redis.pcall('SELECT', tonumber(ARGV[1])) redis.call('set', KEYS[1], 'one')", "1 k 1").await;
    assert_eq!(client.ask("GET k; SELECT 1; GET k").await, "$-1; +OK; one");
}

#[tokio::test(start_paused = true)]
async fn numbers_are_read_and_written_as_in_lua_5_1() {
    expect(&[
        ("return cjson.decode('1798700000.0072799') == 1798700000.0072799", ":1"),
        ("return table.concat(cjson.decode('[1e999, -0, 0x10, 0.30000000000000004]'), '|')", "inf|-0|16|0.3"),
        ("return string.format('%d%% %s|%.17g', 1, 1 / 3, 0.1)", "1% 0.33333333333333|0.10000000000000001"),
        (
            "return 2 ^ 53 .. '..' .. [=[..]]]=] --[[ ' ]] .. 1 / 3 .. '\\'..'",
            "9.007199254741e+15....]]0.33333333333333'..",
        ),
        ("return string.len(1 / 3)", ":16"),
        ("return 'a' .. nil", "user_script:1: attempt to concatenate a nil value"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_queue_of_1024_waiters_is_rescored_and_emptied_by_one_script_each() {
    let mut client = FakeNode::default().connect();
    let ids: Vec<String> = (0..1_024).map(|number| format!("{number:056}")).collect();
    assert_eq!(
        client.ask(&format!("RPUSH q {}; ZADD z 7 {}", ids.join(" "), ids.join(" 7 "))).await,
        ":1024; :1024"
    );
    let rescore =
        "for _, id in ipairs(redis.call('zrange', 'z', 0, -1)) do redis.call('zincrby', 'z', -2, id) end";
    assert_eq!([client.eval(rescore, "0").await, client.ask("ZCOUNT z 5 5").await], ["$-1", ":1024"]);
    let empty = "local sum = 0 while redis.call('lindex', 'q', 0) do local id = redis.call('lpop', 'q') \
                 sum = sum + redis.call('zscore', 'z', id) redis.call('zrem', 'z', id) end return sum";
    assert_eq!(
        [client.eval(&format!("{rescore} {empty}"), "0").await, client.ask("EXISTS q z").await],
        [":3072", ":0"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_command_that_is_too_large_for_the_first_run_takes_effect_once() {
    let script = "local t = {} for i = 1, 1000 do t[i] = i end \
                  return {redis.call('incr', 'n'), redis.pcall('rpush', 'l', unpack(t))}";
    expect(&[(script, "*2 :1 :1000"), (script, "*2 :2 :2000")]).await;
}
