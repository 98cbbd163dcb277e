//! The trial: the last test of a run with a priority cluster. It checks one guarantee over HTTP, and causes only the faults that
//! this guarantee is about.

use crate::disk::Loss;
use crate::http::{self, CallFrom, HttpAnswer};
use crate::invariants::priority::{WITHIN, check_heals};
use crate::network::{CLIENTS, HostNetwork, RouteQuality};
use crate::plan::PriorityTrial;
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use ::http::Method;
use kunci_server::node::Founding;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The interval of requests to nodes that don't serve yet.
const ASK_EVERY: Duration = Duration::from_millis(20);
/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// How long a node may take to serve where no promise bounds that.
const AT_LENGTH: Duration = Duration::from_secs(10);
/// The name of an etcd election, in base64.
const ELECTION: &str = "dHVybg==";

/// A lease that the trial was granted.
#[derive(Clone, Debug)]
struct TrialLease {
    resource: String,
    token: u64,
    id: String,
}

struct TrialClient<'a> {
    sim: &'a Simulation,
    host: HostNetwork,
    random: Seeded,
    /// How many requests it has sent.
    asked: u64,
}

/// Runs a trial on a cluster that is well. It may leave nodes dead and routes cut.
pub(crate) async fn run(sim: &Simulation, trial: PriorityTrial) {
    sim.tell(|| format!("trial: {trial:?}"));
    let mut client =
        TrialClient { sim, host: sim.network().attach_host("trial"), random: sim.random("trial"), asked: 0 };
    client.set_routes(RouteQuality { loss_ppm: 0, ..sim.network().usual() });
    let done = async {
        client.reset_policy().await?;
        match trial {
            PriorityTrial::HandOver => client.hand_over().await,
            PriorityTrial::LastNode => client.last_node().await,
            PriorityTrial::Partition => client.partition().await,
            PriorityTrial::PowerLoss => client.power_loss().await,
            PriorityTrial::Emptied => client.emptied().await,
            PriorityTrial::UnseenRestart => client.unseen_restart().await,
        }
    };
    if done.await.is_none() {
        sim.broken("p6_serves", || format!("the trial {trial:?} wasn't served in time"));
    }
}

