//! Runs shell commands as the steps of a long check, several at the same time, and reports the time of each.

use crate::repo::Repo;
use anyhow::{Context, ensure};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Runs `$1` with the niceness `$2`, and writes its processor time into the file `$3`.
const SCRIPT: &str = r#"nice -n "$2" sh -c "$1"; code=$?; times >"$3"; exit $code"#;

/// Lists of steps that run at the same time. The steps of one list run in order, and a list goes on after a failure.
pub(crate) struct Stage {
    /// The output of the first list is shown at once, and that of the others when the stage ends.
    pub(crate) lists: &'static [&'static [&'static str]],
    /// These have no timeouts. They run at the lowest priority, and so use the processor time that the others leave.
    pub(crate) background: &'static [&'static [&'static str]],
}

impl Stage {
    pub(crate) fn steps(&self) -> impl Iterator<Item = &'static str> {
        self.lists.iter().chain(self.background).flat_map(|list| list.iter().copied())
    }
}

/// A step that has ended.
struct EndedStep {
    command: String,
    result: anyhow::Result<()>,
    began_after: Duration,
    took: Duration,
    processor_time: Duration,
    /// What it wrote, unless that was shown at once.
    output: Option<String>,
}

impl EndedStep {
    fn print_verdict(&self) {
        let verdict = if self.result.is_ok() { "ok" } else { "FAILED" };
        println!("==> {verdict} after {} s: {}", self.took.as_secs(), self.command);
    }
}

/// One run of a check.
struct Check<'a> {
    repo: &'a Repo,
    /// Each placeholder in the steps, with its value.
    values: &'a [(&'a str, String)],
    logs: &'a Path,
    began_at: Instant,
}

/// Runs the stages in order, prints the times, and fails if a step did. So one run shows all that is wrong.
pub(crate) fn run(repo: &Repo, stages: &[Stage], values: &[(&str, String)]) -> anyhow::Result<()> {
    // One of the steps runs the tests of this file, so each process has its own directory.
    let logs = repo.target().join(format!("steps/{}", std::process::id()));
    let ended = run_stages(&Check { repo, values, logs: &logs, began_at: now() }, stages)?;
    drop(fs::remove_dir_all(&logs));
    close(&ended)
}

