//! The last test of a run without other faults: its leader dies.

use crate::http::{self, CallFrom};
use crate::invariants::l4_new_leader;
use crate::network::{CLIENTS, HostNetwork};
use crate::simulation::{Death, Simulation};
use crate::workload::access;
use ::http::Method;
use kunci_server::node::Founding;
use serde_json::json;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The interval of the requests.
const ASK_EVERY: Duration = Duration::from_millis(20);
/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// The test stops asking after this multiple of the time that a new leader may take.
const GIVE_UP_AFTER: u32 = 4;
/// How long the old leader stays down, so that the others serve for a while.
const DEAD_FOR: Duration = Duration::from_millis(1_500);

/// Kills the leader, checks the time without service, and starts it again. A quorum cluster of one or two nodes isn't promised to
/// serve meanwhile.
pub(super) async fn kill_the_leader(sim: &Simulation) {
    if sim.plan().priority.is_none() && sim.names().len() < 3 {
        return;
    }
    let Some((leader, ..)) = sim.leader() else { return };
    let Some(claimed) = sim.claim_named(&leader) else { return };
    sim.trace().tell(&leader, || "leads, and is killed to see who serves then".to_owned());
    let host = sim.network().attach_host("probe");
    let began = Instant::now();
    sim.kill(&leader, Death::Process);
    let mut asking = JoinSet::new();
    for name in sim.names().into_iter().filter(|name| *name != leader) {
        asking.spawn(ask(host.clone(), access::token(sim), name));
    }
    let served = timeout(l4_new_leader::within(sim) * GIVE_UP_AFTER, asking.join_next()).await;
    let took = served.is_ok().then(|| began.elapsed());
    sim.tell(|| format!("served again after {took:?}"));
    l4_new_leader::check(sim, &leader, took);
    drop(asking);
    sleep(DEAD_FOR).await;
    sim.start(&leader, Founding::WhenAsked);
    drop(claimed);
}

/// Asks a node until it serves.
async fn ask(host: HostNetwork, token: Option<String>, name: String) {
    let from = CallFrom { host: &host, token: token.as_deref() };
    let address = format!("{name}:{CLIENTS}");
    let body = json!({ "clientId": "probe", "leaseDurationMs": 1_000, "waitTimeoutMs": 0 });
    loop {
        let call = http::call(from, &address, Method::POST, "/locks/probe/acquire", Some(&body));
        let answer = timeout(ANSWER_WITHIN, call).await;
        // Granted, held by an earlier request, or refused by the policy: all of these are decisions of the log.
        if matches!(answer, Ok(Ok(answer)) if [200, 409, 422, 429].contains(&answer.status)) {
            return;
        }
        sleep(ASK_EVERY).await;
    }
}
