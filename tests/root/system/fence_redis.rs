//! `kunci fence redis` against a real Redis.

use crate::helpers::{AtNode as _, NOBODY};
use crate::shell;
use kunci_harness::console::steps;
use kunci_harness::redis_server::RedisServer;
use kunci_harness::{Cluster, tempdir};
use redis::cmd;
use serde_json::Value;
use std::process::{Command, Stdio};

/// Exit code, standard output and standard error.
fn kunci(words: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(kunci_harness::program());
    command.args(["fence", "redis"]).args(words).env_remove("REDIS_URL").stdin(Stdio::null());
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn checked(server: &RedisServer) -> (i32, Value) {
    let (code, out, err) = kunci(&["check", "--json", "--redis", &server.url()]);
    (code, serde_json::from_str(&out).unwrap_or_else(|_| panic!("{out}{err}")))
}

/// The check finds out that a lost cluster's tokens were ahead of the clock, so that the fence refuses its holders
/// and admits the old ones.
#[test]
fn check_finds_a_token_that_the_cluster_has_not_given_out() {
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &["--appendonly", "yes", "--appendfsync", "always"]);
    let nodes = Cluster::of(1).start();
    let url = nodes.url(0);
    let check = || kunci(&["check", "--redis", &server.url(), "--endpoints", &url]);
    assert_eq!(kunci(&["install", "--redis", &server.url()]).0, 0);
    assert_eq!(check(), (0, check().1, String::new()));

    cmd("SET").arg(&["kunci:fence:{cart/7}", "2000000000000000"]).exec(&mut server.connect()).unwrap();

    let (code, said, _) = check();
    assert_eq!(code, 1);
    assert!(said.contains("kunci token-floor 2001099511627776"), "{said}");
}

fn codes(report: &Value) -> Vec<&str> {
    let findings = report["nodes"][0]["findings"].as_array().unwrap();
    findings.iter().map(|finding| finding["code"].as_str().unwrap()).collect()
}

fn set(server: &RedisServer, name: &str, value: &str) {
    cmd("CONFIG").arg(&["SET", name, value]).exec(&mut server.connect()).unwrap();
}

#[test]
fn the_fence_is_installed_and_checked_by_two_commands() {
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &["--appendonly", "yes", "--appendfsync", "always"]);
    let (code, report) = checked(&server);
    assert_eq!((code, codes(&report)), (1, vec!["not_installed"]), "{report}");

    let (code, out, err) = kunci(&["install", "--redis", &server.url()]);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(out.trim_end().ends_with(": loaded"), "{out}");
    let (code, report) = checked(&server);
    assert_eq!((code, codes(&report)), (0, vec![]), "{report}");
    assert_eq!((&report["usable"], &report["nodes"][0]["library"]), (&true.into(), &"current".into()));

    let admit = ["kunci_admit", "1", "kunci:fence:{r}", "7"];
    let admitted: String = cmd("FCALL").arg(&admit).query(&mut server.connect()).unwrap();
    assert_eq!(admitted, "7");
    let (code, out, _) = kunci(&["install", "--json", "--redis", &server.url()]);
    let body: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((code, &body["nodes"][0]["loaded"]), (0, &true.into()), "{body}");
    let kept: String = cmd("GET").arg("kunci:fence:{r}").query(&mut server.connect()).unwrap();
    assert_eq!(kept, "7", "an install forgets nothing");
}

