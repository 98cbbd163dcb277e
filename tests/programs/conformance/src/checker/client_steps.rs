//! Runs the steps that begin with a client's letter: sends the driver its commands, and checks the answers and their times.

use super::{SETTLES_WITHIN, ScenarioChecker};
use crate::script::{ScriptStep, seconds};
use crate::wait::{SETUP_WITHIN, latency, until_ok};
use anyhow::{Context, ensure};
use percent_encoding::percent_decode_str;
use rustix::process::Signal;
use std::cmp::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long a call may take that has no wait of its own.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// The time within which a library must finish a release.
const RELEASED_WITHIN: Duration = Duration::from_secs(5);
/// A command that needs no server gets no time beyond the tolerance that every command gets.
const AT_ONCE: Duration = Duration::ZERO;

impl<'a> ScenarioChecker<'a> {
    /// Runs a client's step and returns its answer, or the empty text for a step that has none.
    pub(super) async fn client_step(
        &mut self,
        letter: &'a str,
        step: &ScriptStep<'a>,
    ) -> anyhow::Result<String> {
        let fields = driver_fields(step)?;
        let wait = step.field("wait").map_or(Ok(ENDS_WITHIN), |time| wait_of(step, time))?;
        let (command, within) = match step.words[1..] {
            [verb @ ("acquire" | "try" | "ends" | "leader"), key] => {
                (format!("{verb} key={key}{fields}"), wait)
            }
            ["all", keys] => (format!("all keys={keys}{fields}"), wait),
            [verb @ ("begin" | "works" | "campaigns" | "state"), key] => {
                (format!("{verb} key={key}{fields}"), AT_ONCE)
            }
            [verb @ ("release" | "transfer" | "drop" | "abandon" | "resigns"), key] => {
                (format!("{verb} key={key}{fields}"), RELEASED_WITHIN)
            }
            ["adopt", key] => {
                let fields = self.transferred.as_ref().context("nothing was transferred")?;
                (format!("adopt key={key} {fields}"), wait)
            }
            ["watch", prefix] => (format!("watch prefix={prefix}"), wait),
            ["event"] => ("event".to_owned(), wait),
            ["closes"] => ("closes".to_owned(), RELEASED_WITHIN),
            ["leaps", time] => (format!("leaps time={}", seconds(time)?.as_millis()), AT_ONCE),
            [verb @ ("keeps" | "loses"), key, time] => {
                let time =
                    if verb == "loses" { seconds(time)? + self.room_of_loss(step) } else { seconds(time)? };
                (format!("loses key={key} time={}", time.as_millis()), time)
            }
            _ => return self.compound_step(letter, step).await,
        };
        let answer = self.ask(letter, &command, within).await?;
        let is_receipt = ["begun", "abandoned", "dropped", "leapt", "resigned"].contains(&answer.as_str());
        Ok(if is_receipt && !command.starts_with("loses") { String::new() } else { answer })
    }

    /// How late a client may notice that it lost a lock. A loss that its own clock decides must be on time on any machine; one
    /// that a server reports may take longer on a busy machine.
    fn room_of_loss(&self, step: &ScriptStep) -> Duration {
        if step.expects("deadline") || step.expects("hold_limit") {
            self.settings.room
        } else {
            latency(self.settings.room)
        }
    }

