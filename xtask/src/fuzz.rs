//! Builds the fuzz targets in `fuzz/` on the stable compiler, and runs each for a short while.

use crate::repo::Repo;
use crate::{programs, run};
use anyhow::{Context, anyhow, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// What `cargo fuzz` passes to a nightly compiler, less the address sanitizer: nothing here is unsafe.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
                     -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
                     -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares \
                     --cfg fuzzing";

/// Builds the targets, then runs each for `seconds` over its corpus. It goes on after a target has failed.
pub(crate) fn run(repo: &Repo, seconds: u32) -> anyhow::Result<()> {
    programs::provide_all(&["c++"])?;
    let (directory, target) = (repo.root().join("fuzz"), repo.target().join("fuzz"));
    run::shown(building(repo)?)?;
    let programs = target.join(host(repo)?).join("release");
    let fuzz_named = |name: &String| {
        let fuzzed = Target { name: name.clone(), program: programs.join(name) };
        fuzz(&directory, &target, &fuzzed, seconds)
    };
    // A target uses one processor, so running one target for each processor slows none of them.
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let mut failures = Vec::new();
    for names in targets(&directory)?.chunks(processors) {
        std::thread::scope(|scope| {
            let running: Vec<_> = names.iter().map(|name| scope.spawn(|| fuzz_named(name))).collect();
            for one in running {
                let result = one.join().unwrap_or_else(|_| Err(anyhow!("a thread panicked")));
                failures.extend(result.err().map(|error| format!("{error:#}")));
            }
        });
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// The command that builds the targets.
fn building(repo: &Repo) -> anyhow::Result<Command> {
    let mut command = run::cargo_command(repo);
    // With `--target` the coverage flags don't apply to build scripts, which aren't linked with the fuzzer.
    command.args(["build", "--release", "--locked", "--target", &host(repo)?]);
    command.current_dir(repo.root().join("fuzz"));
    command.env("RUSTFLAGS", FLAGS).env("CARGO_TARGET_DIR", repo.target().join("fuzz"));
    Ok(command)
}

/// One program that tries inputs.
struct Target {
    name: String,
    program: PathBuf,
}

fn fuzz(directory: &Path, target: &Path, fuzzed: &Target, seconds: u32) -> anyhow::Result<()> {
    let [found, faults] = ["found", "faults"].map(|kind| target.join(kind).join(&fuzzed.name));
    for directory in [&found, &faults] {
        std::fs::create_dir_all(directory)
            .with_context(|| format!("make directory {}", directory.display()))?;
    }
    let mut command = Command::new(&fuzzed.program);
    command.arg(format!("-max_total_time={seconds}"));
    // An input that takes seconds or too much memory counts as a failure too.
    command.args(["-max_len=5000", "-timeout=5", "-rss_limit_mb=1024", "-print_final_stats=1"]);
    command.arg(format!("-artifact_prefix={}/", faults.display()));
    // What is new goes into the first directory; the committed corpus is only read.
    command.arg(&found).arg(directory.join("corpus").join(&fuzzed.name));
    let words = run::words(&command);
    let output = command.output().with_context(|| format!("start {words}"))?;
    let printed = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        let figures: Vec<_> = printed.lines().filter(|line| line.starts_with("stat::")).collect();
        println!("--> {}\n{}", fuzzed.name, figures.join("\n"));
        return Ok(());
    }
    println!("{printed}");
    bail!(
        "{words} ended with {}; the input is in {}; to replay it: {} FILE",
        output.status,
        faults.display(),
        fuzzed.program.display()
    )
}

/// The targets by name, sorted.
fn targets(directory: &Path) -> anyhow::Result<Vec<String>> {
    let directory = directory.join("fuzz_targets");
    let files =
        std::fs::read_dir(&directory).with_context(|| format!("read directory {}", directory.display()))?;
    let mut names = Vec::new();
    for file in files {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "rs") {
            names.extend(path.file_stem().map(|stem| stem.to_string_lossy().into_owned()));
        }
    }
    if names.is_empty() {
        bail!("no target in {}: expected at least one", directory.display());
    }
    names.sort();
    Ok(names)
}

/// The system that this compiler builds for, as its target triple.
fn host(repo: &Repo) -> anyhow::Result<String> {
    let mut command = Command::new("rustc");
    command.args(["--print", "host-tuple"]).current_dir(repo.root());
    Ok(run::captured(command)?.trim().to_owned())
}