#[test]
fn settings_that_put_kept_tokens_at_risk_are_found() {
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &[]);
    assert_eq!(kunci(&["install", "--redis", &server.url()]).0, 0);
    let (code, report) = checked(&server);
    assert_eq!((code, codes(&report)), (0, vec!["no_append_only_file"]), "{report}");

    set(&server, "appendonly", "yes");
    set(&server, "maxmemory-policy", "allkeys-lru");
    let (code, report) = checked(&server);
    assert_eq!((code, codes(&report)), (0, vec!["would_evict_fence_keys", "synced_late"]), "{report}");
    set(&server, "maxmemory", "100mb");
    let (code, out, _) = kunci(&["check", "--redis", &server.url()]);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains("error: maxmemory-policy allkeys-lru throws fence keys out"), "{out}");

    let other = "#!lua name=kunci\nredis.register_function('kunci_kept', function() return false end)";
    cmd("FUNCTION").arg(&["LOAD", "REPLACE", other]).exec(&mut server.connect()).unwrap();
    assert_eq!(codes(&checked(&server).1).first(), Some(&"other_version"));
}

#[test]
fn in_a_cluster_every_primary_is_asked() {
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &["--cluster-enabled", "yes"]);
    cmd("CLUSTER").arg(&["ADDSLOTSRANGE", "0", "16383"]).exec(&mut server.connect()).unwrap();
    let (code, out, err) = kunci(&["install", "--redis", &server.url()]);
    assert_eq!((code, out.lines().count()), (0, 1), "{out}{err}");
    let (_, report) = checked(&server);
    assert_eq!(report["nodes"][0]["library"], "current", "{report}");
}

#[test]
fn the_library_can_be_loaded_by_hand() {
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &[]);
    let (code, library, _) = kunci(&["print"]);
    assert_eq!(code, 0);
    let name: String =
        cmd("FUNCTION").arg(&["LOAD", "REPLACE", &library]).query(&mut server.connect()).unwrap();
    assert_eq!(name, "kunci");
    assert_eq!(checked(&server).1["nodes"][0]["library"], "current");
    let (_, script, _) = kunci(&["print", "--script"]);
    let token: String =
        cmd("EVAL").arg(&[&script, "1", "kunci:fence:f", "7"]).query(&mut server.connect()).unwrap();
    assert_eq!(token, "7");
}

#[test]
fn a_server_that_is_not_there_and_one_that_is_not_meant_end_in_different_codes() {
    let (code, _, err) = kunci(&["check", "--redis", &format!("redis://{NOBODY}")]);
    assert_eq!(code, 69, "{err}");
    for url in [&format!("rediss://{NOBODY}"), "127.0.0.1:x", "http://a"] {
        let (code, _, err) = kunci(&["check", "--redis", url]);
        assert_eq!(code, 2, "{url}: {err}");
    }
    let directory = tempdir();
    let server = RedisServer::start(directory.path(), &["--requirepass", "secret"]);
    let (code, _, err) = kunci(&["check", "--redis", &server.url()]);
    assert_eq!(code, 1, "{err}");
    assert!(err.contains("NOAUTH"), "{err}");
    let with_password = server.url().replace("redis://", "redis://:secret@");
    assert_eq!(kunci(&["install", "--redis", &with_password]).0, 0);
}

/// Every command of docs/fence-redis.md does what it shows, in the shell of a reader, with a node and a Redis.
#[test]
fn every_command_of_the_page_does_what_it_shows() {
    let nodes = Cluster::of(1).start();
    let directory = nodes.directory();
    let server = RedisServer::start(directory, &["--appendonly", "yes", "--appendfsync", "always"]);
    let port = server.url().rsplit(':').next().unwrap().to_owned();
    let page = include_str!("../../../docs/fence-redis.md").replace(":6379", &format!(":{port}"));
    // A `redis-cli` that adds the test's port. A shell function wouldn't reach the shells that `kunci exec` starts.
    let own = format!(
        "printf '#!/bin/sh\\nexec /usr/bin/redis-cli -p {port} \"$@\"' >redis-cli; chmod +x redis-cli"
    );
    assert!(shell::script(&own).current_dir(directory).status().unwrap().success());

    shell::check(&steps(&page), 15, |shell| {
        shell.current_dir(directory).env("PATH", format!("{}:{}", directory.display(), shell::search_path()));
        shell.env("REDIS_URL", server.url()).env("KUNCI_ENDPOINTS", nodes.endpoints())
    });
}
