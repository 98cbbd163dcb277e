//! The operator of a federation, who joins cells, and begins and aborts moves, over HTTP at any node.

use super::units::QUARTER_SLOTS;
use super::{AGAIN_AFTER, NAMES};
use crate::operator::OperatorCalls;
use crate::plan::CellRecovery;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use http::Method;
use kunci_core::cell::{CellCommand, RESTORE_CLOSURE, Shard};
use kunci_core::command::Command;
use kunci_replica::backup::Backup;
use kunci_replica::{Refusal, Replica};
use kunci_types::SlotRange;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

pub(super) struct CellOperator {
    sim: Simulation,
    calls: OperatorCalls,
    random: Seeded,
}

impl CellOperator {
    pub(super) fn new(sim: &Simulation, name: &str) -> Self {
        Self { sim: sim.clone(), calls: OperatorCalls::new(sim, name), random: sim.random(name) }
    }

    /// Asks one of `nodes` once: a POST with a body, or else a GET. Returns the body of a successful answer.
    pub(super) async fn ask(
        &mut self,
        nodes: &[String],
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let answer = self.calls.send(nodes, (method, path), body, ANSWER_WITHIN).await.ok_or("no answer")?;
        if answer.status == 200 { Ok(answer.body) } else { Err(answer.body.to_string()) }
    }

    /// Repeats the three calls of a join until all have succeeded. With `after`, the cluster replaces a lost cell.
    pub(super) async fn join(&mut self, cluster: &Simulation, name: &str, after: Option<CellRecovery>) {
        while self.try_join(cluster, name, after).await.is_err() {
            sleep(AGAIN_AFTER).await;
        }
        cluster.announce();
    }

    /// Repeats the join of a cell, as the manual says, if all nodes that it knows of the other cells have gone.
    pub(super) async fn join_again_if_alone(&mut self, cluster: &Simulation) {
        let Ok(known) = self.ask(&cluster.names(), "/cells/addresses", None).await else { return };
        let known = known["cells"].as_array().into_iter().flatten().filter_map(Value::as_array).flatten();
        let running = self.sim.addresses();
        if known.filter_map(Value::as_str).any(|known| running.iter().any(|address| address == known)) {
            return;
        }
        // The names of the other cells are refused.
        for name in NAMES {
            drop(self.try_join(cluster, name, Some(CellRecovery::Restore)).await);
        }
    }

    async fn try_join(
        &mut self,
        cluster: &Simulation,
        name: &str,
        after: Option<CellRecovery>,
    ) -> Result<Value, String> {
        let candidate = self.ask(&cluster.names(), "/cells/candidate", None).await?;
        let mut add =
            json!({ "name": name, "candidate": candidate["candidate"], "replace": after.is_some() });
        if after == Some(CellRecovery::EmptyCluster) {
            add["withoutBackup"] = true.into();
        }
        let invitation = self.ask(&self.sim.announced_names(), "/cells/add", Some(&add)).await?;
        self.ask(&cluster.names(), "/cells/join", Some(&invitation)).await
    }

    /// Asks a cell's nodes until one has sent a whole backup.
    pub(super) async fn back_up(&mut self, cluster: &Simulation) -> Backup {
        loop {
            if let Some(bytes) = self.calls.download(&cluster.names(), "/backup", ANSWER_WITHIN).await
                && let Ok(backup) = Backup::read(&bytes[..])
            {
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

    /// Tries once to raise the tokens of one cell far above those of the others.
    pub(super) async fn raise_tokens(&mut self, cell: &Simulation) {
        drop(self.ask(&cell.names(), "/cluster/token-floor", Some(&json!({ "above": 1_u64 << 36 }))).await);
    }

    /// Removes a cell that is lost for good.
    pub(super) async fn give_up(&mut self, name: &str) {
        let removal = json!({ "name": name, "lost": true });
        loop {
            let answer = self.ask(&self.sim.announced_names(), "/cells/remove", Some(&removal)).await;
            if answer.is_ok_and(|body| body["state"] == "removed") {
                return;
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// Opens what a cell keeps closed without an end, because it lacks the history of those names.
    pub(super) async fn open_lost_names(&mut self, cell: &Simulation) {
        let listed = self.ask(&cell.names(), "/closures", None).await.unwrap_or_default();
        let endless =
            listed["closures"].as_array().into_iter().flatten().filter(|one| one["remainingMs"].is_null());
        for id in endless.filter_map(|one| one["id"].as_str()) {
            if id == RESTORE_CLOSURE {
                cell.ledger().note_endless_closure(cell);
            }
            let path = format!("/closures/{}", id.replace(':', "%3A"));
            self.calls.send(&cell.names(), (Method::DELETE, &path), None, ANSWER_WITHIN).await;
        }
    }

    pub(super) async fn abort(&mut self, nodes: &[String], namespace: &str) {
        drop(self.ask(nodes, "/cells/abort", Some(&json!({ "namespace": namespace }))).await);
    }

    /// Begins and aborts moves of these namespaces, whatever is under way. One of `slots_one_of` moves takes only some slots.
    pub(super) async fn move_for_ever(sim: &Simulation, name: &str, namespaces: &[&str], slots_one_of: u64) {
        let (mut mover, mut hasty) = (Self::new(sim, name), Self::new(sim, &format!("hasty-{name}")));
        while !namespaces.is_empty() {
            mover.move_or_abort(&mut hasty, namespaces, slots_one_of).await;
        }
    }

    async fn move_or_abort(&mut self, hasty: &mut Self, namespaces: &[&str], slots_one_of: u64) {
        sleep(Duration::from_millis(self.random.between(100, 2_500))).await;
        let (nodes, namespace) =
            (self.sim.announced_names(), namespaces[self.random.index(namespaces.len())]);
        if self.random.below(5) == 0 {
            return self.abort(&nodes, namespace).await;
        }
        let (to, mut slots) = (self.random.index(NAMES.len()), SlotRange::ALL);
        let mut body = json!({ "namespace": namespace, "to": NAMES[to] });
        if self.random.below(slots_one_of) == 0 {
            let first = self.random.index(4) as u16;
            let end = first + 1 + self.random.index(4 - usize::from(first)) as u16;
            slots = SlotRange::new(first * QUARTER_SLOTS, end * QUARTER_SLOTS - 1).unwrap_or(slots);
            body["slots"] = json!(slots.to_string());
        }
        if self.sim.plan().cells.is_some_and(|cells| cells.draining.contains(&to)) {
            return self.drain(Shard { namespace: namespace.to_owned(), slots }, NAMES[to]).await;
        }
        // Most moves are sealed within milliseconds, so an abort meets one only if it is sent beside it.
        let abort_after = (self.random.below(3) == 0).then(|| Duration::from_millis(self.random.below(30)));
        let abort = async {
            sleep(abort_after?).await;
            hasty.abort(&nodes, namespace).await;
            Some(())
        };
        drop(tokio::join!(biased; self.ask(&nodes, "/cells/move", Some(&body)), abort));
    }

    /// No call begins a drain, so it is proposed at a cell's leader. A cell that owns nothing of the shard ignores it.
    async fn drain(&self, shard: Shard, to: &'static str) {
        for cell in self.sim.announced() {
            let shard = shard.clone();
            let begin = async move |replica: Replica| {
                let to = replica.federation().and_then(|view| view.named(to)).ok_or(Refusal::NoLeader)?;
                replica
                    .propose(Command::Cell(CellCommand::Drain { shard, to, only_if_free: false }.into()))
                    .await
            };
            cell.ask_leader(begin).await;
        }
    }
}
