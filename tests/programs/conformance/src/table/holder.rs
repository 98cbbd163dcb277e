//! Reads the holders, which are the columns of the table, from `tests/root/holders/*.toml`.

use super::limits::StatedLimit;
use super::parse_files;
use anyhow::{Context, ensure};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Each foreign protocol, and the script that starts its own server.
const ORIGINALS: [(&str, &str); 3] = [
    ("redis", include_str!("../../../../root/holders/originals/redis.sh")),
    ("etcd", include_str!("../../../../root/holders/originals/etcd.sh")),
    ("zookeeper", include_str!("../../../../root/holders/originals/zookeeper.sh")),
];

/// One way to hold a lock.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HolderKind {
    #[serde(skip)]
    pub(super) name: String,
    #[serde(skip)]
    pub(super) way: String,
    /// The file makes one holder for each.
    ways: Vec<String>,
    /// A shell script that ends with `exec`.
    #[serde(default)]
    pub(super) command: String,
    /// The name of the holder whose script it uses instead.
    command_of: Option<String>,
    /// For each way, the values of the field `mode` that its programs get in turn.
    #[serde(default)]
    pub(super) modes: BTreeMap<String, Vec<String>>,
    traits: Vec<String>,
    /// The beginnings of the names of its disturbances, if it doesn't take all.
    pub(super) only: Option<Vec<String>>,
    /// After these exit codes a supervisor starts the command again, unless it has worked.
    #[serde(default)]
    pub(super) retry_codes: Vec<i32>,
    #[serde(default)]
    pub(super) limits: Vec<StatedLimit>,
    /// Whether it has the limits of `rust.toml` too, as all of kunci's libraries do.
    #[serde(default)]
    has_library_limits: bool,
    /// The file that has the sentences of its limits.
    #[serde(default)]
    page: String,
}

pub(super) fn read_all() -> anyhow::Result<Vec<HolderKind>> {
    let holders = parse_files("tests/root/holders", "toml", |stem, text| {
        let holder: HolderKind = toml::from_str(text)?;
        for way in holder.limits.iter().flat_map(|limit| limit.ways.iter().flatten()) {
            ensure!(
                holder.ways.contains(way),
                "a limit has the way `{way}`, expected one of {:?}",
                holder.ways
            );
        }
        let of_way = |way: &String| {
            let name = if holder.ways.len() == 1 { stem.to_owned() } else { format!("{stem}/{way}") };
            let mut limits = holder.limits.clone();
            limits.retain(|limit| limit.ways.as_ref().is_none_or(|ways| ways.contains(way)));
            HolderKind { name, way: way.clone(), limits, ..holder.clone() }
        };
        Ok(holder.ways.iter().map(of_way).collect())
    })?;
    let complete = |holder: &HolderKind| {
        let name = holder.command_of.as_ref().unwrap_or(&holder.name);
        let source = holders.iter().find(|other| other.name == *name && !other.command.is_empty());
        let command = source.with_context(|| format!("no holder {name} has a command"))?.command.clone();
        let mut limits = holder.limits.clone();
        if holder.has_library_limits {
            let rust = holders.iter().find(|other| other.name == format!("rust/{}", holder.way));
            limits.extend_from_slice(&rust.context("the Rust library lacks that way")?.limits);
        }
        limits.iter_mut().for_each(|limit| limit.page.clone_from(&holder.page));
        Ok(HolderKind { command, limits, ..holder.clone() })
    };
    holders.iter().map(complete).collect()
}

impl HolderKind {
    /// Whether it has a way or a trait. `!` before the word asks the opposite. The first way of a file is `main`.
    pub(super) fn has(&self, word: &str) -> bool {
        match word.strip_prefix('!') {
            Some(word) => !self.has(word),
            None if word == "foreign" => self.original().is_some(),
            None if word == "main" => self.way == self.ways[0],
            None => self.way == word || self.traits.iter().any(|own| own == word),
        }
    }

    pub(super) fn has_all(&self, words: &[String]) -> bool {
        words.iter().all(|word| self.has(word))
    }

    /// The script that starts the server for which its library was written, unless that is kunci.
    pub(super) fn original(&self) -> Option<&'static str> {
        ORIGINALS.iter().find(|(protocol, _)| self.has(protocol)).map(|(_, script)| *script)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::disturbance;

    #[test]
    fn each_disturbance_applies_to_some_holder() {
        let holders = read_all().unwrap();
        for row in disturbance::read_all().unwrap() {
            assert!(holders.iter().any(|holder| row.applies_to(holder)), "{}", row.name);
        }
    }

    #[test]
    fn exactly_the_disturbances_that_preload_a_library_have_clock_in_their_name() {
        for row in disturbance::read_all().unwrap() {
            let preloads = row.cluster.has_false_time || row.has_step("preload=");
            assert_eq!(preloads, row.name.contains("clock"), "{}", row.name);
        }
    }
}
