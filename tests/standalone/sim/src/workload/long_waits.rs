//! S6 (order) across long waits: the last test of some runs. Clients wait for many times the policy's `waitMsMax`, and through an
//! outage that is longer than the waiter grace. They must keep the order in which they came.
//!
//! An HTTP client is detached between two calls, and may then be passed over. So it is checked for its place, and a library for its
//! turn too.

use super::holders;
use crate::http::{self, CallFrom};
use crate::network::HostNetwork;
use crate::randomness::{Seeded, seeded_host};
use crate::simulation::{Death, Simulation};
use ::http::Method;
use kunci_server::node::Founding;
use kunci_types::ClusterPolicy;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const RESOURCE: &str = "long-wait";
/// The waiters, whose names say how they wait.
const WAITERS: [&str; 5] = ["library1", "library2", "library3", "http1", "http2"];
const WAIT_MS_MAX: u64 = 2_000;
/// The wait that an HTTP client names: six hours.
const HTTP_WAIT_MS: u64 = 6 * 3_600_000;
/// After this time a new leader knows which waiters have come back.
const BACK_WITHIN: Duration = Duration::from_secs(3);
const AGAIN_AFTER: Duration = Duration::from_millis(100);
const ENDS_WITHIN: Duration = Duration::from_secs(120);

/// The client that holds the lock while the others wait.
struct FirstHolder<'a> {
    sim: &'a Simulation,
    host: HostNetwork,
    random: Seeded,
}

/// Runs the test on a cluster that is well.
pub(crate) async fn run(sim: &Simulation) {
    sim.tell(|| "trial: long waits".to_owned());
    let mut first =
        FirstHolder { sim, host: sim.network().attach_host("first"), random: sim.random("long waits") };
    match timeout(ENDS_WITHIN, first.check()).await {
        Ok(Ok(())) => {}
        Ok(Err(what)) => sim.broken("s6_long_waits", || what),
        Err(_) => sim.broken("l4_serves", || "the trial of long waits wasn't served".to_owned()),
    }
}

impl FirstHolder<'_> {
    async fn check(&mut self) -> Result<(), String> {
        self.sim.set_policy(&ClusterPolicy { wait_ms_max: WAIT_MS_MAX, ..ClusterPolicy::default() }).await;
        let asked = json!({ "clientId": "first", "requestId": "first", "leaseDurationMs": 600_000 });
        let lease = self.served(Method::POST, "acquire", Some(&asked)).await;

        let (mut names, mut programs) = (WAITERS, Vec::new());
        names.sort_by_cached_key(|_| self.random.below(u64::MAX));
        for name in names {
            programs.push(self.start_waiter(name));
            while !self.queue().await.iter().any(|waiter| waiter["owner"] == name) {
                sleep(AGAIN_AFTER).await;
            }
            self.pause(0, WAIT_MS_MAX).await;
        }
        self.lose_quorum().await;
        self.check_places(&names).await?;
        self.served(Method::POST, "release", Some(&json!({ "leaseId": lease["leaseId"] }))).await;

        let mut tokens = Vec::new();
        for (name, program) in names.into_iter().zip(programs) {
            let token = program.await.ok().flatten().ok_or_else(|| format!("{name} has given up"))?;
            tokens.extend(is_library(name).then_some(token));
        }
        if !tokens.is_sorted() {
            return Err(format!("in the order in which they came, the libraries got the tokens {tokens:?}"));
        }
        Ok(())
    }

    /// Checks the queue until a new leader has seen all libraries come back.
    async fn check_places(&self, names: &[&str]) -> Result<(), String> {
        self.queue().await;
        sleep(BACK_WITHIN).await;
        loop {
            let queue = self.queue().await;
            let owners: Vec<_> = queue.iter().filter_map(|waiter| waiter["owner"].as_str()).collect();
            if owners != names {
                return Err(format!("the waiters came as {names:?}, and now wait as {owners:?}"));
            }
            if queue.iter().zip(names).all(|(waiter, name)| waiter["attached"] == true || !is_library(name)) {
                return Ok(());
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// Starts a program that waits, and that ends with its fencing token.
    fn start_waiter(&self, name: &'static str) -> JoinHandle<Option<u64>> {
        let (host, addresses) = (self.sim.network().attach_host(name), self.sim.addresses());
        let process =
            seeded_host(self.sim.plan().seed, name).with_network(host.clone()).start(name.to_owned());
        if !is_library(name) {
            return process.spawn(async move { wait_over_http(&host, &addresses, name).await });
        }
        // The builder takes the network of the process that makes it.
        let builder = process.enter(|| holders::builder(self.sim, name));
        process.spawn(async move {
            let client = builder.connect(addresses).await.ok()?;
            let lock = client.lock(RESOURCE).acquire().await.ok()?;
            let token = lock.token().get();
            lock.release().await.ok().map(|()| token)
        })
    }

    /// Kills more than half of the nodes, and starts them again after more than the waiter grace.
    async fn lose_quorum(&mut self) {
        let mut names = self.sim.names();
        for _ in 0..self.random.below(names.len().div_ceil(2) as u64) {
            names.swap_remove(self.random.below(names.len() as u64) as usize);
        }
        for name in &names {
            self.sim.kill(name, Death::Process);
        }
        let grace_ms = ClusterPolicy::default().waiter_grace_ms;
        self.pause(grace_ms + 2_000, 2 * grace_ms).await;
        for name in &names {
            self.sim.start(name, Founding::WhenAsked);
        }
    }

    async fn queue(&self) -> Vec<Value> {
        self.served(Method::GET, "queue", None).await["waiters"].as_array().cloned().unwrap_or_default()
    }

    async fn pause(&mut self, from_ms: u64, to_ms: u64) {
        sleep(Duration::from_millis(self.random.between(from_ms, to_ms))).await;
    }

    /// Repeats a call about the resource at one node after another, until it succeeds.
    async fn served(&self, method: Method, call: &str, body: Option<&Value>) -> Value {
        let (from, path) = (CallFrom { host: &self.host, token: None }, format!("/locks/{RESOURCE}/{call}"));
        loop {
            for address in self.sim.addresses() {
                match http::call(from, &address, method.clone(), &path, body).await {
                    Ok(answer) if answer.status == 200 => return answer.body,
                    Ok(_) | Err(_) => sleep(AGAIN_AFTER).await,
                }
            }
        }
    }
}

fn is_library(name: &str) -> bool {
    name.starts_with("library")
}

/// Waits as a script does: it repeats its request after a failure, and queues anew if it is told that it has lost its place. It lets
/// its lease expire.
async fn wait_over_http(host: &HostNetwork, addresses: &[String], name: &str) -> Option<u64> {
    let (from, path) = (CallFrom { host, token: None }, format!("/locks/{RESOURCE}/acquire"));
    let mut request = 0;
    for address in addresses.iter().cycle() {
        let body = json!({ "clientId": name, "requestId": request.to_string(), "leaseDurationMs": 1_000,
            "waitTimeoutMs": HTTP_WAIT_MS });
        match http::call(from, address, Method::POST, &path, Some(&body)).await {
            Ok(answer) if answer.status == 200 => return answer.body["fencingToken"].as_u64(),
            Ok(answer) if matches!(answer.body["code"].as_str(), Some("timed_out" | "cancelled")) => {
                request += 1;
            }
            Ok(_) | Err(_) => sleep(AGAIN_AFTER).await,
        }
    }
    None
}
