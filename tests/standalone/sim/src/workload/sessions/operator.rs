//! An operator who ends sessions, and single leases in them, over HTTP.

use crate::http::{self, CallFrom};
use crate::network::HostNetwork;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use crate::workload::access;
use crate::workload::holders::HolderContext;
use ::http::Method;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// An HTTP client on a host of its own.
pub(super) struct Operator {
    sim: Simulation,
    host: HostNetwork,
    random: Seeded,
}

/// Ends something every few seconds, until the load finishes.
pub(super) async fn work(shared: HolderContext) {
    let mut operator = Operator::new(&shared.sim, "operator");
    loop {
        let pause = Duration::from_millis(operator.random.between(500, 4_000));
        if timeout(pause, shared.finish.finished()).await.is_ok() {
            return;
        }
        shared.sim.rest().await;
        operator.end_something().await;
    }
}

impl Operator {
    pub(super) fn new(sim: &Simulation, name: &str) -> Self {
        Self { sim: sim.clone(), host: sim.network().attach_host(name), random: sim.random(name) }
    }

    /// Ends a lease by force. `None` unless a node says that it is done.
    pub(super) async fn force_release(&mut self, resource: &str, token: u64) -> Option<Value> {
        let path = format!("/locks/{}/force-release", resource.replace('/', "%2F"));
        self.ask(&path, Some(json!({ "fencingToken": token, "reason": "a test" }))).await
    }

    async fn end_something(&mut self) -> Option<Value> {
        let sessions = self.ask("/sessions", None).await?;
        let id = self.random.pick(sessions["sessions"].as_array()?)?["sessionId"].as_str()?;
        if self.random.below(4) == 0 {
            return self.ask(&format!("/sessions/{id}/force-end"), Some(json!({ "reason": "a test" }))).await;
        }
        let session = self.ask(&format!("/sessions/{id}"), None).await?;
        let lease = self.random.pick(session["leases"].as_array()?)?;
        self.force_release(lease["resource"].as_str()?, lease["fencingToken"].as_u64()?).await
    }

    /// Asks any node once: a POST with a body, or else a GET. Returns the body of a successful answer.
    async fn ask(&mut self, path: &str, body: Option<Value>) -> Option<Value> {
        let (address, token) = (self.random.pick(&self.sim.addresses())?.clone(), access::token(&self.sim));
        let from = CallFrom { host: &self.host, token: token.as_deref() };
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let answer = timeout(ANSWER_WITHIN, http::call(from, &address, method, path, body.as_ref()))
            .await
            .ok()?
            .ok()?;
        (answer.status == 200).then_some(answer.body)
    }
}
