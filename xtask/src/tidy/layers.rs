//! Checks which crate depends on which, and the lists of the core's and the server's dependencies.

mod optimised;

use crate::repo::Repo;
use crate::run;
use anyhow::Context;
use serde_json::Value;
use std::collections::BTreeSet;

/// Each crate, with the crates of this workspace that it may depend on, except for its tests.
const LAYERS: [(&str, &[&str]); 25] = [
    ("kunci-types", &[]),
    ("kunci-process", &["kunci-types"]),
    ("kunci-core", &["kunci-types"]),
    ("kunci-tls", &["kunci-process"]),
    ("kunci-transport", &["kunci-types", "kunci-process", "kunci-core", "kunci-tls"]),
    ("kunci-replica", &["kunci-types", "kunci-process", "kunci-core", "kunci-transport"]),
    ("kunci-api", &["kunci-types"]),
    ("kunci-compat", &["kunci-types", "kunci-process", "kunci-core", "kunci-api"]),
    (
        "kunci-server",
        &[
            "kunci-types",
            "kunci-process",
            "kunci-core",
            "kunci-replica",
            "kunci-api",
            "kunci-tls",
            "kunci-compat",
        ],
    ),
    (
        "kunci-test-server",
        &["kunci-types", "kunci-process", "kunci-core", "kunci-replica", "kunci-api", "kunci-server"],
    ),
    ("kunci-client", &["kunci-types", "kunci-process", "kunci-api", "kunci-tls"]),
    ("kunci-bench", &["kunci-types", "kunci-process", "kunci-client"]),
    ("kunci-supervision", &["kunci-types", "kunci-process", "kunci-api", "kunci-client"]),
    ("kunci-oracle", &["kunci-process"]),
    ("kunci-fence", &["kunci-types", "kunci-process", "kunci-client"]),
    (
        "kunci-sim",
        &[
            "kunci-types",
            "kunci-process",
            "kunci-core",
            "kunci-replica",
            "kunci-api",
            "kunci-server",
            "kunci-compat",
            "kunci-client",
            "kunci-oracle",
        ],
    ),
    (
        "kunci-cli",
        &[
            "kunci-types",
            "kunci-process",
            "kunci-api",
            "kunci-client",
            "kunci-server",
            "kunci-compat",
            "kunci-tls",
            "kunci-test-server",
            "kunci-bench",
            "kunci-supervision",
            "kunci-fence",
        ],
    ),
    ("kunci-conformance", &["kunci-client", "kunci-harness"]),
    ("kunci-threads", &[]),
    (
        "kunci-harness",
        &[
            "kunci-types",
            "kunci-process",
            "kunci-core",
            "kunci-replica",
            "kunci-api",
            "kunci-server",
            "kunci-harness-macros",
        ],
    ),
    ("kunci-harness-macros", &[]),
    ("kunci-model", &[]),
    (
        "kunci-system-tests",
        &[
            "kunci-types",
            "kunci-process",
            "kunci-core",
            "kunci-replica",
            "kunci-api",
            "kunci-client",
            "kunci-compat",
            "kunci-server",
            "kunci-fence",
            "kunci-harness",
            "kunci-oracle",
        ],
    ),
    ("kunci-microbench", &["kunci-types", "kunci-core"]),
    ("xtask", &[]),
];

/// The packages that the core may depend on, directly or indirectly.
const CORE_ALLOWED: &str = "crates/core/allowed-dependencies.txt";

/// Every difference from `LAYERS` and from the core's allow-list.
pub(super) fn faults(repo: &Repo) -> anyhow::Result<Vec<String>> {
    let mut command = run::cargo_command(repo);
    command.args(["metadata", "--no-deps", "--format-version", "1", "--locked"]);
    let metadata =
        serde_json::from_str(&run::captured(command)?).context("parse the output of cargo metadata")?;
    let mut faults = layer_faults(&metadata)?;

    let mut command = run::cargo_command(repo);
    command.args(["tree", "--package", "kunci-core", "--edges", "normal", "--target", "all", "--locked"]);
    command.args(["--prefix", "none", "--format", "{p}"]);
    let tree = run::captured(command)?;
    let allowed = std::fs::read_to_string(repo.root().join(CORE_ALLOWED))
        .with_context(|| format!("read {CORE_ALLOWED}"))?;
    faults.extend(core_faults(&tree, &allowed));
    faults.extend(optimised::faults(repo, &metadata)?);
    Ok(faults)
}

