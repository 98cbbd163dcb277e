//! Forms the simulated cluster, and asks its leader for membership changes as an operator does.

use super::{Death, Simulation};
use crate::node::{NodeProcess, member};
use kunci_core::command::{Command, SetPolicy};
use kunci_replica::{ChangeRefused, Lead, MemberStatus, NodeRole, Removal, Replica};
use kunci_server::node::Founding;
use kunci_types::{ClusterPolicy, NodeId};
use std::fmt;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause before a request is repeated, or a condition is checked again.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// How long an operator waits for an answer.
const ASKED_WITHIN: Duration = Duration::from_secs(15);

/// The result of a request for a new member.
enum Admission {
    TakenIn,
    /// The new node's id was removed from the cluster meanwhile, so the node has to start again without its data.
    MustBeEmptied,
}

impl Simulation {
    /// The node that leads and serves.
    pub fn leader(&self) -> Option<(String, NodeProcess, Replica)> {
        self.running().into_iter().find_map(|(name, node)| {
            let replica = node.replica()?;
            let leads = !node.process.is_paused() && replica.lead() == Lead::Here;
            leads.then_some((name, node, replica))
        })
    }

    /// Forms the cluster, and observes it from then on. Its first machine may be there already, with a restored backup.
    pub(crate) async fn form(&self, nodes: usize) {
        let founder = self.names().pop().unwrap_or_else(|| self.add_machine());
        let others: Vec<String> = (1..nodes).map(|_| self.add_machine()).collect();
        self.machines().values_mut().for_each(|machine| machine.may_go_back = true);
        self.start(&founder, Founding::AtOnce);
        crate::lone_voter::check_tokens(self, &founder).await;
        for name in &others {
            self.start(name, Founding::WhenAsked);
        }
        for name in &others {
            match self.plan().priority {
                Some(_) => self.has_state(name).await,
                None => self.admit(name, None).await,
            }
        }
        tokio::spawn(self.clone().observe());
    }

    /// Waits until a node of a priority cluster has a state on its disk. It joins by itself.
    pub async fn has_state(&self, name: &str) {
        // Read inside the node's process: a leader reads its clock for this, and reading the simulation's clock instead would
        // stop its cluster time.
        let snapshot_bytes = || {
            let node = self.with_machine(name, |machine| machine.process.clone()).flatten()?;
            let replica = node.replica()?;
            Some(node.process.enter(|| replica.readings()).snapshot_bytes)
        };
        while snapshot_bytes().unwrap_or(0) == 0 {
            sleep(AGAIN_AFTER).await;
        }
    }

    /// The replica of a machine, while it has one.
    pub fn replica(&self, name: &str) -> Option<Replica> {
        self.with_machine(name, |machine| machine.process.clone()).flatten()?.replica()
    }

    /// Whether a fault may erase a node's data now. A quorum cluster of one or two needs every member. A priority cluster may
    /// lose only one disk in a run: an emptied node learns the used tokens from one other node, and if that node has missed an
    /// earlier loss, P1 (no token is granted twice) doesn't hold.
    pub fn may_lose_data(&self) -> bool {
        match self.plan().priority {
            Some(_) => self.machines().values().all(|machine| machine.disk.wipes() == 0),
            None => self.machines().len() >= 3,
        }
    }

    /// Takes a new node in, in place of `instead` if that is given, and waits until it votes. Tries again and again.
    pub async fn admit(&self, name: &str, instead: Option<NodeId>) {
        let peer = member(name).peer;
        loop {
            let peer = peer.clone();
            let asked = self.ask_leader(move |replica| async move {
                let added = match instead {
                    Some(instead) => replica.replace_member(instead, &peer).await,
                    None => replica.add_member(&peer).await,
                };
                match added {
                    Ok(_) => Ok(Admission::TakenIn),
                    Err(ChangeRefused::WasRemoved { .. }) => Ok(Admission::MustBeEmptied),
                    Err(refused) => Err(refused),
                }
            });
            let waits = match asked.await {
                Some(Admission::TakenIn) => 20,
                Some(Admission::MustBeEmptied) => {
                    self.empty(name);
                    1
                }
                None => 1,
            };
            for _ in 0..waits {
                if self.votes(name) {
                    return;
                }
                sleep(AGAIN_AFTER).await;
            }
        }
    }

    /// Empties a node's data, and starts it as a new one.
    pub fn empty(&self, name: &str) {
        self.kill(name, Death::Process);
        self.with_machine(name, |machine| machine.disk.wipe());
        self.trace().tell(name, || "is emptied".to_owned());
        self.start(name, Founding::WhenAsked);
    }

    /// Removes a member. Asks again until a leader says that it is done. The list of members can't tell that, because a deposed
    /// leader's list may lack a member that it never heard of.
    pub async fn expel(&self, id: NodeId) {
        let remove = |replica: Replica| async move { replica.remove_member(id, Removal::Safe).await };
        while self.ask_leader(remove).await.is_none() {}
    }

    /// Sets the default policy. Asks again until a leader answers.
    pub async fn reset_policy(&self) {
        self.set_policy(&ClusterPolicy::default()).await;
    }

    /// Replaces the policy, and returns when the leader has done so.
    pub(crate) async fn set_policy(&self, policy: &ClusterPolicy) {
        let set = |replica: Replica| {
            let replaces = replica.local_view(|table| table.view().policy_revision()).value;
            let command = Command::SetPolicy(SetPolicy::new(replaces, policy.clone()));
            async move { replica.propose(command).await }
        };
        while self.ask_leader(set).await.is_none() {}
    }

    /// Whether the leader says that this machine's node votes, and that the membership change is over. A new node can lead before
    /// that, while the old voters are still needed.
    fn votes(&self, name: &str) -> bool {
        let Some(id) = self.replica(name).map(|replica| replica.node_id()) else { return false };
        let votes = |member: &MemberStatus| member.role != NodeRole::Learner && member.pending.is_none();
        self.members().is_some_and(|members| members.iter().any(|member| member.id == id && votes(member)))
    }

    /// The members, as the leader sees them; `None` without a leader.
    pub fn members(&self) -> Option<Vec<MemberStatus>> {
        let (_, node, replica) = self.leader()?;
        // Read by the node's own clock. After a suspend the simulation's clock is ahead, and by it all that the node knows about
        // the others would look outdated.
        Some(node.process.enter(|| replica.status()).members)
    }

    /// Asks the leader, as an operator does. `None` when there is none or it refuses, or the answer doesn't come.
    pub async fn ask_leader<T, E, A>(&self, ask: impl FnOnce(Replica) -> A) -> Option<T>
    where
        T: Send + 'static,
        E: fmt::Display + Send + 'static,
        A: Future<Output = Result<T, E>> + Send + 'static,
    {
        let Some((name, node, replica)) = self.leader() else {
            sleep(AGAIN_AFTER).await;
            return None;
        };
        match timeout(ASKED_WITHIN, node.process.run(ask(replica))).await {
            Ok(Ok(Ok(done))) => Some(done),
            Ok(Ok(Err(refused))) => {
                self.trace().tell(&name, || format!("refuses a change: {refused}"));
                sleep(AGAIN_AFTER).await;
                None
            }
            // A node that has stopped fails at once. Without a pause, a caller that asks again would keep time from passing.
            Ok(Err(_)) => {
                sleep(AGAIN_AFTER).await;
                None
            }
            Err(_) => None,
        }
    }
}
