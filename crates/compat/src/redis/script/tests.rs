//! What the evaluator refuses, and its bounds. A real Redis checks what it answers, in the tests of the program.

use crate::redis::tests::FakeNode;

async fn eval(script: &str) -> String {
    FakeNode::default().connect().eval(script, "2 a b x 5").await
}

#[tokio::test(start_paused = true)]
async fn a_script_is_refused_with_the_word_that_is_not_known() {
    for (script, said) in [
        ("local a = 1\nwhile true do end", "line 2 of the script: the word 'while'"),
        ("local function f() end", "the word 'function'"),
        ("return string.sub(KEYS[1], 2)", "the word 'string.sub'"),
        ("count = 1", "the word 'count'"),
        ("do local a = 1 end return a", "the word 'a'"),
        ("return 2 ^ 3", "the sign '^'"),
        ("return 1 return 2", "found 'return', expected the end"),
        ("if 1 then", "found the end, expected 'end'"),
        ("break", "found 'break'"),
        ("return 'a\\65'", "the escape \\6"),
        ("return 'a", "a text has no end"),
        ("return redis.pcall('zadd', KEYS[1], 1, 1)", "unknown command in a script 'zadd'"),
        ("return {{}}", "no list"),
        ("return 'a' .. 1 / 3", "a whole one"),
    ] {
        let answer = eval(script).await;
        assert!(answer.contains(said) && answer.ends_with("see docs/redis.md"), "{script}: {answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn steps_depth_and_text_are_bounded() {
    let nested = |open: &str, close: &str| format!("return {}1{}", open.repeat(1_000), close.repeat(1_000));
    for (script, said) in [
        ("for i = 1, 1e18 do end".to_owned(), "more than 10000 steps"),
        ("for i = 1, 1, 0 do end".to_owned(), "more than 10000 steps"),
        ("for _, key in ipairs(KEYS) do table.insert(KEYS, key) end".to_owned(), "more than 10000 steps"),
        ("local s = 'ab' for i = 1, 40 do s = s .. s end".to_owned(), "has 8192 bytes"),
        (format!("local t = {{}} for i = 1, 200 do t[i] = '{}' end", "a".repeat(4_000)), "10000 steps"),
        (nested("(", ")"), "nested more than 32 deep"),
        (nested("not ", ""), "nested more than 32 deep"),
        (nested("{", "}"), "nested more than 32 deep"),
        ("do ".repeat(1_000), "nested more than 32 deep"),
        (" ".repeat(8_193), "expected at most 8192"),
        (format!("return 0{}", "+1".repeat(4_000)), ":4000"),
    ] {
        let answer = eval(&script).await;
        assert!(answer.contains(said), "{script}: {answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_mistake_keeps_the_writes_before_it_and_a_refusal_keeps_none() {
    let mut client = FakeNode::default().connect();
    client.eval("redis.call('set', 'refused', 1) redis.call('incr', 'n')", "0").await;
    client.eval("redis.call('set', 'mistaken', 1) redis.call('get')", "0").await;
    assert_eq!(client.ask("GET refused; GET mistaken").await, "$-1; 1");
}

#[tokio::test(start_paused = true)]
async fn select_in_a_script_ends_with_it() {
    let mut client = FakeNode::default().connect();
    client.eval("redis.pcall('SELECT', tonumber(ARGV[1])) redis.call('set', KEYS[1], 'one')", "1 k 1").await;
    assert_eq!(client.ask("GET k; SELECT 1; GET k").await, "$-1; +OK; one");
}
