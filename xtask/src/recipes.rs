//! Runs the recipes of `docs/how-to` (`tests/programs/recipes`) with their programs against real nodes.

use crate::repo::Repo;
use crate::tools::Tool;
use crate::{programs, run, tools};
use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Program, package and version. gitlab-ci-local needs a newer Node.js than Debian's.
const TOOLS: [[&str; 3]; 5] = [
    ["terraform", "terraform", "1.15.5"],
    ["tofu", "opentofu", "1.11.5"],
    ["actionlint", "actionlint", "1.7.12"],
    ["act", "act", "0.2.87"],
    ["node", "nodejs", "22.22.3"],
];

/// The provider is found in a directory that is named after its registry.
const PROVIDER: Tool = Tool {
    program: "registry.terraform.io",
    package: "terraform-provider-local",
    version: "2.9.0",
    fallback_crate: None,
};

/// Installs what is missing, and runs the tests with these names, or all.
pub(crate) fn run(repo: &Repo, names: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&[
        "faketime",
        "make",
        "mount",
        "npm",
        "rsync",
        "setpriv",
        "sudo",
        "unshare",
        "/usr/lib/postgresql/*/bin/postgres",
    ])?;
    let (tests, work) = (repo.root().join("tests/programs/recipes"), repo.target().join("recipes"));
    fs::create_dir_all(&work).with_context(|| format!("make {}", work.display()))?;
    let python = tools::python(&tests, &work)?;
    let mut directories = vec![repo.target().join("debug"), python.clone(), from_npm(&tests, &work)?];
    for [program, package, version] in TOOLS {
        let program = Tool { program, package, version, fallback_crate: None }.provide(repo)?;
        directories.extend(program.parent().map(Path::to_owned));
    }
    let mut providers = PROVIDER.provide_in(repo, "plugins")?;
    providers.pop();
    run::build_kunci(repo)?;

    let mut command = run::limited_command(repo, python.join("python"));
    command.args(["-B", "run.py"]).args(names).current_dir(tests).env("PATH", run::path_with(directories)?);
    command.env("PROVIDERS", providers);
    run::shown(command)
}

/// The directory of the programs that `package-lock.json` pins.
fn from_npm(tests: &Path, work: &Path) -> anyhow::Result<PathBuf> {
    for name in ["package.json", "package-lock.json"] {
        fs::copy(tests.join(name), work.join(name)).with_context(|| format!("copy {name}"))?;
    }
    let mut install = Command::new("npm");
    install.args(["ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]);
    install.current_dir(work).stdin(Stdio::null());
    run::shown(install)?;
    Ok(work.join("node_modules/.bin"))
}
