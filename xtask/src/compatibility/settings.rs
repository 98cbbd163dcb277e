//! Reads the keys of the settings files from what `kunci` says about a wrong key, and the keys of the policy.

use super::Names;
use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// A key or value that is invalid everywhere. It resembles no valid one, so the error lists all the valid ones.
const WRONG: &str = "0000000000";

/// The keys of a node's file with their variables, those of the fence proxy's file, and those of the policy.
pub(super) fn names(kunci: &Path, work: &Path, openapi: &Value) -> anyhow::Result<Names> {
    let mut names = Names::new();
    let refusal = |command: [&str; 2], text: &str| refusal(kunci, work, command, text);

    let said = refusal(["config", "show"], &format!("{WRONG} = 0"))?;
    let (_, keys) =
        said.split_once("expected one of ").with_context(|| format!("find the keys in: {said}"))?;
    for key in keys.trim().split(", ") {
        names.insert(format!("server {key}"));
        names.insert(format!("environment KUNCI_{}", key.to_uppercase()));
        let said = refusal(["config", "show"], &format!("{key} = \"{WRONG}\""))?;
        names.extend(choices(&said).iter().map(|word| format!("server {key}={word}")));
    }

    let proxy = |text: &str| refusal(["fence", "proxy"], text).map(|said| serde_names(&said));
    let mut keys = proxy(&format!("{WRONG} = 0"))?;
    while let Some(key) = keys.pop() {
        // A key is a word, a table or a list of tables. Only the form that fits makes serde list names.
        let text = |value: &str| match key.split_once("[].") {
            Some((list, key)) => format!("{list} = [{{ {key} = {value} }}]"),
            None => format!("{key} = {value}"),
        };
        let words = proxy(&text(&format!("\"{WRONG}\"")))?;
        names.extend(words.iter().map(|word| format!("fence-proxy {key}={word}")));
        if words.is_empty() {
            let (table, list) = (format!("{{ {WRONG} = 0 }}"), format!("[{{ {WRONG} = 0 }}]"));
            keys.extend(proxy(&text(&table))?.iter().map(|inner| format!("{key}.{inner}")));
            keys.extend(proxy(&text(&list))?.iter().map(|inner| format!("{key}[].{inner}")));
        }
        names.insert(format!("fence-proxy {key}"));
    }

    let policy = openapi["components"]["schemas"]["PolicyBody"]["properties"].as_object();
    names.extend(policy.context("openapi.json has no PolicyBody")?.keys().map(|key| format!("policy {key}")));
    Ok(names)
}

/// What a command says on stderr about a settings file with this text. No text here is enough to start a proxy.
fn refusal(kunci: &Path, work: &Path, command: [&str; 2], text: &str) -> anyhow::Result<String> {
    let file = work.join("wrong.toml");
    fs::write(&file, text).with_context(|| format!("write {}", file.display()))?;
    let mut ask = Command::new(kunci);
    ask.args(command).args(["--config", "wrong.toml"]).env_clear().current_dir(work).stdin(Stdio::null());
    let output = ask.output().with_context(|| format!("start {}", kunci.display()))?;
    ensure!(output.status.code().is_some(), "`kunci {}` ended with {}", command.join(" "), output.status);
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}

/// The words of an error that ends with `expected text or json`; none where it describes a value in prose.
fn choices(refusal: &str) -> Vec<&str> {
    let Some((_, list)) = refusal.trim().rsplit_once("expected ") else { return Vec::new() };
    let words: Vec<&str> = list.split(" or ").flat_map(|part| part.split(", ")).collect();
    if words.iter().any(|word| word.contains(' ')) { Vec::new() } else { words }
}

/// The names that serde expected in the place of [`WRONG`].
fn serde_names(refusal: &str) -> Vec<String> {
    let list = refusal.split_once(&format!("`{WRONG}`, expected ")).map_or("", |(_, list)| list);
    list.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_words_gives_choices_and_prose_gives_none() {
        assert_eq!(choices("found 0, expected a, b or c\n"), ["a", "b", "c"]);
        assert_eq!(choices("found 0, expected a whole number or off\n"), [""; 0]);
    }

    #[test]
    fn only_an_unknown_name_makes_serde_list_names() {
        assert_eq!(serde_names(&format!("unknown field `{WRONG}`, expected one of `a`, `b`")), ["a", "b"]);
        assert_eq!(serde_names("missing field `listen`"), [""; 0]);
    }
}
