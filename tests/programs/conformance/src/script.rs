//! Parses the scenario file, and compares answers with the expected ones.

use anyhow::{Context, bail, ensure};
use std::time::Duration;

/// The scenarios that every library must pass.
pub(crate) const SCRIPT: &str = include_str!("../../../../tests/vectors/conformance.txt");

/// The names of clients.
pub(crate) const LETTERS: [&str; 3] = ["A", "B", "C"];

/// Steps that are run against one cluster.
pub(crate) struct Scenario<'a> {
    pub(crate) name: &'a str,
    pub(crate) steps: Vec<ScriptStep<'a>>,
}

/// One line: words, fields such as `ttl=3s`, and after `->` the answers that are right.
pub(crate) struct ScriptStep<'a> {
    /// The line's number, from 1.
    pub(crate) number: usize,
    pub(crate) line: &'a str,
    pub(crate) words: Vec<&'a str>,
    pub(crate) fields: Vec<(&'a str, &'a str)>,
    expected: Option<&'a str>,
}

/// Parses all scenarios of a file.
pub(crate) fn read(script: &str) -> anyhow::Result<Vec<Scenario<'_>>> {
    let mut scenarios: Vec<Scenario> = Vec::new();
    let lines = (1..).zip(script.lines());
    for (number, line) in lines.filter(|(_, line)| !line.starts_with('#') && !line.trim().is_empty()) {
        match (line.strip_prefix("== "), scenarios.last_mut()) {
            (Some(name), _) => scenarios.push(Scenario { name, steps: Vec::new() }),
            (None, Some(scenario)) => scenario.steps.push(ScriptStep::read(number, line)),
            (None, None) => bail!("line {number} is a step before the first `== name of a scenario`"),
        }
    }
    Ok(scenarios)
}

impl<'a> ScriptStep<'a> {
    fn read(number: usize, line: &'a str) -> Self {
        let (action, expected) = line.split_once(" -> ").map_or((line, None), |(a, b)| (a, Some(b)));
        let words = action.split_whitespace().filter(|word| !word.contains('=')).collect();
        let fields = action.split_whitespace().filter_map(|word| word.split_once('=')).collect();
        Self { number, line, words, fields, expected }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&'a str> {
        self.fields.iter().find(|(field, _)| *field == name).map(|(_, value)| *value)
    }

    /// The line without its answers.
    pub(crate) fn action(&self) -> &'a str {
        self.line.split(" -> ").next().unwrap_or_default()
    }

    /// Whether this answer is right. A step without an answer expects the empty text.
    pub(crate) fn expects(&self, answer: &str) -> bool {
        self.expected
            .unwrap_or_default()
            .split(" | ")
            .any(|expected| expected == answer || is_within(expected, answer))
    }

    /// The first answer that is right.
    pub(crate) fn first_expected(&self) -> &'a str {
        self.expected.and_then(|expected| expected.split(" | ").next()).unwrap_or_default()
    }

    /// Fails unless `found` is one of the expected answers.
    pub(crate) fn check(&self, found: &str) -> anyhow::Result<()> {
        ensure!(self.expects(found), "found `{found}`");
        Ok(())
    }
}

/// Whether `expected` is a bound such as `some`, `at least 4` or `at most 9`, and `answer` is a number within it.
fn is_within(expected: &str, answer: &str) -> bool {
    let Ok(found) = answer.parse::<u64>() else { return false };
    let bound = |start| expected.strip_prefix(start)?.parse::<u64>().ok();
    (expected == "some" && found > 0)
        || bound("at least ").is_some_and(|least| found >= least)
        || bound("at most ").is_some_and(|most| found <= most)
}

/// Reads a time such as `1.5s`.
pub(crate) fn seconds(text: &str) -> anyhow::Result<Duration> {
    let number = text.strip_suffix('s').and_then(|number| number.parse().ok());
    let time = number.and_then(|number| Duration::try_from_secs_f64(number).ok());
    time.with_context(|| format!("found `{text}`, expected a time such as 1.5s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_that_the_step_names_is_right() {
        let step = ScriptStep::read(1, "A loses r 2s -> deadline | expired");
        assert!(step.check("deadline").is_ok() && step.check("expired").is_ok());
        assert!(step.check("held").is_err() && step.check("").is_err());
    }

    #[test]
    fn a_bound_includes_its_number_and_takes_only_numbers() {
        for (bound, right, wrong) in [("some", "1", "0"), ("at least 4", "4", "3"), ("at most 9", "9", "10")]
        {
            let line = format!("acquires -> {bound}");
            let step = ScriptStep::read(1, &line);
            assert!(step.expects(right) && !step.expects(wrong) && !step.expects("held"), "{bound}");
        }
    }

    #[test]
    fn an_answer_that_the_step_forgot_to_expect_is_wrong() {
        assert!(ScriptStep::read(1, "A try r").check("held").is_err());
        assert!(ScriptStep::read(1, "cut").check("").is_ok());
    }

    #[test]
    fn every_scenario_of_the_play_expects_something() {
        for scenario in read(SCRIPT).unwrap() {
            assert!(scenario.steps.iter().any(|step| step.expected.is_some()), "{}", scenario.name);
        }
    }
}
