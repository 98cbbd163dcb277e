//! Which cluster is asked, and over which protocol: option, environment, default.

use crate::helpers::NOBODY;
use kunci_harness::free_port;
use kunci_harness::server::{Server, kunci, run};

/// Two separate nodes. A lock is held at only one of them, which shows which one was asked.
fn two() -> [Server; 2] {
    let two = [Server::start(), Server::start()];
    for (server, owner) in two.iter().zip(["w-1", "w-2"]) {
        let held = run(kunci(&format!("acquire r --owner {owner} --ttl 10m")).args(server.option("native")));
        assert_eq!(held.code, Some(0), "{held:?}");
    }
    two
}

#[test]
fn an_option_beats_the_environment() {
    let [first, second] = two();
    let says = |words: &str, variable: &str| {
        let ran = run(kunci(words).env("KUNCI_ENDPOINTS", variable));
        assert_eq!(ran.code, Some(0), "{words}: {ran:?}");
        ran.stdout
    };
    for verb in ["status r", "ls", "queue r --json"] {
        let holder = |text: String| (text.contains("w-1"), text.contains("w-2"));
        if !verb.starts_with("queue") {
            assert_eq!(holder(says(verb, &first.native)), (true, false), "{verb}");
            assert_eq!(holder(says(verb, &first.url)), (true, false), "{verb}");
        }
        for option in [&second.native, &second.url] {
            let text = says(&format!("{verb} --endpoints {option}"), &first.native);
            assert!(!text.contains("w-1"), "{verb} {option}: {text}");
        }
    }
}

/// One address is enough for all commands: calls that the native protocol doesn't have go over HTTP.
#[test]
fn every_verb_takes_either_form_of_an_address() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let does = |words: &str| {
            let (verb, rest) = words.split_once(" -- ").unwrap_or((words, ""));
            let mut command = kunci(verb);
            command.args(server.option(protocol));
            if !rest.is_empty() {
                command.arg("--").args(rest.split(' '));
            }
            let ran = run(&mut command);
            assert_eq!(ran.code, Some(0), "{words} {protocol}: {ran:?}");
            ran
        };
        let token =
            does("acquire r --owner w --ttl 10m --metadata note --json").json()["fencingToken"].clone();
        assert_eq!(server.status("r")["metadata"], "note");
        assert!(does(&format!("renew r --owner w --token {token}")).stdout.contains("renewed"));
        for verb in ["ls", "queue r", "history r", "policy", "cluster status", "exec n --metadata x -- true"]
        {
            does(verb);
        }
        does(&format!("force-release r --now --token {token} --reason test"));
        assert!(server.is_free("r"));
    }
}

#[test]
fn an_address_that_cannot_be_meant_is_a_mistake_in_the_arguments() {
    for (words, says) in [
        ("status r --endpoints a:1,http://a:1", "use one form for all"),
        ("status r --endpoints ,", "found no address"),
        ("status r --endpoints a:99999", "`a:99999` is no address"),
        ("exec r --endpoints a -- true", "`a` is no address"),
        (
            &format!("bench reads --connections 2 --endpoints http://{NOBODY}"),
            "over HTTP each client has one of its own",
        ),
    ] {
        let ran = run(&mut kunci(words));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(2), ""), "{words}: {ran:?}");
        assert!(ran.stderr.contains(says), "{words}: {ran:?}");
    }
    let ran = run(kunci("status r").env("KUNCI_ENDPOINTS", "nonsense"));
    assert!(ran.code == Some(2) && ran.stderr.contains("KUNCI_ENDPOINTS: `nonsense`"), "{ran:?}");
}

#[test]
fn no_node_is_69_and_one_of_several_is_enough() {
    let server = Server::start();
    for nobody in [
        format!("{NOBODY},127.0.0.1:{}", free_port()),
        format!("http://{NOBODY},http://127.0.0.1:{}", free_port()),
    ] {
        for words in [
            "acquire r --retry-timeout 300ms",
            "renew r AAAAAAAAAAAAAAAAAAAAAA --retry-timeout 300ms",
            "status r",
            "ls",
        ] {
            let ran = run(&mut kunci(&format!("{words} --json --endpoints {nobody}")));
            assert_eq!(
                (ran.code, ran.json()["applied"].as_str()),
                (Some(69), Some("no")),
                "{words}: {ran:?}"
            );
            assert!(ran.stderr.contains("check --endpoints"), "{words}: {ran:?}");
        }
    }
    for some in [format!("{NOBODY},{}", server.native), format!("http://{NOBODY},{}", server.url)] {
        let ran = run(&mut kunci(&format!("status r --endpoints {some}")));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "r is free\n  waiting  0\n"), "{ran:?}");
    }
}
