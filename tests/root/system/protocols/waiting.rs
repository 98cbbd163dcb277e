//! A user who waits for a lock, or is refused, sees who holds it. The text is the same for each command and both protocols.

use crate::helpers::side_by_side;
use kunci_harness::processes::Background;
use kunci_harness::server::{Server, exec, kunci, run};
use kunci_harness::until;
use std::time::Duration;

/// The messages without times.
fn without_times(words: &str) -> String {
    let is_time = |word: &&str| word.starts_with(|first: char| first.is_ascii_digit()) && word.ends_with('s');
    words.split(' ').filter(|word| !is_time(word)).collect::<Vec<_>>().join(" ")
}

#[test]
fn who_waits_and_who_is_refused_is_told_who_has_the_lock_in_the_same_words() {
    let by = "held by w-7 under fencing token 1, for so far";
    let verbs = [("exec", 75, "; the command was not started"), ("acquire", 1, "")];
    side_by_side(
        verbs.into_iter().flat_map(|verb| [("native", verb), ("http", verb)]),
        |(protocol, (verb, code, ends))| {
            let server = Server::start();
            server.hold("--ttl 10m --owner w-7");
            let ask = |options: &str| {
                let mut command = kunci(verb);
                command.args(server.option(protocol)).args(options.split(' ')).arg("r");
                if verb == "exec" {
                    command.args(["--", "true"]);
                }
                let ran = run(&mut command);
                assert_eq!((ran.code, ran.stdout.as_str()), (Some(code), ""), "{verb} {protocol}: {ran:?}");
                without_times(&ran.stderr)
            };
            let begins = if verb == "exec" { "kunci: r:" } else { "kunci:" };
            assert_eq!(ask("--try"), format!("{begins} {by}; use --wait to queue for it{ends}\n"));
            assert_eq!(
                ask("--wait 5s"),
                format!(
                    "kunci: waiting for r (first in the queue): {by}\n\
                     {begins} the wait is over (first in the queue), and it is {by}; use a longer --wait{ends}\n"
                )
            );
        },
    );
}

/// The message isn't repeated while nothing changes.
#[test]
fn a_waiter_prints_one_message_for_each_holder() {
    let server = Server::start();
    server.hold("--ttl 10m --owner w-1");
    let mut second = Background::start(&mut exec(&server, "r", "--owner w-2", "cat"));
    until("it waits", || server.status("r")["queueLength"] == 1);
    let mut third = Background::start(&mut exec(&server, "r", "--owner w-3", "true"));
    third.until_said("held by w-1");
    // It asks again in this time.
    std::thread::sleep(Duration::from_millis(1_500));
    server.force("r");
    third.until_said("held by w-2");

    assert_eq!([second.finish(), third.finish()], [Some(0); 2]);
    let said: Vec<String> = third.said().lines().map(without_times).collect();
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(
        said[0].starts_with("kunci: waiting for r (at most number") && said[0].contains("held by w-1"),
        "{said:?}"
    );
    assert!(said[1].starts_with("kunci: waiting for r (first in the queue): held by w-2"), "{said:?}");
}

/// A command that waits for a lock held by its own `kunci exec` reports that, also through a shell, with another lock in
/// between, and from another command.
#[test]
fn a_command_that_waits_for_its_own_lock_is_told_so() {
    let server = Server::start();
    let kunci = kunci_harness::program();
    for inner in [
        format!("{kunci} exec r --wait 1s -- true"),
        format!("{kunci} exec other -- sh -c '{kunci} acquire r --wait 1s'"),
        format!("{kunci} exec r --try -- true"),
    ] {
        let ran = run(&mut exec(&server, "r", "", &inner));
        assert!(matches!(ran.code, Some(1 | 75)), "{ran:?}");
        assert!(
            ran.stderr.contains("this command runs under that very lock, so it waits for itself"),
            "{inner}: {ran:?}"
        );
    }
    let ran = run(&mut exec(&server, "r", "", &format!("{kunci} exec other --try -- true")));
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""));
}
