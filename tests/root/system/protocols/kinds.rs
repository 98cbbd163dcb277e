//! Modes, several locks, transfers and maintenance blocks (closures) on the command line, and docs/kinds.md.

use crate::helpers::NOBODY;
use crate::shell;
use kunci_harness::console::{is_as_shown, steps};
use kunci_harness::server::{Server, exec, finish, kunci, run};
use kunci_harness::{free_port, program, tempdir, until};
use serde_json::json;
use std::io::{BufRead as _, BufReader};

#[track_caller]
fn assert_shown(found: &str, shown: &str) {
    assert!(is_as_shown(shown, found), "expected\n{shown}\nfound\n{found}");
}

#[test]
fn every_command_of_the_page_does_what_it_shows() {
    let (server, directory) = (Server::start(), tempdir());
    let page = include_str!("../../../../docs/kinds.md").to_owned();
    let page =
        [":7471", ":7472"].iter().fold(page, |page, port| page.replace(port, &format!(":{}", free_port())));
    shell::check(&steps(&page), 30, |shell| {
        shell.current_dir(&directory).env("KUNCI_ENDPOINTS", &server.native)
    });
}

/// No node runs, so any other exit code would show that one was asked.
#[test]
fn what_cannot_be_granted_is_a_mistake_in_the_arguments() {
    let seventeen: String = (0..17).map(|number| format!(" r{number}")).collect();
    for (words, said) in [
        ("acquire r --permits 3/2", "3 permits of 2"),
        ("acquire r --permits 0/0", "the total of permits is 0"),
        ("bench hand-off --permits 4", "as in 2/10"),
        ("acquire r --shared --permits 1/2", "cannot be used with"),
        ("acquire a b a", "names a twice"),
        (&format!("acquire {seventeen}"), "17 resources"),
        ("exec a b --shared -- true", "lock them exclusively"),
        ("exec a b --fence-postgres -- true", "passes one resource"),
        ("close --prefix --reason x", "NAME"),
        ("elect r --ttl 2s --grace 2s", "too long for --ttl"),
    ] {
        let ran = run(kunci(words).env("KUNCI_ENDPOINTS", NOBODY.to_string()));
        assert!(ran.code == Some(2) && ran.stderr.contains(said), "{words}: {ran:?}");
    }
}

#[test]
fn a_command_cannot_upgrade_its_lock_but_may_share_it_again() {
    let server = Server::start();
    for mode in ["--shared", "--permits 1/2"] {
        let ran = run(&mut exec(&server, "r", mode, &format!("{} exec other r -- true", program())));
        assert!(ran.code == Some(2) && ran.stderr.contains("can't be upgraded"), "{ran:?}");
        let ran = run(&mut exec(&server, "r", mode, &format!("{} exec r {mode} -- true", program())));
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
    // `KUNCI_HELD` names a lock that an outer `kunci exec` no longer holds.
    server.hold("--shared --ttl 10m");
    assert_eq!(run(exec(&server, "r", "--try", "true").env("KUNCI_HELD", "1 r")).code, Some(75));
    assert_eq!(run(&mut exec(&server, "r", "--permits 1/2 --skip-ok", "true")).code, Some(77));
}

#[test]
fn several_locks_are_waited_for_and_held_as_one() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        server.hold("--owner w --ttl 10m");
        assert_shown(&server.ask(protocol, "acquire a r --try").stderr, "…kunci: r is held by w …");
        let script = format!("echo $KUNCI_RESOURCE; {} renew a", program());
        let mut both = kunci("exec r a");
        let both = both.args(server.option(protocol)).args(["--", "sh", "-c", &script]).spawn().unwrap();
        until("it waits", || server.status("a")["queueLength"] == 1);
        assert_shown(&server.done("queue a").stdout, "… ATTACHED RESOURCES\n1 … yes 2");
        assert_eq!(server.ask(protocol, "exec a --try -- true").code, Some(75));

        server.force("r");

        assert_shown(&finish(both).stdout, "r\na renewed…");
        assert!(server.is_free("a") && server.is_free("r"));
    }
}

#[test]
fn a_waiter_of_a_pool_is_explained_and_learns_its_members() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        server.hold("--owner w --ttl 10m");
        server.done("close a --reason broken");
        let mut two = kunci("exec r b,c a --any 2 --owner trainer");
        let script = "echo $KUNCI_RESOURCE; echo \"$KUNCI_HELD\" | cut -d' ' -f2";
        let two = two.args(server.option(protocol)).args(["--", "sh", "-c", script]).spawn().unwrap();
        until("it waits", || server.status("b,c")["queueLength"] == 1);
        assert_shown(&server.done("queue r").stdout, "… RESOURCES\n1 … any 2 of 3, with 1 free for it");
        let status = server.done("status b,c").stdout;
        assert!(
            status.contains("trainer is next, and waits for several resources: it needs any 2 of 3"),
            "{status}"
        );
        assert_eq!(server.ask(protocol, "exec b,c --try -- true").code, Some(75));

        server.force("r");

        assert_shown(&finish(two).stdout, "r\nb,c\nr");
        assert_shown(&server.ask(protocol, "exec a r --any 1 --try -- printenv KUNCI_RESOURCE").stdout, "r");
        assert!(server.is_free("b,c") && server.is_free("r"));
        let nested = server
            .ask(protocol, &format!("exec a r --any 1 -- {} exec r s --any 2 --try -- true", program()));
        assert!(nested.stderr.contains("it waits for itself"), "{nested:?}");
    }
}

