//! The operator of a federation, who joins cells, and begins and aborts moves, over HTTP at any node.

use super::units::{NAMESPACES, QUARTER_SLOTS};
use super::{AGAIN_AFTER, NAMES};
use crate::http::{self, CallFrom};
use crate::network::HostNetwork;
use crate::node::member;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use ::http::Method;
use kunci_replica::backup::Backup;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

pub(super) struct CellOperator {
    sim: Simulation,
    name: &'static str,
    host: HostNetwork,
    random: Seeded,
}

impl CellOperator {
    pub(super) fn new(sim: &Simulation, name: &'static str) -> Self {
        Self { sim: sim.clone(), name, host: sim.network().attach_host(name), random: sim.random(name) }
    }

    /// Asks one of `nodes` once: a POST with a body, or else a GET. Returns the body of a successful answer.
    pub(super) async fn ask(
        &mut self,
        nodes: &[String],
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let address = member(self.random.pick(nodes).ok_or("no node")?).address;
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let call = http::call(CallFrom { host: &self.host, token: None }, &address, method, path, body);
        let result = match timeout(ANSWER_WITHIN, call).await {
            Ok(Ok(answer)) if answer.status == 200 => Ok(answer.body),
            Ok(Ok(answer)) => Err(answer.body.to_string()),
            Ok(Err(_)) | Err(_) => Err("no answer".to_owned()),
        };
        self.sim.trace().tell(self.name, || {
            let answer = result.as_ref().map_or_else(Clone::clone, Value::to_string);
            format!("asks {address}{path} {}: {answer}", body.unwrap_or(&Value::Null))
        });
        result
    }

    /// Repeats the three calls of a join until all have succeeded.
    pub(super) async fn join(&mut self, cluster: &Simulation, name: &str, replace: bool) {
        while self.try_join(cluster, name, replace).await.is_err() {
            sleep(AGAIN_AFTER).await;
        }
        cluster.announce();
    }

    async fn try_join(&mut self, cluster: &Simulation, name: &str, replace: bool) -> Result<Value, String> {
        let candidate = self.ask(&cluster.names(), "/cells/candidate", None).await?;
        let add = json!({ "name": name, "candidate": candidate["candidate"], "replace": replace });
        let invitation = self.ask(&self.sim.announced_names(), "/cells/add", Some(&add)).await?;
        self.ask(&cluster.names(), "/cells/join", Some(&invitation)).await
    }

    /// Asks a cell's nodes until one has sent a whole backup.
    pub(super) async fn back_up(&mut self, cluster: &Simulation) -> Backup {
        loop {
            let address =
                self.random.pick(&cluster.names()).map(|name| member(name).address).unwrap_or_default();
            let download = http::download(CallFrom { host: &self.host, token: None }, &address, "/backup");
            if let Ok(Some(bytes)) = timeout(ANSWER_WITHIN, download).await
                && let Ok(backup) = Backup::read(&bytes[..])
            {
                self.sim.trace().tell(self.name, || format!("has a backup from {address}"));
                return backup;
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// Empties and removes the last cell, while others may move names to it.
    pub(super) async fn remove_last(&mut self) {
        let removal = json!({ "name": NAMES[2], "ignoreHolders": true });
        loop {
            let nodes = self.sim.announced_names();
            let answer = self.ask(&nodes, "/cells/remove", Some(&removal)).await.unwrap_or_default();
            if answer["state"] == "removed" {
                return;
            }
            sleep(AGAIN_AFTER).await;
            if answer["state"] != "owning" {
                continue;
            }
            let all = self.ask(&nodes, "/cells", None).await.unwrap_or_default();
            for one in
                all["placements"].as_array().into_iter().flatten().filter(|one| one["cell"] == NAMES[2])
            {
                let body = json!({ "namespace": one["namespace"], "slots": one["slots"], "to": NAMES[0] });
                drop(self.ask(&nodes, "/cells/move", Some(&body)).await);
            }
        }
    }

    pub(super) async fn abort(&mut self, nodes: &[String], namespace: &str) {
        drop(self.ask(nodes, "/cells/abort", Some(&json!({ "namespace": namespace }))).await);
    }

    /// Begins and aborts moves, whatever is under way.
    pub(super) async fn move_for_ever(mut self) {
        let namespaces = [&NAMESPACES[..], &["hot", "idle", "late"]].concat();
        let mut hasty = Self::new(&self.sim, "hasty");
        loop {
            sleep(Duration::from_millis(self.random.between(100, 2_500))).await;
            let (nodes, namespace) =
                (self.sim.announced_names(), namespaces[self.random.index(namespaces.len())]);
            if self.random.below(5) == 0 {
                self.abort(&nodes, namespace).await;
                continue;
            }
            let mut body = json!({ "namespace": namespace, "to": self.random.pick(&NAMES) });
            if self.random.below(2) == 0 {
                let (first, slots) = (self.random.below(4), u64::from(QUARTER_SLOTS));
                body["slots"] = json!(format!(
                    "{}-{}",
                    first * slots,
                    (first + 1 + self.random.below(4 - first)) * slots - 1
                ));
            }
            // Most moves are sealed within milliseconds, so an abort meets one only if it is sent beside it.
            let abort_after =
                (self.random.below(3) == 0).then(|| Duration::from_millis(self.random.below(30)));
            let abort = async {
                sleep(abort_after?).await;
                hasty.abort(&nodes, namespace).await;
                Some(())
            };
            drop(tokio::join!(biased; self.ask(&nodes, "/cells/move", Some(&body)), abort));
        }
    }
}
