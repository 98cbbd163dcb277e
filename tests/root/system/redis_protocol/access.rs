//! Access tokens and rights over the Redis protocol.

use crate::callers::{AS_ADMIN, form_with_callers};
use crate::redis_protocol::client::{Client, PROTOCOLS};
use kunci_harness::cluster::done;
use kunci_harness::{Cluster, until_some};

#[test]
fn each_command_needs_an_access_token_in_force_and_its_right() {
    let mut nodes = Cluster::of(1).flags(PROTOCOLS).unformed();
    assert!(Client::to(nodes.address(0)).ask("GET a").starts_with("-LOADING"));
    let [one, two] = form_with_callers(&mut nodes);

    let [mut first, mut second, mut listening, mut forcing] = [(); 4].map(|()| Client::to(nodes.address(0)));
    assert_eq!(first.ask("GET jobs/a"), "-NOAUTH Authentication required.");
    assert!(first.ask("AUTH wrong").starts_with("-WRONGPASS"));
    assert_eq!(first.ask(&format!("AUTH {one}")), "+OK");
    assert!(second.ask(&format!("HELLO 3 AUTH default {two}")).starts_with("%7"));
    assert_eq!(
        forcing.ask(&format!(
            "AUTH {}",
            std::fs::read_to_string(nodes.directory().join("admin")).unwrap().trim()
        )),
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
    nodes.done(&format!("access token remove {} {AS_ADMIN}", one.split('_').nth(1).unwrap()));
    assert_eq!(first.ask("GET jobs/a"), "-NOAUTH Authentication required.");
    assert_eq!(listening.answer(), "closed");

    let audit = until_some("the key is in the audit log", || {
        Some(done(&format!("audit --json --data {}", nodes.data(0).display())))
            .filter(|audit| audit.contains("jobs/a"))
    });
    for secret in ["hunter2", &one, &two] {
        assert!(!audit.contains(secret) && !nodes.log(0).contains(secret));
    }
}