fn run_stages(check: &Check<'_>, stages: &[Stage]) -> anyhow::Result<Vec<EndedStep>> {
    fs::create_dir_all(check.logs).with_context(|| format!("make {}", check.logs.display()))?;
    let mut all = Vec::new();
    for stage in stages {
        std::thread::scope(|scope| {
            let lists = stage.lists.iter().map(|list| (list, "0"));
            let lists = lists.chain(stage.background.iter().map(|list| (list, "19"))).enumerate();
            let start = |(number, (list, niceness)): (usize, (&'static &[&str], _))| {
                scope.spawn(move || list.iter().map(|step| check.run(step, number, niceness)).collect())
            };
            for thread in lists.map(start).collect::<Vec<_>>() {
                let ended: Vec<_> = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                for step in &ended {
                    let Some(output) = &step.output else { continue };
                    print!("==> the output of {}\n{output}", step.command);
                    step.print_verdict();
                }
                all.extend(ended);
            }
        });
    }
    Ok(all)
}

impl Check<'_> {
    /// Runs a step of the list with this number. Except in the first list, its output goes into a file.
    fn run(&self, step: &str, list: usize, niceness: &str) -> EndedStep {
        let command =
            self.values.iter().fold(step.to_owned(), |step, (name, value)| step.replace(name, value));
        let (times, log) = (self.logs.join(format!("{list}.times")), self.logs.join(format!("{list}.log")));
        let log = (list > 0).then_some(log.as_path());
        println!(
            "==> {command}{}",
            log.map(|log| format!(" (writes to {})", log.display())).unwrap_or_default()
        );

        let began_at = now();
        let result = self.execute(&command, niceness, log, &times);
        let read = |file: &Path| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
        let ended = EndedStep {
            command,
            result,
            began_after: began_at - self.began_at,
            took: now() - began_at,
            // The time is only informative, so one that can't be read shows as zero.
            processor_time: time_of_children(&read(&times)).unwrap_or_default(),
            output: log.map(read),
        };
        ended.print_verdict();
        ended
    }

    fn execute(&self, command: &str, niceness: &str, log: Option<&Path>, times: &Path) -> anyhow::Result<()> {
        // Cargo would wait for the lock of another step's build before it starts this program.
        let direct = command.replace("cargo xtask", r#""$XTASK""#);
        let mut shell = Command::new("sh");
        shell.args(["-c", SCRIPT, "sh", &direct, niceness]).arg(times);
        shell.env("XTASK", self.repo.xtask()).current_dir(self.repo.root()).stdin(Stdio::null());
        if let Some(log) = log {
            let file = fs::File::create(log).with_context(|| format!("write {}", log.display()))?;
            shell.stdout(file.try_clone()?).stderr(file);
        }
        let status = shell.status().context("start sh")?;
        ensure!(status.success(), "it ended with {status}");
        Ok(())
    }
}

/// Prints the time of each step, and fails if a step did.
fn close(steps: &[EndedStep]) -> anyhow::Result<()> {
    println!("==> {:>6} {:>10} {:>10}", "began", "took", "processor");
    for EndedStep { command, result, began_after, took, processor_time, .. } in steps {
        let [began, took, used] = [began_after, took, processor_time].map(Duration::as_secs);
        let mark = result.as_ref().err().map(|error| format!("  FAILED: {error:#}")).unwrap_or_default();
        println!("{began:>8} s {took:>8} s {used:>8} s  {command}{mark}");
    }
    let failed = steps.iter().filter(|step| step.result.is_err());
    let failed: Vec<_> = failed.map(|step| step.command.as_str()).collect();
    ensure!(failed.is_empty(), "these steps failed; each line runs one again:\n{}", failed.join("\n"));
    println!("==> all steps passed");
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "the time of a check; no product code runs here")]
fn now() -> Instant {
    Instant::now()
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

    fn ended(stages: &[Stage]) -> Vec<EndedStep> {
        let (repo, logs) = (Repo::find().unwrap(), tempfile::tempdir().unwrap());
        let values = [("{seed}", "7".to_owned()), ("{logs}", logs.path().display().to_string())];
        run_stages(&Check { repo: &repo, values: &values, logs: logs.path(), began_at: now() }, stages)
            .unwrap()
    }

    #[test]
    fn a_run_goes_on_after_a_failure_and_names_each_step_that_failed() {
        let first =
            Stage { lists: &[&["exit 3", "true"], &["false", "true"]], background: &[&["exit {seed}"]] };

        let error = close(&ended(&[first, Stage { lists: &[&["exit 4"]], background: &[] }])).unwrap_err();

        assert!(error.to_string().ends_with(":\nexit 3\nfalse\nexit 7\nexit 4"), "{error}");
        close(&ended(&[Stage { lists: &[&["true"]], background: &[] }])).unwrap();
    }

    #[test]
    fn the_lists_of_a_stage_run_at_the_same_time() {
        let lists: &[&[&str]] = &[
            &["touch {logs}/a; timeout 120 sh -c 'until test -e {logs}/b; do sleep 0.01; done'"],
            &["touch {logs}/b; timeout 120 sh -c 'until test -e {logs}/a; do sleep 0.01; done'"],
        ];

        close(&ended(&[Stage { lists, background: &[] }])).unwrap();
    }

    #[test]
    fn each_step_in_the_background_has_the_lowest_priority_and_its_own_output() {
        let stage = Stage { lists: &[&["true"]], background: &[&["nice", "echo second >&2"]] };

        let outputs: Vec<_> = ended(&[stage]).into_iter().filter_map(|step| step.output).collect();

        assert_eq!(outputs, ["19\n", "second\n"]);
    }

    #[test]
    fn the_processor_time_is_that_of_the_children_in_both_modes() {
        let times = "0m0.010000s 0m0.000000s\n1m2.500000s 0m0.250000s\n";

        assert_eq!(time_of_children(times), Some(Duration::from_millis(62_750)));
    }
}
