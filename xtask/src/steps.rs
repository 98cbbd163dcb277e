//! Runs shell commands as the steps of a long check, and reports the time of each.

use crate::repo::Repo;
use anyhow::{Context, bail, ensure};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs};

/// Runs `$1` with the niceness `$2`, and writes its processor time into the file `$3`.
const SCRIPT: &str = r#"nice -n "$2" sh -c "$1"; code=$?; times >"$3"; exit $code"#;

/// The numbers of HUP, INT and TERM. KILL isn't among them, since the kernel sends it to a test that uses up the memory.
const INTERRUPTIONS: [i32; 3] = [1, 2, 15];

/// The error of a step that somebody stopped. It has neither passed nor failed.
#[derive(Debug)]
pub(crate) struct Interrupted;

impl fmt::Display for Interrupted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a signal interrupted the step: run the command again to go on")
    }
}

impl std::error::Error for Interrupted {}

/// A step that has ended.
pub(crate) struct EndedStep {
    pub(crate) command: String,
    pub(crate) result: anyhow::Result<()>,
    took: Duration,
    processor_time: Duration,
    /// What it wrote, if it ran in the background.
    output: Option<String>,
}

impl EndedStep {
    fn print_verdict(&self) {
        let verdict = if self.result.is_ok() { "ok" } else { "FAILED" };
        let (took, used) = (self.took.as_secs(), self.processor_time.as_secs());
        println!("==> {verdict} after {took} s, with {used} s of a processor");
    }
}

/// Runs one step, with its output shown.
pub(crate) fn run(repo: &Repo, command: &str) -> EndedStep {
    println!("==> {command}");
    let ended = measure(repo, command, None);
    ended.print_verdict();
    ended
}

/// Gets a step's command, and a function that runs it. So each step is recorded as it ends, whatever becomes of the others.
pub(crate) type StepRecorder<'a> = &'a (dyn Fn(&str, &dyn Fn() -> EndedStep) -> EndedStep + Sync);

/// Runs `steps`, and meanwhile each list of `background` at the lowest priority. The output of those comes last. Each list
/// goes on after a failure.
pub(crate) fn run_beside(
    repo: &Repo,
    steps: &[&str],
    background: &[&[&str]],
    record: StepRecorder<'_>,
) -> Vec<EndedStep> {
    let quietly = |step: &&str| record(step, &|| measure(repo, step, Some(&scratch_file(repo))));
    std::thread::scope(|scope| {
        let start = |list| scope.spawn(move || <[&str]>::iter(list).map(quietly).collect::<Vec<_>>());
        let threads: Vec<_> = background.iter().copied().map(start).collect();
        let mut all: Vec<_> = steps.iter().map(|step| record(step, &|| run(repo, step))).collect();
        for (list, thread) in background.iter().zip(threads) {
            println!("==> waiting for the background: {}", list.join("; "));
            for ended in thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                print!("==> {}\n{}", ended.command, ended.output.as_deref().unwrap_or_default());
                ended.print_verdict();
                all.push(ended);
            }
        }
        all
    })
}

/// Prints the time of each step, and fails if a step did.
pub(crate) fn close(steps: &[EndedStep]) -> anyhow::Result<()> {
    println!("==> {:>6} {:>10}", "took", "processor");
    for EndedStep { command, result, took, processor_time, output } in steps {
        let place = if output.is_some() { "  (in the background)" } else { "" };
        let mark = result.as_ref().err().map(|error| format!("  FAILED: {error:#}")).unwrap_or_default();
        println!("{:>8} s {:>8} s  {command}{place}{mark}", took.as_secs(), processor_time.as_secs());
    }
    let failed = steps.iter().filter(|step| step.result.is_err());
    let failed: Vec<_> = failed.map(|step| step.command.as_str()).collect();
    ensure!(failed.is_empty(), "these steps failed; each line runs one again:\n{}", failed.join("\n"));
    println!("==> all steps passed");
    Ok(())
}

