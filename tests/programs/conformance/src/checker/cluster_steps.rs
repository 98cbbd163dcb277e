//! Runs the steps that act on the network, the nodes or the cluster.

use super::ScenarioChecker;
use super::traffic_steps::request_letter;
use crate::operator::TOKEN_FILE;
use crate::proxy::LinkFaults;
use crate::script::{ScriptStep, seconds};
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};
use rustix::process::Signal;
use std::fs;
use tokio::time::{Instant, sleep};

/// An access token of the right form that no cluster has made.
const UNKNOWN_TOKEN: &str = "kunci_0000000000000000_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

impl ScenarioChecker<'_> {
    /// Runs a step and returns its answer, or the empty text for a step that has none.
    pub(super) async fn cluster_step(&mut self, step: &ScriptStep<'_>) -> anyhow::Result<String> {
        let operator = &mut self.nodes.operator;
        match step.words[..] {
            ["holder" | "holders" | "waiters" | "order" | "grants" | "locks", ..] => {
                return until_ok(async || {
                    let found = self.look(&step.words).await?;
                    step.check(&found).map(|()| found)
                })
                .await;
            }
            ["pass", time] => sleep(seconds(time)?).await,
            ["date", time] => {
                let server = self.test_server.as_mut().context("the first step isn't `test server`")?;
                server.set_date(time.parse()?).await?;
            }
            ["operator", "ends", "session", "of", letter] => {
                let (id, _) = self
                    .proxy(letter)?
                    .traffic()
                    .sessions
                    .pop()
                    .context("the client has begun no session")?;
                self.nodes.operator.run(&format!("sessions end {id} --now --reason conformance")).await?;
            }
            ["operator", "ends", resource] => operator.force_release(resource).await?,
            ["operator", "forces", resource] => operator.begin_force_release(resource).await?,
            ["operator", "closes", resource] => {
                drop(operator.run(&format!("close {resource} --reason conformance")).await?);
            }
            ["operator", "opens", resource] => drop(operator.run(&format!("open {resource}")).await?),
            ["policy"] => drop(operator.insist(step.line).await?),
            ["cells", _, ..] => drop(operator.run(step.line).await?),
            ["root", "dies"] => self.nodes.kill(0)?,
            ["token", "bad"] => fs::write(self.nodes.file(TOKEN_FILE), UNKNOWN_TOKEN)?,
            ["token", "new"] => operator.rotate_token().await?,
            ["certificate", "changes"] => operator.rotate_certificate().await?,
            ["caller", "removed"] => drop(operator.run("access caller remove worker").await?),
            ["rebuilt"] => self.nodes.rebuild().await?,
            ["members", "replaced"] => self.nodes.replace_members().await?,
            ["quorum" | "node" | "nodes", "back"] => self.start_missing().await?,
            ["nodes", "die"] => {
                self.nodes.members.into_iter().try_for_each(|index| self.nodes.kill(index))?;
            }
            ["leader" | "follower" | "quorum", _, ..] => self.leader_step(&step.words).await?,
            _ => self.network_step(&step.words)?,
        }
        self.changed_at = Instant::now();
        Ok(String::new())
    }

    /// Starts the nodes that are dead, and returns when the cluster serves.
    async fn start_missing(&mut self) -> anyhow::Result<()> {
        self.nodes.start_missing().await?;
        self.nodes.operator.leader().await.map(drop)
    }

    async fn look(&self, words: &[&str]) -> anyhow::Result<String> {
        let operator = &self.nodes.operator;
        Ok(match words {
            ["holder", resource] => {
                operator.status(resource).await?["holder"].as_str().unwrap_or("nobody").to_owned()
            }
            ["holders", resource] => {
                let status = operator.status(resource).await?;
                status["holderCount"].as_u64().unwrap_or(u64::from(status["held"] == true)).to_string()
            }
            ["waiters", resource] => operator.status(resource).await?["queueLength"].to_string(),
            ["order", resource] => operator.attached_waiters(resource).await?.join(","),
            ["grants", resource] => operator.grants(resource).await?.to_string(),
            ["locks"] => operator.locks().await?.to_string(),
            _ => bail!("expected a step that the top of tests/vectors/conformance.txt lists"),
        })
    }

    async fn leader_step(&mut self, words: &[&str]) -> anyhow::Result<()> {
        let leader = self.nodes.operator.leader().await?;
        let [next, third] = self.nodes.others(leader)?;
        match words {
            ["leader", "changes"] => {
                let is_cut_off = self.proxies.values().any(|proxy| proxy.faults().unreachable == Some(next));
                let id = if is_cut_off { third + 1 } else { next + 1 };
                self.nodes.operator.insist(&format!("cluster transfer {id}")).await.map(drop)
            }
            ["leader", "stuck"] => {
                self.change(&[], |faults| (faults.stuck, faults.holds_terms) = (Some(leader), true))?;
                self.nodes.operator.insist(&format!("cluster transfer {}", next + 1)).await?;
                // This read succeeds once the new leader serves.
                self.nodes.operator.insist("policy").await.map(drop)
            }
            ["leader", "slow", time] => {
                let delay = seconds(time)?;
                self.change(&[], |faults| (faults.slow_node, faults.delay) = (Some(leader), delay))
            }
            ["leader", "dies"] => self.nodes.kill(leader),
            ["follower", "dies"] => self.nodes.kill(next),
            ["leader", "stops"] => self.nodes.signal(leader, Signal::STOP),
            ["leader", "unreachable"] => self.change(&[], |faults| faults.unreachable = Some(leader)),
            ["quorum", "lost"] => self.nodes.kill(next).and_then(|()| self.nodes.kill(leader)),
            _ => bail!("expected a step that the top of tests/vectors/conformance.txt lists"),
        }
    }

    fn network_step(&self, words: &[&str]) -> anyhow::Result<()> {
        match *words {
            ["silent", ref letters @ ..] => self.change(letters, |faults| faults.is_silent = true),
            [name, "silent"] => {
                let index = self.index_of(name)?;
                self.change(&[], |faults| faults.silent_node = Some(index))
            }
            ["terms", "arrive"] => self.change(&[], |faults| faults.holds_terms = false),
            ["terms", "repeated"] => self.change(&[], |faults| faults.repeats += 1),
            ["cut"] => self.change(&[], |faults| faults.cuts += 1),
            ["reset", letter] => self.change(&[letter], |faults| faults.resets += 1),
            ["newer", "version"] => self.change(&[], |faults| faults.is_newer = true),
            ["back"] => self.change(&[], |faults| {
                let LinkFaults { cuts, resets, drops, repeats, .. } = *faults;
                *faults = LinkFaults { cuts, resets, drops, repeats, ..LinkFaults::default() };
            }),
            ["slow", time, ref letters @ ..] => {
                let delay = seconds(time)?;
                self.change(letters, |faults| (faults.slow_node, faults.delay) = (None, delay))
            }
            ["drops", letter, "every", "notification"] => {
                self.change(&[letter], |faults| faults.loses_notifications = true)
            }
            ["drops", letter, "every", operation] => {
                let first = request_letter(operation)?;
                self.change(&[letter], |faults| faults.lost_requests.push(first))
            }
            ["drops", letter, "answer", operation] => {
                // Only the answer of a request that took effect is lost: a redirect or an error gets through.
                let heads: &[&str] = match operation {
                    "acquire" => &["A A "],
                    "renew" => &["N N ", "K K "],
                    "release" => &["R R "],
                    "transfer" => &["A X "],
                    _ => bail!("found `{operation}`, expected acquire, renew, release or transfer"),
                };
                self.change(&[letter], |faults| faults.drops = Some(heads))
            }
            _ => bail!("expected a step that the top of tests/vectors/conformance.txt lists"),
        }
    }

    /// Changes the networks of these clients, or of all when none is named.
    fn change(&self, letters: &[&str], change: impl Fn(&mut LinkFaults)) -> anyhow::Result<()> {
        ensure!(!self.nodes.options.is_secure, "the clients of a secure cluster use no proxy");
        if letters.is_empty() {
            self.proxies.values().for_each(|proxy| proxy.change(&change));
        }
        letters.iter().try_for_each(|letter| self.proxy(letter).map(|proxy| proxy.change(&change)))
    }
}