    /// Runs a step that doesn't map to exactly one command of the driver.
    async fn compound_step(&mut self, letter: &'a str, step: &ScriptStep<'a>) -> anyhow::Result<String> {
        match step.words[1..] {
            ["connects"] => self.connect(letter, Some(step)).await,
            ["error"] => self.errors.remove(letter).context("the client has reported no error"),
            [verb @ ("token" | "grant_token"), key] => self.token(letter, verb, key).await,
            ["cell", key] => {
                let token: u64 = self.ask(letter, &format!("token key={key}"), AT_ONCE).await?.parse()?;
                Ok((token % 64).to_string())
            }
            // A keep doesn't report the length of a queue.
            ["queue", ..] if self.settings.has_sessions => Ok(step.first_expected().to_owned()),
            [verb @ ("final" | "role" | "queue" | "state"), key, ref time @ ..] => {
                let within = time.first().map_or(Ok(SETTLES_WITHIN), |time| seconds(time))?;
                self.ask_until_expected(letter, &format!("{verb} key={key}"), step, within).await
            }
            ["crowd", key, count] => {
                let notes = self.ask(letter, &format!("crowd key={key} count={count}"), SETUP_WITHIN).await?;
                Ok(if took_turns(&notes, count.parse()?) { "in turn".to_owned() } else { notes })
            }
            ["holds", count] => {
                let fields = driver_fields(step)?;
                for index in 0..count.parse::<usize>()? {
                    let found =
                        self.ask(letter, &format!("acquire key=many/{index}{fields}"), ENDS_WITHIN).await?;
                    ensure!(found == "held", "found `{found}` for lock {index}");
                }
                Ok("held".to_owned())
            }
            ["lost", "of", count] => {
                let mut lost = 0;
                for index in 0..count.parse::<usize>()? {
                    let state = self.ask(letter, &format!("state key=many/{index}"), AT_ONCE).await?;
                    lost += usize::from(state != "held" && state != "uncertain");
                }
                Ok(lost.to_string())
            }
            ["stops"] => self.driver(letter)?.signal(Signal::STOP).map(|()| String::new()),
            ["continues"] => self.driver(letter)?.signal(Signal::CONT).map(|()| String::new()),
            ["dies"] => {
                let driver = self.drivers.remove(letter).context("the client is dead already")?;
                self.killed.insert((driver, Instant::now())).0.kill().await?;
                Ok(String::new())
            }
            ["metadata", key] => self.ask_for_text(letter, &format!("metadata key={key}")).await,
            ["list", prefix] => self.ask_for_text(letter, &format!("list prefix={prefix}")).await,
            ["hooks"] => self.ask_until_expected(letter, "hooks", step, latency(SETTLES_WITHIN)).await,
            _ => self.traffic_step(letter, step).await,
        }
    }

    async fn ask_until_expected(
        &mut self,
        letter: &'a str,
        command: &str,
        step: &ScriptStep<'a>,
        within: Duration,
    ) -> anyhow::Result<String> {
        until_ok(within + self.settings.room, async || {
            let found = self.ask(letter, command, AT_ONCE).await?;
            step.check(&found).map(|()| found)
        })
        .await
    }

    /// Decodes the answer, because drivers differ in which characters they encode.
    async fn ask_for_text(&mut self, letter: &'a str, command: &str) -> anyhow::Result<String> {
        Ok(percent_decode_str(&self.ask(letter, command, ENDS_WITHIN).await?).decode_utf8()?.into_owned())
    }

    /// Compares a client's token with the cluster's as text, and then with the tokens before it.
    async fn token(&mut self, letter: &'a str, verb: &str, key: &str) -> anyhow::Result<String> {
        let client_token = self.ask(letter, &format!("{verb} key={key}"), AT_ONCE).await?;
        let status = self.nodes.operator.status(key).await?;
        let of_several = match verb {
            "token" => status.get("fenceEpoch"),
            _ => status["holders"].as_array().and_then(|holders| holders.last()?.get("fencingToken")),
        };
        let granted = of_several.unwrap_or(&status["fencingToken"]).to_string();
        ensure!(
            client_token == granted,
            "the client has the token {client_token}, and the cluster has granted {granted}"
        );
        let token: u64 = client_token.parse()?;
        let found = match token.cmp(&self.largest_token) {
            Ordering::Greater => "larger",
            Ordering::Equal => "same",
            Ordering::Less => "smaller",
        };
        self.largest_token = self.largest_token.max(token);
        Ok(found.to_owned())
    }
}

/// Parses a step's field `wait`. If the step expects a grant, the wait is extended for busy machines.
fn wait_of(step: &ScriptStep, time: &str) -> anyhow::Result<Duration> {
    let wait = seconds(time)?;
    Ok(if step.expects("held") { latency(wait) } else { wait })
}

/// A step's fields as a driver takes them: times are milliseconds.
fn driver_fields(step: &ScriptStep) -> anyhow::Result<String> {
    let field = |&(name, value): &(&str, &str)| match name {
        "wait" => Ok(format!(" wait={}", wait_of(step, value)?.as_millis())),
        "ttl" | "time" | "close" => Ok(format!(" {name}={}", seconds(value)?.as_millis())),
        _ => Ok(format!(" {name}={value}")),
    };
    step.fields.iter().map(field).collect()
}

/// Whether each of `count` holders noted its token twice with nobody in between, in the order of the tokens.
fn took_turns(notes: &str, count: usize) -> bool {
    let Ok(tokens) = notes.split(',').map(str::parse).collect::<Result<Vec<u64>, _>>() else { return false };
    tokens.len() == 2 * count && tokens.is_sorted() && tokens.chunk_by(u64::eq).all(|same| same.len() == 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowd_passes_only_when_each_had_the_lock_alone() {
        assert!(took_turns("9,9,10,10", 2));
        for wrong in ["9,10,9,10", "9,9,9,9", "10,10,9,9", "9,9", "unreachable"] {
            assert!(!took_turns(wrong, 2), "{wrong}");
        }
    }
}