/// With a `log`, the step runs at the lowest priority, and its output waits there.
#[expect(clippy::disallowed_methods, reason = "CI's own time; no product code runs here")]
fn measure(repo: &Repo, command: &str, log: Option<&Path>) -> EndedStep {
    let (started, times) = (Instant::now(), scratch_file(repo));
    let result = execute(repo, command, log, &times).and_then(verdict);
    // The time is only informative, so one that can't be read shows as zero.
    let processor_time = time_of_children(&take(&times)).unwrap_or_default();
    let (took, output) = (started.elapsed(), log.map(take));
    EndedStep { command: command.to_owned(), result, took, processor_time, output }
}

fn execute(repo: &Repo, command: &str, log: Option<&Path>, times: &Path) -> anyhow::Result<ExitStatus> {
    // Cargo would wait for the lock of another step's build before it starts this program.
    let direct = command.replace("cargo xtask", r#""$XTASK""#);
    let mut shell = Command::new("sh");
    shell.args(["-c", SCRIPT, "sh", &direct, if log.is_some() { "19" } else { "0" }]).arg(times);
    shell.env("XTASK", repo.xtask()).current_dir(repo.root()).stdin(Stdio::null());
    if let Some(log) = log {
        let file = fs::File::create(log).with_context(|| format!("write {}", log.display()))?;
        shell.stdout(file.try_clone()?).stderr(file);
    }
    shell.status().context("start sh")
}

fn verdict(status: ExitStatus) -> anyhow::Result<()> {
    // A shell ends with 128 more than the signal that ended its command.
    let signal = status.signal().or_else(|| Some(status.code()? - 128));
    if signal.is_some_and(|signal| INTERRUPTIONS.contains(&signal)) {
        bail!(Interrupted);
    }
    ensure!(status.success(), "it ended with {status}");
    Ok(())
}

/// A path that no other step uses. One of the steps runs the tests of this file, so the process id is part of it.
fn scratch_file(repo: &Repo) -> PathBuf {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    repo.target().join(format!("step-{}-{}.log", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed)))
}

/// Reads a file and removes it.
fn take(file: &Path) -> String {
    let bytes = fs::read(file).unwrap_or_default();
    drop(fs::remove_file(file));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Adds up the second line of the shell's `times`, such as `1m2.50s 0m0.25s`.
fn time_of_children(times: &str) -> Option<Duration> {
    let read = |time: &str| {
        let (minutes, seconds) = time.strip_suffix('s')?.split_once('m')?;
        Duration::try_from_secs_f64(60.0 * minutes.parse::<f64>().ok()? + seconds.parse::<f64>().ok()?).ok()
    };
    times.lines().nth(1)?.split(' ').map(read).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_goes_on_after_a_failure_and_names_each_step_that_failed() {
        let repo = Repo::find().unwrap();

        let ended =
            run_beside(&repo, &["exit 3", "true"], &[&["false", "true"], &["true", "exit 4"]], &|_, step| {
                step()
            });

        let error = close(&ended).unwrap_err().to_string();
        assert!(error.ends_with(":\nexit 3\nfalse\nexit 4"), "{error}");
        assert!(close(&[run(&repo, "true")]).is_ok());
    }

    #[test]
    fn each_step_in_the_background_has_a_low_priority_and_its_own_output() {
        let steps = ["test $(nice) -gt 0 && echo low", "echo second >&2"];

        let ended = run_beside(&Repo::find().unwrap(), &[], &[&steps], &|_, step| step());

        let outputs: Vec<_> = ended.into_iter().filter_map(|step| step.output).collect();
        assert_eq!(outputs, ["low\n", "second\n"]);
    }

    #[test]
    fn the_processor_time_is_that_of_the_children_in_both_modes() {
        let times = "0m0.010000s 0m0.000000s\n1m2.500000s 0m0.250000s\n";

        assert_eq!(time_of_children(times), Some(Duration::from_millis(62_750)));
    }
}
