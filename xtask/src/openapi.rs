//! Checks the OpenAPI document against a running node.
//!
//! A validator must accept the document, a node must answer thousands of calls as it says, and types that are generated from it
//! must fit those answers.

use crate::repo::Repo;
use crate::{programs, run, tools};
use anyhow::{Context, bail};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// What schemathesis says when Python 3.11 counted the depth of its own C code wrongly while it compiled a strategy. It comes by
/// chance and says nothing of the node.
const FAULT_OF_PYTHON: &str = "AST constructor recursion depth mismatch";
/// The most attempts when that error occurs.
const TRIES_MAX: usize = 3;

/// Runs all three checks: the validator, the calls and the generated types.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    programs::provide_all(&["node", "npm", "setpriv"])?;
    let (config, work) = (repo.root().join("tests/programs/openapi"), repo.target().join("openapi"));
    fs::create_dir_all(&work).with_context(|| format!("make {}", work.display()))?;
    let tools = tools::python(&config, &work)?;
    let document = repo.root().join("docs/openapi.json");
    run::shown(tool(&tools, "openapi-spec-validator", &[&document]))?;

    run::build_kunci(repo)?;
    let answers = work.join("answers.har");
    let ask = || {
        let mut ask =
            tool(&tools, "python", &[&config.join("with_node.py"), &work, &tools.join("schemathesis")]);
        ask.arg("--config-file").arg(config.join("schemathesis.toml")).arg("run").arg(&document);
        ask.arg("--report-har-path").arg(&answers).env("KUNCI_BIN", repo.target().join("debug/kunci"));
        ask.current_dir(&config).env("PYTHONDONTWRITEBYTECODE", "1").env("PYTHONHASHSEED", "0");
        ask.env("HYPOTHESIS_STORAGE_DIRECTORY", work.join("hypothesis"));
        ask
    };
    unless_python_fails(ask).context("docs/openapi.json or the server is wrong")?;
    types(&config, &work, &document, &answers)
}

/// Runs a command, and retries if Python itself failed.
fn unless_python_fails(command: impl Fn() -> Command) -> anyhow::Result<()> {
    for _ in 1..TRIES_MAX {
        let output = command().stderr(Stdio::inherit()).output().context("start schemathesis")?;
        let said = String::from_utf8_lossy(&output.stdout);
        println!("{said}");
        if output.status.success() {
            return Ok(());
        }
        if !said.contains(FAULT_OF_PYTHON) {
            bail!("schemathesis ended with {}", output.status);
        }
        println!("==> once more: that was a fault of Python's");
    }
    run::shown(command())
}

fn tool(tools: &Path, name: &str, arguments: &[&Path]) -> Command {
    let mut command = Command::new(tools.join(name));
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Generates TypeScript types from the document, and compiles the node's recorded answers as values of those types.
fn types(config: &Path, work: &Path, document: &Path, answers: &Path) -> anyhow::Result<()> {
    let directory = work.join("types");
    fs::create_dir_all(&directory).with_context(|| format!("make {}", directory.display()))?;
    for name in ["package.json", "package-lock.json", "tsconfig.json", "answers.mjs"] {
        fs::copy(config.join(name), directory.join(name)).with_context(|| format!("copy {name}"))?;
    }
    let in_directory = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&directory).stdin(Stdio::null());
        command
    };
    run::shown(in_directory(
        "npm",
        &["ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"],
    ))?;
    let mut make = in_directory("node_modules/.bin/openapi-typescript", &[]);
    make.arg(document).args(["--output", "api.ts"]).env("NO_COLOR", "1");
    run::shown(make)?;
    let mut record = in_directory("node", &["answers.mjs"]);
    record.arg(document).arg(answers).arg("answers.ts");
    run::shown(record)?;
    run::shown(in_directory("node_modules/.bin/tsc", &["--project", "."]))
        .context("an answer in target/openapi/types/answers.ts isn't of its type")
}
