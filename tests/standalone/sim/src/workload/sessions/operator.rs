//! An operator who ends sessions, and single leases in them, over HTTP.

use crate::http::{self, CallFrom};
use crate::network::HostNetwork;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use crate::workload::access;
use crate::workload::holders::HolderContext;
use ::http::Method;
use kunci_core::command::Handover;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// An HTTP client on a host of its own.
pub(in crate::workload) struct Operator {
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
    pub(in crate::workload) fn new(sim: &Simulation, name: &str) -> Self {
        Self { sim: sim.clone(), host: sim.network().attach_host(name), random: sim.random(name) }
    }

    /// Ends a lease by force, and doesn't wait for the lock to pass on. `None` unless a node says that the lease is forced.
    pub(super) async fn force_release(
        &mut self,
        resource: &str,
        token: u64,
        handover: Handover,
    ) -> Option<Value> {
        let path = format!("/locks/{}/force-release", resource.replace('/', "%2F"));
        let mut body = forcing(handover);
        body["fencingToken"] = token.into();
        self.ask(&path, Some(body)).await
    }

    /// Closes a resource for a time. `None` unless a node says that it is closed.
    pub(in crate::workload) async fn close(
        &mut self,
        id: &str,
        resource: &str,
        for_ms: u64,
    ) -> Option<Value> {
        let body = json!({ "resource": resource, "reason": "a test", "forMs": for_ms });
        self.send(Method::PUT, &format!("/closures/{id}"), Some(body)).await
    }

    async fn end_something(&mut self) -> Option<Value> {
        let sessions = self.ask("/sessions", None).await?;
        let id = self.random.pick(sessions["sessions"].as_array()?)?["sessionId"].as_str()?;
        let handover = if self.random.below(2) == 0 { Handover::Now } else { Handover::AfterHolder };
        if self.random.below(4) == 0 {
            return self.ask(&format!("/sessions/{id}/force-end"), Some(forcing(handover))).await;
        }
        let session = self.ask(&format!("/sessions/{id}"), None).await?;
        let lease = self.random.pick(session["leases"].as_array()?)?;
        self.force_release(lease["resource"].as_str()?, lease["fencingToken"].as_u64()?, handover).await
    }

    /// Asks any node once: a POST with a body, or else a GET. Returns the body of a successful answer.
    async fn ask(&mut self, path: &str, body: Option<Value>) -> Option<Value> {
        self.send(if body.is_some() { Method::POST } else { Method::GET }, path, body).await
    }

    async fn send(&mut self, method: Method, path: &str, body: Option<Value>) -> Option<Value> {
        let (address, token) = (self.random.pick(&self.sim.addresses())?.clone(), access::token(&self.sim));
        let from = CallFrom { host: &self.host, token: token.as_deref() };
        let answer = timeout(ANSWER_WITHIN, http::call(from, &address, method, path, body.as_ref()))
            .await
            .ok()?
            .ok()?;
        matches!(answer.status, 200 | 202).then_some(answer.body)
    }
}

fn forcing(handover: Handover) -> Value {
    json!({ "reason": "a test", "now": handover == Handover::Now, "waitTimeoutMs": 0 })
}