/// The dependencies that are allowed from `top` downwards, without those that follow from a longer path.
pub(crate) fn essential_edges(top: &'static str) -> BTreeSet<(&'static str, &'static str)> {
    let direct = LAYERS.iter().filter(|(name, _)| *name == top).flat_map(|(_, used)| *used).copied();
    let mut edges: BTreeSet<_> = direct.clone().flat_map(essential_edges).collect();
    let indirect: BTreeSet<_> = edges.iter().map(|(_, used)| *used).collect();
    edges.extend(direct.filter(|used| !indirect.contains(used)).map(|used| (top, used)));
    edges
}

fn layer_faults(metadata: &Value) -> anyhow::Result<Vec<String>> {
    let packages = metadata["packages"].as_array().context("cargo metadata has no `packages`")?;
    let mut faults = Vec::new();
    for package in packages {
        let name = package["name"].as_str().context("a package in cargo metadata has no `name`")?;
        let Some((_, may_name)) = LAYERS.iter().find(|(layer, _)| *layer == name) else {
            faults.push(format!("{name} has no layer: add it to the table in xtask/src/tidy/layers.rs"));
            continue;
        };
        let dependencies = package["dependencies"].as_array().map_or(&[][..], Vec::as_slice);
        let named = dependencies.iter().filter(|dependency| is_ours_and_ships(dependency));
        for other in named.filter_map(|dependency| dependency["name"].as_str()) {
            if !may_name.contains(&other) {
                let allowed =
                    if may_name.is_empty() { "none of ours".to_owned() } else { may_name.join(", ") };
                faults.push(format!(
                    "{name} names {other}, expected {allowed}: move what it needs down a layer"
                ));
            }
        }
    }
    Ok(faults)
}

/// Whether a dependency is in this workspace and not only for tests.
fn is_ours_and_ships(dependency: &Value) -> bool {
    !dependency["path"].is_null() && dependency["kind"] != "dev"
}

fn core_faults(tree: &str, allowed: &str) -> Vec<String> {
    let found: BTreeSet<_> = tree.lines().filter_map(|line| line.split_whitespace().next()).collect();
    let allowed: BTreeSet<_> = allowed
        .lines()
        .filter_map(|line| line.split('#').next())
        .map(str::trim)
        .filter(|n| !n.is_empty())
        .collect();
    let extra = found.difference(&allowed).map(|name| {
        format!(
            "kunci-core pulls in {name}, which {CORE_ALLOWED} doesn't list: do without it, or list it there"
        )
    });
    let gone = allowed.difference(&found).map(|name| {
        format!("{CORE_ALLOWED} lists {name}, which kunci-core no longer pulls in: remove the line")
    });
    extra.chain(gone).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn faults_of(name: &str, dependencies: &Value) -> Vec<String> {
        let metadata = json!({ "packages": [{ "name": name, "dependencies": dependencies }] });
        layer_faults(&metadata).unwrap()
    }

    #[test]
    fn a_crate_may_name_the_layers_below_and_any_registry_crate() {
        let down = json!([
            { "name": "kunci-types", "path": "crates/types", "kind": null },
            { "name": "serde", "kind": null },
        ]);

        assert_eq!(faults_of("kunci-api", &down), [""; 0]);
    }

    #[test]
    fn a_crate_that_names_a_layer_above_is_refused_in_build_scripts_too() {
        for kind in [Value::Null, json!("build")] {
            let up = json!([{ "name": "kunci-replica", "path": "crates/replica", "kind": kind }]);

            assert_eq!(
                faults_of("kunci-core", &up),
                ["kunci-core names kunci-replica, expected kunci-types: move what it needs down a layer"]
            );
        }
    }

    #[test]
    fn tests_may_name_any_crate() {
        let dev = json!([{ "name": "kunci-replica", "path": "crates/replica", "kind": "dev" }]);

        assert_eq!(faults_of("kunci-core", &dev), [""; 0]);
    }

    #[test]
    fn a_crate_without_a_layer_is_refused() {
        assert!(faults_of("kunci-extra", &json!([]))[0].starts_with("kunci-extra has no layer"));
    }

    #[test]
    fn the_list_of_the_core_is_exact_both_ways() {
        let tree = "kunci-core v0.1.0 (/somewhere)\ntwox-hash v2.1.0\nsyn v3.0.1 (*)\n";
        let allowed = "# ours\nkunci-core\nsyn # build time\nquote\n";

        let faults = core_faults(tree, allowed);

        assert_eq!(faults.len(), 2, "{faults:?}");
        assert!(faults[0].starts_with("kunci-core pulls in twox-hash"));
        assert!(faults[1].contains("lists quote"));
    }
}
