//! Makes an operator's HTTP calls, each at a random node and with all rights.

use crate::http::{self, CallFrom, HttpAnswer};
use crate::network::HostNetwork;
use crate::node::member;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use crate::workload::access_token;
use ::http::Method;
use bytes::Bytes;
use serde_json::Value;
use std::time::Duration;
use tokio::time::timeout;

/// The host of one operator, and its choices of nodes.
pub(crate) struct OperatorCalls {
    sim: Simulation,
    name: String,
    host: HostNetwork,
    random: Seeded,
}

impl OperatorCalls {
    pub(crate) fn new(sim: &Simulation, name: &str) -> Self {
        let (host, random) = (sim.network().attach_host(name), sim.random(&format!("nodes of {name}")));
        Self { sim: sim.clone(), name: name.to_owned(), host, random }
    }

    /// Asks one of `nodes` once. Returns `None` if no answer comes `within` that time; the call may take effect all the same.
    pub(crate) async fn send(
        &mut self,
        nodes: &[String],
        (method, path): (Method, &str),
        body: Option<&Value>,
        within: Duration,
    ) -> Option<HttpAnswer> {
        let (address, token) = (member(self.random.pick(nodes)?).address, access_token(&self.sim));
        let from = CallFrom { host: &self.host, token: token.as_deref() };
        let answer =
            timeout(within, http::call(from, &address, method, path, body)).await.ok().and_then(Result::ok);
        self.sim.trace().tell(&self.name, || {
            let answer =
                answer.as_ref().map_or_else(|| "no answer".to_owned(), |answer| answer.body.to_string());
            format!("asks {address}{path} {}: {answer}", body.unwrap_or(&Value::Null))
        });
        answer
    }

    /// Gets a body that isn't JSON from one of `nodes`.
    pub(crate) async fn download(&mut self, nodes: &[String], path: &str, within: Duration) -> Option<Bytes> {
        let (address, token) = (member(self.random.pick(nodes)?).address, access_token(&self.sim));
        let from = CallFrom { host: &self.host, token: token.as_deref() };
        let bytes = timeout(within, http::download(from, &address, path)).await.ok()??;
        self.sim.trace().tell(&self.name, || format!("gets {} bytes from {address}{path}", bytes.len()));
        Some(bytes)
    }
}
