//! Redis keys of any bytes, large releases and `WATCH`, through followers.

use crate::foreign::support::WholeNode;
use kunci_harness::virtual_time;
use serde_json::json;
use std::time::Duration;

#[virtual_time::test]
async fn a_key_of_any_bytes_is_listed_under_a_name_that_an_operator_can_force() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    for key in
        ["''", r"'\172\237\0\5t\0\13lock:order:42'", "string.rep('k',1024)", r"string.rep('\255',1024)"]
    {
        let take = format!("EVAL return(redis.call('setnx',{key},1)) 0");
        assert_eq!([redis.say(&take).await, redis.say(&take).await], [":1", ":0"], "{key}");

        let listed = node.get("/locks").await.body["locks"][0].clone();
        let name = listed["resource"].as_str().unwrap();
        let path = format!("/locks/{}", name.replace('%', "%25"));
        assert!(name.bytes().all(|byte| byte.is_ascii_graphic()), "{name}");
        assert_eq!(node.get(&path).await.body["held"], true, "{key}");
        assert_eq!(node.call("POST", &format!("{path}/open"), json!({})).await.status, 200);
        assert_eq!(node.get(&path.replace("/locks/", "/audit?resource=")).await.status, 200);
        let acquired = node.call("POST", &format!("{path}/acquire"), json!({ "clientId": "a" })).await;
        assert_eq!(acquired.status, if name.len() > 256 { 400 } else { 409 }, "{}", acquired.text);

        let force = json!({ "fencingToken": listed["fencingToken"], "reason": "test", "deleteData": true });
        let forced = node.call("POST", &format!("{path}/force-release"), force).await;
        assert_eq!((forced.status, redis.say("DBSIZE").await.as_str()), (200, ":0"), "{}", forced.text);
    }
    drop(redis);
}

#[virtual_time::test]
async fn a_release_at_a_follower_looks_at_the_key_of_each_of_2100_holders() {
    let nodes = WholeNode::three().await;
    let mut redis = nodes[1].redis().await;
    let share = "local\tall={}for\ti=ARGV[1]+1,ARGV[1]+300\tdo\tredis.call('set',string.rep('h',600)..i,1,'ex',3000)\
                 table.insert(all,i)end\treturn(redis.call('sadd','lock',unpack(all)))";
    for first in (0..2_100).step_by(300) {
        assert_eq!(redis.say(&format!("EVAL {share} 0 {first}")).await, ":300");
    }
    let release = "local\tn=0\tfor\t_,i\tin\tipairs(redis.call('smembers','lock'))do\t\
                   n=n+redis.call('del',string.rep('h',600)..i)end\tredis.call('del','lock')return(n)";
    assert_eq!([redis.say(&format!("EVAL {release} 0")).await, redis.say("DBSIZE").await], [":2100", ":0"]);
    drop(redis);
}

#[virtual_time::test]
async fn exec_is_aborted_if_a_watched_key_has_come_and_gone() {
    let nodes = WholeNode::three().await;
    let (mut watcher, mut other) = (nodes[1].redis().await, nodes[2].redis().await);
    for (meanwhile, queued, answer) in [
        (&["SET k a", "DEL k"][..], "SET done 1", "*-1"),
        (&["SET k a PX 5"], "SET done 1", "*-1"),
        (&["SET k a", "DEL k"], "GET k", "*-1"),
        (&["SET unwatched a", "DEL unwatched", "DEL k"], "DEL done", "*1"),
    ] {
        watcher.say("WATCH k").await;
        for command in meanwhile {
            other.say(command).await;
        }
        while other.say("EXISTS k").await == ":1" {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        watcher.say("MULTI").await;
        watcher.say(queued).await;
        assert_eq!(watcher.say("EXEC").await, answer, "{meanwhile:?}");
    }
    assert_eq!(watcher.answer().await, ":0");
    drop((watcher, other));
}
