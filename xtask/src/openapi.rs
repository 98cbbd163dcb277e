//! Checks the OpenAPI document against a running node.
//!
//! A validator must accept the document, a node must answer thousands of calls as it says, and types that are generated from it
//! must fit those answers.

use crate::repo::Repo;
use crate::{programs, run, tools};
use anyhow::{Context, bail};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// What schemathesis says when Python 3.11 counted the depth of its own C code wrongly while it compiled a strategy. It comes by
/// chance and says nothing of the node.
const FAULT_OF_PYTHON: &str = "AST constructor recursion depth mismatch";
/// The most attempts when that error occurs.
const TRIES_MAX: usize = 3;

/// Runs all three checks: the validator, the calls and the generated types.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    programs::provide_all(&["curl", "node", "npm"])?;
    let (config, work) = (repo.root().join("tests/programs/openapi"), repo.target().join("openapi"));
    fs::create_dir_all(&work).with_context(|| format!("make {}", work.display()))?;
    let tools = tools::python(&config, &work)?;
    let document = repo.root().join("docs/openapi.json");
    run::shown(tool(&tools, "openapi-spec-validator", &[&document]))?;

    run::build_kunci(repo)?;
    let answers = work.join("answers.har");
    let node = TestNode::start(repo, &work)?;
    let ask = || {
        let mut ask = tool(&tools, "schemathesis", &[]);
        ask.arg("--config-file").arg(config.join("schemathesis.toml")).arg("run").arg(&document);
        ask.arg("--url").arg(&node.url).arg("--report-har-path").arg(&answers);
        ask.current_dir(&config).env("PYTHONDONTWRITEBYTECODE", "1").env("PYTHONHASHSEED", "0");
        ask.env("HYPOTHESIS_STORAGE_DIRECTORY", work.join("hypothesis"));
        ask
    };
    unless_python_fails(ask)
        .context("the node's log is target/openapi/node.log; docs/openapi.json or the server is wrong")?;
    drop(node);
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

/// A node that runs for this check, until this is dropped.
struct TestNode {
    process: Child,
    url: String,
}

impl TestNode {
    fn start(repo: &Repo, work: &Path) -> anyhow::Result<Self> {
        let data = work.join("data");
        if data.exists() {
            fs::remove_dir_all(&data).with_context(|| format!("remove {}", data.display()))?;
        }
        let log = fs::File::create(work.join("node.log")).context("make target/openapi/node.log")?;
        // The port was free a moment ago. Nothing better is possible, since the program needs its address in advance.
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
        let mut command = Command::new(repo.target().join("debug/kunci"));
        command.args(["server", "--peer", "127.0.0.1:0", "--listen", &address]);
        command.arg("--data").arg(&data).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let process = command.spawn().context("start kunci")?;
        let mut node = Self { process, url: format!("http://{address}") };
        node.wait()?;
        Ok(node)
    }

    fn wait(&mut self) -> anyhow::Result<()> {
        let mut ready = Command::new("curl");
        ready.args(["--silent", "--fail", "--output", "/dev/null", "--retry", "50", "--retry-delay", "1"]);
        ready.args(["--retry-all-errors", "--retry-max-time", "30"]).arg(format!("{}/readyz", self.url));
        if !ready.status().context("start curl")?.success() {
            bail!("the node isn't ready after 30 s: see target/openapi/node.log");
        }
        Ok(())
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        // The node's data isn't needed, so it is killed without a graceful stop.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
