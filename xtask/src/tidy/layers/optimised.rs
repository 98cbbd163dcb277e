//! Checks that a source install optimises each dependency of the server, unless `Cargo.toml` excuses it by name.

use crate::repo::Repo;
use crate::{optimised, run};
use anyhow::Context;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn faults(repo: &Repo, metadata: &Value) -> anyhow::Result<Vec<String>> {
    let mut command = run::cargo_command(repo);
    command.args(["tree", "--package", "kunci-server", "--edges", "normal,no-proc-macro", "--locked"]);
    command.args(["--target", "x86_64-unknown-linux-gnu", "--prefix", "none", "--format", "{p}"]);
    let manifest = std::fs::read_to_string(repo.root().join("Cargo.toml")).context("read Cargo.toml")?;
    Ok(faults_of(&run::captured(command)?, &manifest, &metadata["metadata"]["unoptimised"]))
}

fn faults_of(tree: &str, manifest: &str, excuses: &Value) -> Vec<String> {
    let levels = optimised::release_levels(manifest);
    let optimised: BTreeSet<_> = levels.filter(|(_, level)| *level != '0').map(|(name, _)| name).collect();
    let names = tree.lines().filter_map(|line| line.split_whitespace().next());
    let slow: BTreeSet<_> = names.filter(|name| !optimised.contains(name)).collect();
    let lists = excuses.as_object().into_iter().flatten().filter_map(|(_, list)| list.as_array());
    let excused: BTreeSet<_> = lists.flatten().filter_map(Value::as_str).collect();
    let unlisted = slow.difference(&excused).map(|name| {
        format!("{name} is in the server unoptimised: add it to profile.release.package or workspace.metadata.unoptimised")
    });
    let needless = excused
        .difference(&slow)
        .map(|name| format!("{name} needs no excuse: remove it from workspace.metadata.unoptimised"));
    unlisted.chain(needless).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dependency_is_either_optimised_or_excused() {
        let tree = "fast v1\nsmall v1\nzero v1\nexcused v1 (*)\nsimulated v1\n";
        let manifest = "[profile.release.package]\nfast.opt-level = 2\nsmall = { opt-level = \"s\" }\nzero.opt-level = 0\n\
                        [profile.dev.package]\nsimulated.opt-level = 2\n";

        let faults = faults_of(tree, manifest, &serde_json::json!({ "rare": ["excused", "gone"] }));

        let named: Vec<_> = faults.iter().filter_map(|fault| fault.split(' ').next()).collect();
        assert_eq!(named, ["simulated", "zero", "gone"]);
    }
}
