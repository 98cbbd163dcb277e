//! Runs the steps that tell scripted nodes what to say, and that look at what they have got.

use super::ScenarioChecker;
use super::traffic_steps::request_letter;
use crate::proxy::field;
use crate::script::{ScriptStep, seconds};
use crate::scripted::{NodeScript, Reaction, ScriptedNode};
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};
use kunci_harness::HANG;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

/// Longer than the 3 s after which a client tries a broken connection again.
const QUIET_TIME: Duration = Duration::from_millis(3_500);

impl ScenarioChecker<'_> {
    /// Runs a step of a scenario without real nodes, and returns its answer, or the empty text for a step that has none.
    pub(super) async fn scripted_step(&mut self, step: &ScriptStep<'_>) -> anyhow::Result<String> {
        match step.words[..] {
            [name, "answers", "late"] => self.node(name)?.script.send_modify(NodeScript::answer_late),
            [name, "answers", "next", operation, "with", ref words @ ..] => {
                let (letter, reaction) = (request_letter(operation)?, self.reaction(words, step)?);
                self.node(name)?
                    .script
                    .send_modify(|node| drop(node.next_reactions.insert(letter, reaction)));
            }
            [name, "answers", operation, "with", ref words @ ..] => {
                let (letter, reaction) = (request_letter(operation)?, self.reaction(words, step)?);
                self.node(name)?.script.send_modify(|node| drop(node.reactions.insert(letter, reaction)));
            }
            [name, "announces", leader] => self.announce(name, leader, step).await?,
            [name, "becomes", cluster] => {
                self.node(name)?.script.send_modify(|node| node.restart_as(cluster));
            }
            [name, "got", operation, ..] => {
                let (node, letter) = (self.node(name)?, request_letter(operation)?);
                let wanted: Vec<_> = step.action().split(' ').skip(3).collect();
                let is_meant = |line: &&String| line.starts_with(letter) && has_words(line, &wanted);
                return until_ok(async || {
                    let found = node.script.borrow().requests.iter().filter(is_meant).count().to_string();
                    step.check(&found).map(|()| found)
                })
                .await;
            }
            [name, "gets", operation, "every", time] => {
                let (node, letter, pause_max) =
                    (self.node(name)?, request_letter(operation)?, seconds(time)?);
                return Ok(until_ok(async || count_steady_requests(node, letter, pause_max).await)
                    .await?
                    .to_string());
            }
            ["different", "acquires"] => {
                return Ok(BTreeSet::from_iter(self.requests('A')).len().to_string());
            }
            ["different", "request", "ids"] => {
                let acquires = self.requests('A');
                let ids: BTreeSet<_> = acquires.iter().map(|line| field(line, "req=")).collect();
                return Ok(ids.len().to_string());
            }
            ["acquires"] => return Ok(self.requests('A').len().to_string()),
            ["recount"] => {
                self.scripted.values().for_each(|node| node.script.send_modify(|node| node.requests.clear()));
            }
            ["connecting", "ends"] => self.wait_until_no_hello_comes().await?,
            _ => return self.cluster_step(step).await,
        }
        Ok(String::new())
    }

    fn node(&self, name: &str) -> anyhow::Result<&ScriptedNode> {
        self.scripted.get(name).with_context(|| format!("the step `scripted` names no node {name}"))
    }

    fn address(&self, name: &str) -> anyhow::Result<SocketAddr> {
        Ok(self.nodes.addresses[self.node(name)?.index])
    }

    /// The requests of one operation that all nodes have got.
    fn requests(&self, letter: char) -> Vec<String> {
        let all = self.scripted.values().flat_map(|node| node.script.borrow().requests.clone());
        all.filter(|line| line.starts_with(letter)).collect()
    }

    fn reaction(&self, words: &[&str], step: &ScriptStep<'_>) -> anyhow::Result<Reaction> {
        Ok(match *words {
            ["usual"] => Reaction::Usual(fields(step)),
            ["silence"] => Reaction::Silence,
            ["hangup"] => Reaction::Hangup,
            ["grant"] => Reaction::grant(),
            ["timed_out"] => Reaction::Answer('T', fields(step)),
            ["cancelled"] => Reaction::Answer('C', fields(step)),
            ["welcome"] => Reaction::Answer('W', fields(step)),
            ["error"] => Reaction::Answer('E', fields(step)),
            ["leader", name] => Reaction::Answer('M', format!("leader={}", self.address(name)?)),
            ["cell", name] => {
                let cluster = step.field("cluster").unwrap_or(name);
                let cell = cluster.split('.').next().unwrap_or(cluster);
                let (slots, members) = (step.field("slots").unwrap_or("0-1023"), self.address(name)?);
                let error = "code=other_cluster applied=no reason=wrong_cell detail=elsewhere";
                Reaction::Answer(
                    'E',
                    format!("{error} cell={cell} cluster={cluster} slots={slots} members={members}"),
                )
            }
            _ => bail!("expected an answer that the top of tests/vectors/conformance.txt lists"),
        })
    }

    /// Sends a line `U`, and returns when the client has read it. The client shows that by greeting a member that is new.
    async fn announce(&self, name: &str, leader: &str, step: &ScriptStep<'_>) -> anyhow::Result<()> {
        let (node, leader) = (self.node(name)?, self.address(leader)?);
        let member = TcpListener::bind((leader.ip(), 0)).await?;
        until_ok(async || {
            ensure!(node.script.borrow().is_connected(), "no client is connected to {name}");
            Ok(())
        })
        .await?;
        node.script.borrow().say(&format!(
            "U ? members={} leader={leader} {}",
            member.local_addr()?,
            fields(step)
        ));
        let greeting = timeout(HANG, async { member.accept().await?.0.read_u8().await });
        greeting.await.context("the client doesn't greet a new member")??;
        Ok(())
    }

    async fn wait_until_no_hello_comes(&self) -> anyhow::Result<()> {
        until_ok(async || {
            let before = self.requests('H').len();
            sleep(QUIET_TIME).await;
            ensure!(self.requests('H').len() == before, "the client goes on connecting");
            Ok(())
        })
        .await
    }
}

/// Counts a node's requests of one operation for twice `pause_max`. Fails at a longer pause than that between two of them.
async fn count_steady_requests(
    node: &ScriptedNode,
    letter: char,
    pause_max: Duration,
) -> anyhow::Result<usize> {
    let (mut script, ends_at) = (node.script.subscribe(), Instant::now() + 2 * pause_max);
    let before = script.borrow().count(letter);
    let mut seen = before;
    while Instant::now() < ends_at {
        let next = timeout(pause_max, script.wait_for(|script| script.count(letter) > seen)).await;
        seen = next.context("found a longer pause")??.count(letter);
    }
    Ok(seen - before)
}

/// A step's fields as a line of the protocol has them.
fn fields(step: &ScriptStep) -> String {
    step.fields.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// Whether a line has all these words, and none of those that begin with `!`.
fn has_words(line: &str, wanted: &[&str]) -> bool {
    wanted.iter().all(|wanted| match wanted.strip_prefix('!') {
        Some(unwanted) => !has_word(line, unwanted),
        None => has_word(line, wanted),
    })
}

/// `35*` stands for any word that begins with 35, and `*35*` for any that contains it.
fn has_word(line: &str, wanted: &str) -> bool {
    let Some(start) = wanted.strip_suffix('*') else { return line.split(' ').any(|word| word == wanted) };
    start.strip_prefix('*').map_or_else(|| field(line, start).is_some(), |part| line.contains(part))
}
