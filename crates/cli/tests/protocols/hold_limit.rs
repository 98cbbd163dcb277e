//! What `kunci exec` and `kunci elect` say about the policy's limit on holding a lock.

use kunci_harness::processes::Background;
use kunci_harness::server::{Server, exec, kunci, run};
use kunci_harness::until;

const WARNING: &str = "the lock on r is about to reach its hold limit, the policy's totalHoldMsMax";
const REASON: &str = "has reached its hold limit, the policy's totalHoldMsMax";

fn server_with_a_short_limit() -> Server {
    let server = Server::start();
    let changed = server.ask("http", "policy ttlMsDefault=12s ttlMsMax=12s totalHoldMsMax=14s");
    assert_eq!(changed.code, Some(0), "{changed:?}");
    server
}

fn warns_and_then_names_the_limit(said: &str) -> bool {
    said.split_once(WARNING).is_some_and(|(_, later)| later.contains(REASON))
}

fn until_the_history_names_the_limit(server: &Server) {
    until("the history names the limit", || server.ask("http", "history r").stdout.contains("hold_limit"));
}

#[test]
fn exec_warns_of_the_hold_limit_and_names_it_afterwards() {
    let server = server_with_a_short_limit();
    let ran = run(&mut exec(&server, "r", "--ttl 12s --grace 100ms", "exec sleep 600"));
    assert!(ran.code == Some(76) && warns_and_then_names_the_limit(&ran.stderr), "{ran:?}");
    until_the_history_names_the_limit(&server);
}

#[test]
fn elect_warns_of_the_hold_limit_and_names_it_afterwards() {
    let server = server_with_a_short_limit();
    let sidecar = Background::start(kunci("elect r --ttl 12s --grace 100ms").args(server.option("native")));
    sidecar.until_said("no longer leading");
    assert!(warns_and_then_names_the_limit(&sidecar.said()), "{}", sidecar.said());
    until_the_history_names_the_limit(&server);
}
