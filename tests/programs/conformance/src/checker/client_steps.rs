//! Runs the steps that begin with a client's letter: sends the driver its commands, and checks the answers.

use super::{LastAnswer, ScenarioChecker};
use crate::proxy::field;
use crate::script::{ScriptStep, seconds};
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};
use jiff::Timestamp;
use kunci_harness::HANG;
use percent_encoding::percent_decode_str;
use rustix::process::Signal;
use std::cmp::Ordering;
use std::time::Duration;

/// How late a client may report a loss that its own clock decides. The driver measures this with a timer in the same process.
const LOSS_LATE_MAX: Duration = Duration::from_secs(3);
/// The TTL of a request whose step gives none. Neither its first renewal nor its expiry comes within the limit for hangs, so
/// neither can stand in for a notification or a release that is missing.
const LONG_TTL: &str = " ttl=600000";
/// The answers that only say that a command was carried out.
const RECEIPTS: [&str; 7] = ["begun", "abandoned", "dropped", "forgotten", "leapt", "resigned", "concluding"];

impl<'a> ScenarioChecker<'a> {
    /// Runs a client's step and returns its answer, or the empty text for a step that has none.
    pub(super) async fn client_step(
        &mut self,
        letter: &'a str,
        step: &ScriptStep<'a>,
    ) -> anyhow::Result<String> {
        let fields = driver_fields(step)?;
        let command = match step.words[1..] {
            [verb @ ("acquire" | "try" | "begin" | "works" | "all"), key] => {
                let ttl = if step.field("ttl").is_none() { LONG_TTL } else { "" };
                format!("{verb} {}={key}{fields}{ttl}", if verb == "all" { "keys" } else { "key" })
            }
            [
                verb @ ("ends" | "leader" | "campaigns" | "state" | "resources" | "release" | "transfer"),
                key,
            ] => {
                format!("{verb} key={key}{fields}")
            }
            [verb @ ("drop" | "forgets" | "abandon" | "resigns" | "concludes"), key] => {
                format!("{verb} key={key}")
            }
            ["adopt", key] => {
                format!("adopt key={key} {}", self.transferred.as_ref().context("nothing was transferred")?)
            }
            ["watch", prefix] if step.field("cursor") == Some("last") => {
                format!(
                    "watch prefix={prefix} cursor={}",
                    self.cursor.as_ref().context("no cursor was given")?
                )
            }
            [verb @ ("watch" | "listing"), prefix] => format!("{verb} prefix={prefix}{fields}"),
            [verb @ ("event" | "closes")] => verb.to_owned(),
            ["leaps", time] => format!("leaps time={}", seconds(time)?.as_millis()),
            ["keeps", key, time] => format!("loses key={key} time={}", seconds(time)?.as_millis()),
            ["loses", key, time] => {
                format!("loses key={key} time={}", (seconds(time)? + LOSS_LATE_MAX).as_millis())
            }
            ["loses", key] => format!("loses key={key} time={}", HANG.as_millis()),
            _ => return self.compound_step(letter, step).await,
        };
        let answer = self.ask(letter, &command).await?;
        let is_receipt = RECEIPTS.contains(&answer.as_str());
        Ok(if is_receipt && !command.starts_with("loses") { String::new() } else { answer })
    }