#[test]
fn a_pool_that_cannot_be_granted_is_refused_by_name() {
    let many: Vec<_> = (0..257).map(|number| format!("gpu/{number}")).collect();
    for (words, named) in [
        ("a b --any 0", "--any is 0, expected 1 to 2"),
        ("a b --any 3", "--any is 3, expected 1 to 2"),
        ("a b a --any 1", "twice"),
        ("a b --any 1 --shared", "--shared"),
        ("a b --any 1 --permits 1/2", "--permits"),
        (&format!("{} --any 1", many.join(" ")), "the pool has 257 resources: expected 1 to 256"),
    ] {
        let refused = run(&mut kunci(&format!("acquire {words} --endpoints {NOBODY}")));
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.stderr.contains(named), "{refused:?}");
    }
}

#[test]
fn a_transfer_whose_answer_was_not_read_is_repeated_by_its_request_id() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let old = server.hold("--ttl 10m");
        let transfer = format!("transfer r {} --to next --ttl 5m --json", old["leaseId"].as_str().unwrap());
        let full = std::fs::File::create("/dev/full").unwrap();
        let unread = run(kunci(&transfer).args(server.option(protocol)).stdout(full));
        assert_eq!(unread.code, Some(74), "{unread:?}");
        assert_eq!(server.ask(protocol, &transfer).code, Some(1));

        let advice = unread.stderr.split_once("repeat with ").unwrap().1;
        let new = server.ask(protocol, &format!("{transfer} {advice}")).json();

        let status = server.status("r");
        assert_eq!((&status["holder"], &status["ttlMs"]), (&json!("next"), &json!(300_000)));
        server.done(&format!("release r {}", new["leaseId"].as_str().unwrap()));
    }
}

#[test]
fn open_ends_the_closures_of_its_scope_and_names_the_others() {
    let server = Server::start();
    let own = ["r --reason old", "r --reason new", "r --id x --reason x", "r --id y/z --reason y"];
    for words in own.into_iter().chain(["--all --reason all", "s --reason s"]) {
        server.done(&format!("close {words}"));
    }
    let reasons = |words: &str, field: &str| {
        let body = server.done(&format!("{words} --json")).json();
        json!(body[field].as_array().unwrap().iter().map(|closure| &closure["reason"]).collect::<Vec<_>>())
    };
    let waiter = exec(&server, "r", "", "echo ran").spawn().unwrap();
    until("it waits", || server.status("r")["queueLength"] == 1);

    assert_eq!(reasons("open s --id y/z", "stillClosed"), json!(["all", "s"]));
    assert_eq!(reasons("open r --id x", "stillClosed"), json!(["all", "new", "y"]));
    assert_eq!(reasons("open r", "stillClosed"), json!(["all"]));
    assert_shown(
        &server.done("status r").stdout,
        "r is closed\nwaiting 1\nclosure every resource is closed until …",
    );
    assert_eq!(reasons("open --all", "stillClosed"), json!(["s"]));

    assert_eq!(finish(waiter).stdout, "ran\n");
    assert_eq!(reasons("closures", "closures"), json!(["s"]));
}

#[test]
fn watch_top_and_audit_show_modes_transfers_and_closures() {
    let server = Server::start();
    server.hold("--permits 2/10 --owner a --ttl 5m");
    let second = server.hold("--permits 3/10 --owner b --ttl 5m");
    server.done(&format!("transfer r {} --to c", second["leaseId"].as_str().unwrap()));
    server.done("close r --prefix --for 1h --reason moving");

    let mut watch = kunci("watch --after 0").args(server.option("http")).spawn().unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let events: Vec<_> = lines.take(5).map(Result::unwrap).collect();
    watch.kill().unwrap();
    finish(watch);
    assert_shown(&events[2], "3 transferred r b token 2 …to c");
    assert_shown(&events[3], "4 granted r c token 4 permits 3/10 epoch 1");
    assert_shown(&events[4], "5 closed prefix r opens in 1h00m (moving)");

    assert_shown(&server.done("ls").stdout, "… MODE HOLDERS CLOSED\nr a 1 … permits 5/10 2 moving");
    assert_shown(
        &server.done("status r").stdout,
        "… HELD FOR HOLD LIMIT IN PERMITS ADDRESS\na 1 … 2 127.0.0.1:…\nc 4 … 3 127.0.0.1:…",
    );
    let transferred = server.ask("http", "force-release r --now --token 2 --reason stuck");
    assert_shown(&transferred.stderr, "…; `kunci status` shows each holder's token");
    assert_shown(&server.done("top").stdout, "…! prefix r is closed …\nr a and 1 more (permits 5/10) 1 …");
    let top = server.done("top --json").json();
    assert_eq!((&top["closures"][0]["prefix"], &top["locks"][0]["permitsUsed"]), (&json!("r"), &json!(5)));

    let audit = |words: &str| run(kunci(&format!("audit {words} --data")).arg(server.data()));
    until("the closure is recorded", || audit("--kind closed").stdout.contains("prefix r"));
    assert_shown(&audit("--held r").stdout, "r was held by a\n… permits 2/10 epoch 1 …\nand by c\n…");
    assert_eq!(audit("--held r --json").json()["others"][0]["grant"]["owner"], "c");
}
