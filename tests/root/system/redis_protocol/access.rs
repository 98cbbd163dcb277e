//! Access tokens and rights over the Redis protocol.

use crate::callers::Callers;
use crate::redis_protocol::client::{Client, PROTOCOLS};
use kunci_harness::cluster::{Single, done, until};

#[test]
fn each_command_needs_an_access_token_in_force_and_its_right() {
    let directory = tempfile::tempdir().unwrap();
    let node = Single::start(directory.path(), "a", &PROTOCOLS);
    assert!(Client::to(node.http()).ask("GET a").starts_with("-LOADING"));
    let file = |name: &str| directory.path().join(name).display().to_string();
    let Callers { as_admin, tokens: [one, two] } = Callers::form(&node, directory.path());

    let [mut first, mut second, mut listening, mut forcing] = [(); 4].map(|()| Client::to(node.http()));
    assert_eq!(first.ask("GET jobs/a"), "-NOAUTH Authentication required.");
    assert!(first.ask("AUTH wrong").starts_with("-WRONGPASS"));
    assert_eq!(first.ask(&format!("AUTH {one}")), "+OK");
    assert!(second.ask(&format!("HELLO 3 AUTH default {two}")).starts_with("%7"));
    assert_eq!(
        forcing.ask(&format!("AUTH {}", std::fs::read_to_string(file("admin")).unwrap().trim())),
        "+OK"
    );

    assert_eq!(first.ask("SET jobs/a hunter2 NX PX 600000"), "+OK");
    assert_eq!(second.ask("SET jobs/a b NX PX 600000"), "_");
    for command in
        ["GET other", "SET other a NX", "BLPOP other 1", "SUBSCRIBE other", "DEL jobs/a", "SET jobs/a b"]
    {
        let answer = second.ask(command);
        assert!(answer.starts_with("-NOPERM"), "{command}: {answer}");
    }
    // A list, which Redis lock libraries use as a wake-up signal, has no owner: another caller may pop from it.
    assert_eq!([first.ask("LPUSH jobs/signal 1"), second.ask("LPOP jobs/signal")], [":1", "$1"]);
    assert_eq!(forcing.ask("DEL jobs/a"), ":1");

    assert_eq!(listening.ask(&format!("AUTH user {one}")), "+OK");
    assert_eq!(listening.ask("SUBSCRIBE jobs/c"), "*3 $subscribe $jobs/c :1");
    done(&format!("access token remove {} {as_admin}", one.split('_').nth(1).unwrap()));
    assert_eq!(first.ask("GET jobs/a"), "-NOAUTH Authentication required.");
    assert_eq!(listening.answer(), "closed");

    let audit = until("the key is in the audit log", || {
        Some(done(&format!("audit --json --data {}", file("a")))).filter(|audit| audit.contains("jobs/a"))
    });
    for secret in ["hunter2", &one, &two] {
        assert!(!audit.contains(secret) && !node.node.words().contains(secret));
    }
}