impl TrialClient<'_> {
    async fn hand_over(&mut self) -> Option<()> {
        // Log entries and the leader's status messages use separate connections, and with this jitter either may come first.
        self.set_routes(RouteQuality {
            delay: Duration::from_millis(5),
            jitter: Duration::from_millis(100),
            loss_ppm: 0,
        });
        let (sim, (leader, others)) = (self.sim, self.leader().await?);
        let mut leases = Vec::new();
        let granting = async {
            loop {
                leases.extend(self.try_once(&leader, None).await);
                sleep(Duration::from_millis(5)).await;
            }
        };
        let stopping = async {
            sleep(Duration::from_millis(300)).await;
            sim.stop(&leader).await;
        };
        tokio::select! {
            biased;
            () = stopping => {}
            () = granting => {}
        }
        self.grant(&others, None, WITHIN).await?;
        for lease in &leases {
            self.expect_renewal("p5_hand_over", &others, lease, None).await?;
        }
        (!leases.is_empty()).then_some(())
    }

    async fn last_node(&mut self) -> Option<()> {
        loop {
            let (leader, others) = self.leader().await?;
            if others.is_empty() {
                return Some(());
            }
            let began = Instant::now();
            // Sometimes the leader is cut off first, so that its successor never learns of its last grant.
            if self.random.below(2) == 0 {
                self.cut(std::slice::from_ref(&leader));
            }
            let last = self.grant(std::slice::from_ref(&leader), None, WITHIN).await?;
            self.sim.kill(
                &leader,
                if self.random.below(2) == 0 { Death::Process } else { Death::Machine(Loss::All) },
            );
            let next = self.grant(&others, None, WITHIN.saturating_sub(began.elapsed())).await?;
            self.sim.tell(|| format!("served again after {:?}", began.elapsed()));
            self.expect_larger(&last, &next);
            // Long enough for the others to follow the successor.
            sleep(Duration::from_millis(500)).await;
        }
    }

    async fn partition(&mut self) -> Option<()> {
        let mut left = self.sim.names();
        let right_count = 1 + self.random.index(left.len() - 1);
        let right: Vec<String> =
            (0..right_count).map(|_| left.swap_remove(self.random.index(left.len()))).collect();
        self.cut(&left);
        sleep(WITHIN).await;
        let kept =
            [self.grant(&left, None, ANSWER_WITHIN).await?, self.grant(&right, None, ANSWER_WITHIN).await?];
        let mut both =
            [self.grant(&left, Some("both"), WITHIN).await?, self.grant(&right, Some("both"), WITHIN).await?];
        both.sort_by_key(|lease| lease.token);
        let mut elected = [self.campaign(&left, 1).await?, self.campaign(&right, 2).await?];
        elected.sort_by_key(|leader| leader.token);
        self.sim.network().mend_all();
        check_heals(self.sim).await;
        let ([smaller, larger], all) = (both, self.sim.names());
        self.expect_renewal("larger_token_stays", &all, &smaller, Some("forced")).await?;
        for lease in kept.iter().chain([&larger]) {
            self.expect_renewal("larger_token_stays", &all, lease, None).await?;
        }
        self.expect_one_elected(&all, &elected).await
    }

    /// Wins the etcd election at one of these nodes, with a new etcd lease.
    async fn campaign(&mut self, names: &[String], lease: u64) -> Option<TrialLease> {
        self.decided(names, "/v3/lease/grant", &json!({ "ID": lease, "TTL": 60 })).await?;
        let won = self
            .decided(names, "/v3/election/campaign", &json!({ "name": ELECTION, "lease": lease }))
            .await?;
        let token = won.body["leader"]["rev"].as_str()?.parse().ok()?;
        Some(TrialLease { resource: ELECTION.to_owned(), token, id: lease.to_string() })
    }

    /// The larger token must lead the election, and only its etcd lease can be kept alive.
    async fn expect_one_elected(&mut self, names: &[String], elected: &[TrialLease; 2]) -> Option<()> {
        let leader = self.decided(names, "/v3/election/leader", &json!({ "name": ELECTION })).await?.body;
        let mut kept = Vec::new();
        for lease in elected {
            let answer = self.decided(names, "/v3/lease/keepalive", &json!({ "ID": lease.id })).await?;
            kept.push(answer.body["result"]["TTL"].is_string());
        }
        if leader["kv"]["lease"].as_str() != Some(elected[1].id.as_str()) || kept != [false, true] {
            self.sim.broken("larger_token_stays", || {
                format!("of {elected:?} the leader is {leader}, and {kept:?} are kept alive")
            });
        }
        Some(())
    }

    async fn power_loss(&mut self) -> Option<()> {
        let alone = self.follower().await?;
        let slow = Some((Duration::from_millis(200), Duration::from_millis(300)));
        self.sim.with_machine(&alone[0], |machine| machine.disk.set_sync_time(slow));
        let before = self.grant_alone(&alone).await?;
        self.sim.kill(&alone[0], Death::Machine(Loss::All));
        self.sim.start(&alone[0], Founding::WhenAsked);
        let after = self.grant(&alone, None, AT_LENGTH).await?;
        self.expect_larger(&before, &after);
        Some(())
    }

    async fn emptied(&mut self) -> Option<()> {
        let alone = self.follower().await?;
        let before = self.grant_alone(&alone).await?;
        self.sim.empty(&alone[0]);
        self.sim.network().mend_all();
        let invited = async {
            while self.sim.replica(&alone[0]).is_none() {
                sleep(Duration::from_micros(100)).await;
            }
        };
        timeout(AT_LENGTH, invited).await.ok()?;
        self.cut(&alone);
        // The emptied node serves only if it received the cluster's state just before the cut.
        if let Some(early) = self.grant(&alone, None, WITHIN * 2).await {
            self.expect_larger(&before, &early);
        }
        self.sim.network().mend_all();
        timeout(AT_LENGTH, self.sim.has_state(&alone[0])).await.ok()?;
        let after = self.grant_alone(&alone).await?;
        self.expect_larger(&before, &after);
        Some(())
    }

    async fn unseen_restart(&mut self) -> Option<()> {
        let frozen = self.follower().await?;
        let (_, node) = self.sim.running().into_iter().find(|(name, _)| *name == frozen[0])?;
        node.process.freeze();
        self.cut(&frozen);
        // The old leader's last messages are held up by the cut. When they arrive, they make its dead connection look alive.
        sleep(WITHIN).await;
        for name in self.sim.names().iter().filter(|name| !frozen.contains(name)) {
            self.sim.kill(name, Death::Process);
            self.sim.start(name, Founding::WhenAsked);
        }
        // TCP keepalives end the dead connection 5 s after the cut or the death. Heal early enough that they can't help to meet
        // P7 (all nodes follow one leader within 3 s).
        sleep(Duration::from_secs(1)).await;
        self.sim.network().mend_all();
        node.process.resume();
        check_heals(self.sim).await;
        Some(())
    }

    /// Restores the default policy, since the run's clients have changed its limits at random.
    async fn reset_policy(&self) -> Option<()> {
        timeout(AT_LENGTH, self.sim.reset_policy()).await.ok()?;
        sleep(ANSWER_WITHIN).await;
        Some(())
    }

    /// The leader, and the other nodes that run.
    async fn leader(&self) -> Option<(String, Vec<String>)> {
        let found = async {
            loop {
                match self.sim.leader() {
                    Some((leader, ..)) => return leader,
                    None => sleep(ASK_EVERY).await,
                }
            }
        };
        let leader = timeout(WITHIN, found).await.ok()?;
        let others =
            self.sim.running().into_iter().map(|(name, _)| name).filter(|name| *name != leader).collect();
        Some((leader, others))
    }

    async fn follower(&mut self) -> Option<[String; 1]> {
        let (_, others) = self.leader().await?;
        self.random.pick(&others).map(|name| [name.clone()])
    }

    fn set_routes(&self, quality: RouteQuality) {
        let names = self.sim.names();
        for (from, to) in names.iter().flat_map(|from| names.iter().map(move |to| (from, to))) {
            self.sim.network().set_quality(from, to, quality);
        }
        for name in &names {
            let usual = RouteQuality { loss_ppm: 0, ..self.sim.network().usual() };
            self.sim.network().set_quality(name, "trial", usual);
            self.sim.network().set_quality("trial", name, usual);
        }
    }

    /// Cuts these nodes off from the others.
    fn cut(&self, side: &[String]) {
        for (one, other) in self
            .sim
            .names()
            .iter()
            .filter(|name| !side.contains(name))
            .flat_map(|one| side.iter().map(move |other| (one, other)))
        {
            self.sim.network().cut(one, other);
            self.sim.network().cut(other, one);
        }
    }

    /// Cuts a follower off, and returns a lease that it grants by itself.
    async fn grant_alone(&mut self, alone: &[String]) -> Option<TrialLease> {
        self.cut(alone);
        self.grant(alone, None, AT_LENGTH).await
    }

    /// Waits until one of these nodes leads and grants `resource`, or a new resource if that is `None`.
    async fn grant(
        &mut self,
        names: &[String],
        resource: Option<&str>,
        within: Duration,
    ) -> Option<TrialLease> {
        let asking = async {
            loop {
                // A node that forwards a request to a dead leader answers late, so only those are asked that lead.
                let leads = |name: &&String| {
                    self.sim.replica(name).is_some_and(|replica| replica.check_serves().is_ok())
                };
                if let Some(name) = names.iter().find(leads)
                    && let Some(lease) = self.try_once(name, resource).await
                {
                    return lease;
                }
                sleep(ASK_EVERY).await;
            }
        };
        timeout(within, asking).await.ok()
    }

    async fn try_once(&mut self, name: &str, resource: Option<&str>) -> Option<TrialLease> {
        self.asked += 1;
        let resource = resource.map_or_else(|| format!("trial-{}", self.asked), str::to_owned);
        let body = json!({ "clientId": "trial", "leaseDurationMs": 60_000, "waitTimeoutMs": 0 });
        let answer = self.post(name, &format!("/locks/{resource}/acquire"), &body).await?;
        let (token, id) =
            (answer.body["fencingToken"].as_u64()?, answer.body["leaseId"].as_str()?.to_owned());
        (answer.status == 200).then_some(TrialLease { resource, token, id })
    }

    /// Renews a lease at one of these nodes. It must be current, or have ended for this reason.
    async fn expect_renewal(
        &mut self,
        property: &'static str,
        names: &[String],
        lease: &TrialLease,
        ended: Option<&str>,
    ) -> Option<()> {
        let (path, body) = (format!("/locks/{}/renew", lease.resource), json!({ "leaseId": lease.id }));
        let answer = self.decided(names, &path, &body).await?;
        let is_expected = ended.map_or(answer.status == 200, |reason| answer.body["reason"] == reason);
        if !is_expected {
            let expected = ended.unwrap_or("current");
            self.sim.broken(property, || {
                format!("{lease:?} should be {expected}, and its renewal is answered {}", answer.body)
            });
        }
        Some(())
    }

    /// Repeats a call at any of these nodes until one decides it.
    async fn decided(&mut self, names: &[String], path: &str, body: &Value) -> Option<HttpAnswer> {
        let asking = async {
            loop {
                let name = self.random.pick(names)?.clone();
                match self.post(&name, path, body).await {
                    Some(answer) if answer.status < 500 => return Some(answer),
                    Some(_) | None => sleep(ASK_EVERY).await,
                }
            }
        };
        timeout(AT_LENGTH, asking).await.ok()?
    }

    fn expect_larger(&self, before: &TrialLease, after: &TrialLease) {
        if after.token <= before.token {
            self.sim.broken("p2_tokens_grow", || format!("{after:?} is granted after {before:?}"));
        }
    }

    async fn post(&self, name: &str, path: &str, body: &Value) -> Option<HttpAnswer> {
        let (from, address) = (CallFrom { host: &self.host, token: None }, format!("{name}:{CLIENTS}"));
        timeout(ANSWER_WITHIN, http::call(from, &address, Method::POST, path, Some(body))).await.ok()?.ok()
    }
}
