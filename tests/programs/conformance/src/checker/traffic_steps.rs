//! Runs the steps that look at the lines between a client and the nodes.

use super::ScenarioChecker;
use crate::script::{ScriptStep, seconds};
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};

/// A keep without a timely answer is also sent on the next connection, and both may succeed.
const SPARE_KEEPS: f64 = 3.0;

impl ScenarioChecker<'_> {
    /// Runs a client's step and returns its answer, or the empty text for a step that has none.
    pub(super) async fn traffic_step(&self, letter: &str, step: &ScriptStep<'_>) -> anyhow::Result<String> {
        let proxy = self.proxy(letter)?;
        let look = || {
            let traffic = proxy.traffic();
            let count = match step.words[1..] {
                ["sent", operation] => {
                    traffic.requests.get(&request_letter(operation)?).copied().unwrap_or(0)
                }
                ["redirects"] => traffic.redirects,
                ["stuck"] => traffic.stuck,
                ["resent"] => traffic.resent,
                ["sessions"] => traffic.sessions.len(),
                ["renews"] => {
                    let is_new = |at| at > Some(self.changed_at);
                    return Ok(match (is_new(traffic.renewed_at), is_new(traffic.kept_at)) {
                        (true, true) => "both",
                        (true, false) => "singly",
                        (false, true) => "by session",
                        (false, false) => "nothing",
                    }
                    .to_owned());
                }
                _ => bail!("expected a step that the top of tests/vectors/conformance.txt lists"),
            };
            Ok(count.to_string())
        };
        match step.words[1..] {
            ["sent", "at", "most", most] => {
                let sent: usize = proxy.traffic().requests.values().sum();
                ensure!(sent <= most.parse()?, "found {sent} lines");
                Ok(String::new())
            }
            ["kept", "at", "most", "every", time] => {
                let traffic = proxy.traffic();
                let age = traffic.sessions.first().context("the client has begun no session")?.1.elapsed();
                let most = age.div_duration_f64(seconds(time)?) + SPARE_KEEPS;
                ensure!(f64::from(traffic.keeps) <= most, "found {} keeps in {age:.1?}", traffic.keeps);
                Ok(String::new())
            }
            _ => {
                until_ok(async || {
                    let found = look()?;
                    step.check(&found).map(|()| found)
                })
                .await
            }
        }
    }
}

/// The first letter of a request's line.
pub(super) fn request_letter(operation: &str) -> anyhow::Result<char> {
    Ok(match operation {
        "acquire" => 'A',
        "renew" => 'N',
        "release" => 'R',
        "transfer" => 'X',
        "cancel" => 'C',
        "begin" => 'B',
        "keep" => 'K',
        "end" => 'F',
        "status" => 'Q',
        "hello" => 'H',
        _ => bail!(
            "found `{operation}`, expected acquire, renew, release, transfer, cancel, begin, keep, end, status or hello"
        ),
    })
}