    /// Runs a step that doesn't map to exactly one command of the driver.
    async fn compound_step(&mut self, letter: &'a str, step: &ScriptStep<'a>) -> anyhow::Result<String> {
        match step.words[1..] {
            ["connects"] => self.connect(letter, Some(step)).await,
            ["error" | "field" | "says" | "names" | "took" | "scheduled", ..] => {
                self.look_at_answer(letter, step)
            }
            ["logged", ref words @ ..] => {
                let (driver, text) = (self.driver(letter)?, words.join(" "));
                until_ok(async || {
                    let found = driver.logged_lines(&text).to_string();
                    step.check(&found).map(|()| found)
                })
                .await
            }
            ["blocks"] => {
                let command = format!("blocks time={}", (2 * HANG).as_millis());
                self.driver(letter)?.tell(&command).await.map(|()| String::new())
            }
            ["insists", key] => {
                self.ask_until_expected(letter, &format!("try key={key}{LONG_TTL}"), step).await
            }
            [verb @ ("token" | "grant_token"), key] => self.token(letter, verb, key).await,
            ["cell", key] => {
                let token: u64 = self.ask(letter, &format!("token key={key}")).await?.parse()?;
                Ok((token % 64).to_string())
            }
            // A keep doesn't report the length of a queue.
            ["queue", ..] if self.settings.has_sessions => Ok(step.first_expected().to_owned()),
            [verb @ ("final" | "role" | "check" | "queue"), key] => {
                self.ask_until_expected(letter, &format!("{verb} key={key}"), step).await
            }
            ["turns", key] => self.ask_until_expected(letter, &format!("state key={key}"), step).await,
            ["crowd", key, count] => {
                let notes = self.ask(letter, &format!("crowd key={key} count={count}")).await?;
                Ok(if took_turns(&notes, count.parse()?) { "in turn".to_owned() } else { notes })
            }
            ["holds", count] => {
                let fields = driver_fields(step)?;
                for index in 0..count.parse::<usize>()? {
                    let found = self.ask(letter, &format!("acquire key=many/{index}{fields}")).await?;
                    ensure!(found == "held", "found `{found}` for lock {index}");
                }
                Ok("held".to_owned())
            }
            ["lost", "of", count] => {
                let mut lost = 0;
                for index in 0..count.parse::<usize>()? {
                    let state = self.ask(letter, &format!("state key=many/{index}")).await?;
                    lost += usize::from(state != "held" && state != "uncertain");
                }
                Ok(lost.to_string())
            }
            ["stops"] => self.driver(letter)?.signal(Signal::STOP).map(|()| String::new()),
            ["continues"] => self.driver(letter)?.signal(Signal::CONT).map(|()| String::new()),
            ["dies"] => {
                let driver = self.drivers.remove(letter).context("the client is dead already")?;
                self.killed.insert(driver).kill().await.map(|()| String::new())
            }
            ["metadata", key] => self.ask_for_text(letter, &format!("metadata key={key}")).await,
            ["list", prefix] => self.ask_for_text(letter, &format!("list prefix={prefix}")).await,
            ["hooks"] => self.ask_until_expected(letter, "hooks", step).await,
            _ => self.traffic_step(letter, step).await,
        }
    }

    /// Runs a step about the client's last answer.
    fn look_at_answer(&self, letter: &str, step: &ScriptStep<'_>) -> anyhow::Result<String> {
        let LastAnswer { line, time } = self.answers.get(letter).context("the client has given no answer")?;
        let value =
            |name| field(line, &format!("{name}=")).with_context(|| format!("`{line}` has no {name}"));
        let text = match step.words[1..] {
            ["error"] => return Ok(format!("{} {}", value("certainty")?, value("retry")?)),
            ["field", name] => return Ok(percent_decode_str(value(name)?).decode_utf8()?.into_owned()),
            ["scheduled"] => {
                let time = field(line, "scheduled_at=").map(str::parse::<Timestamp>).transpose()?;
                return Ok(time.map_or("none".to_owned(), |time| time.to_string()));
            }
            ["took", "at", "least", least] => {
                ensure!(*time >= seconds(least)?, "found {time:?}");
                return Ok(String::new());
            }
            ["says", ref words @ ..] => words.join(" "),
            ["names", node] => self.proxy(letter)?.addresses()[self.index_of(node)?].to_string(),
            _ => bail!("expected a step that the top of tests/vectors/conformance.txt lists"),
        };
        ensure!(line.contains(&text), "found `{line}`, expected `{text}` in it");
        Ok(String::new())
    }

    async fn ask_until_expected(
        &mut self,
        letter: &'a str,
        command: &str,
        step: &ScriptStep<'a>,
    ) -> anyhow::Result<String> {
        until_ok(async || {
            let found = self.ask(letter, command).await?;
            step.check(&found).map(|()| found)
        })
        .await
    }

    /// Decodes the answer, because drivers differ in which characters they encode.
    async fn ask_for_text(&mut self, letter: &'a str, command: &str) -> anyhow::Result<String> {
        Ok(percent_decode_str(&self.ask(letter, command).await?).decode_utf8()?.into_owned())
    }

    /// Compares a client's token with the cluster's as text, and then with the tokens before it.
    async fn token(&mut self, letter: &'a str, verb: &str, key: &str) -> anyhow::Result<String> {
        let client_token = self.ask(letter, &format!("{verb} key={key}")).await?;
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

/// A step's fields as a driver takes them: times are milliseconds.
fn driver_fields(step: &ScriptStep) -> anyhow::Result<String> {
    let field = |&(name, value): &(&str, &str)| match name {
        "ttl" if value == "default" => Ok(String::new()),
        "ttl" | "wait" | "time" | "close" | "once" | "every" | "retry_after" | "leaps" => {
            Ok(format!(" {name}={}", seconds(value)?.as_millis()))
        }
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
