//! Runs the steps of a long check that haven't passed yet, and first of all those that have failed.

use crate::passed::Passed;
use crate::repo::Repo;
use crate::steps::{self, EndedStep, Interrupted};

/// Builds the libraries and their drivers.
pub(crate) const SDK: &str = "cargo xtask sdk python typescript go java";
/// Builds the web site.
pub(crate) const SITE: &str = "cargo xtask site";

/// The steps that leave something in `target`, each with the tasks that use it. A replay must not test what another content left.
const NEEDED_BY: [(&str, &[&str]); 2] =
    [(SDK, &["compatibility", "conformance", "integrations", "long-run", "packages"]), (SITE, &["packages"])];

/// Runs the steps of `ci --full`, with the tests' bounds on latency checked.
pub(crate) fn fixed(repo: &Repo, passed: &Passed, steps: &[&str]) -> anyhow::Result<Vec<EndedStep>> {
    let (failures, content) = (passed.failures()?, passed.content()?);
    let mut steps = steps.to_vec();
    steps.sort_by_key(|step| {
        !(failures.has(&content, step) || failures.unfixed.iter().any(|failed| failed == step))
    });
    run(repo, passed, &steps, |_| false)
}

/// Replays the seeds that haven't passed, and then runs `steps`. Each must have its seed in its command.
pub(crate) fn seeded(repo: &Repo, passed: &Passed, steps: &[String]) -> anyhow::Result<Vec<EndedStep>> {
    let open = passed.failures()?.open_seeds;
    let steps: Vec<_> = open.iter().chain(steps).map(String::as_str).collect();
    run(repo, passed, &steps, |step| steps.contains(&step))
}

fn run(
    repo: &Repo,
    passed: &Passed,
    steps: &[&str],
    has_seed: impl Fn(&str) -> bool,
) -> anyhow::Result<Vec<EndedStep>> {
    let mut all = Vec::new();
    for step in with_needs(steps) {
        if passed.has(step)? {
            println!("==> passed before: {step}");
            continue;
        }
        let (begun, command) = if has_seed(step) {
            (passed.begin_seeded(step)?, step.to_owned())
        } else {
            (passed.begin(step)?, format!("KUNCI_CHECK_LATENCY=1 {step}"))
        };
        let mut ended = steps::run(repo, &command);
        ended.result = match begun.end(ended.result) {
            Err(error) if error.is::<Interrupted>() => return Err(error),
            result => result,
        };
        all.push(ended);
    }
    Ok(all)
}

/// Each step once, after the steps that it needs.
fn with_needs<'step>(steps: &[&'step str]) -> Vec<&'step str> {
    let mut ordered = Vec::new();
    for step in steps {
        let needs = NEEDED_BY.iter().filter(|(_, tasks)| step.split(' ').any(|word| tasks.contains(&word)));
        for next in needs.map(|(needed, _)| *needed).chain([*step]) {
            if !ordered.contains(&next) {
                ordered.push(next);
            }
        }
    }
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::passed::tests::{checkout, commit};

    /// The steps that ran, each with `ok` or `failed`.
    fn verdicts(ran: anyhow::Result<Vec<EndedStep>>) -> Vec<String> {
        let verdict = |step: EndedStep| {
            let (_, name) = step.command.rsplit_once('#').unwrap();
            format!("{name} {}", if step.result.is_ok() { "ok" } else { "failed" })
        };
        ran.unwrap().into_iter().map(verdict).collect()
    }

    /// A step named `once`, which runs `first` at its first run, and passes afterwards.
    fn once(directory: &tempfile::TempDir, first: &str) -> String {
        format!("test -e {0} || {{ touch {0}; {first}; }} #once", directory.path().join(".git/ran").display())
    }

    #[test]
    fn a_failed_step_stays_failed_and_runs_first_for_the_next_content() {
        let ((directory, passed), repo) = (checkout(), Repo::find().unwrap());
        let flaky = once(&directory, "false");
        let run = || verdicts(fixed(&repo, &passed, &["true #a", &flaky, "true #b"]));

        assert_eq!(run(), ["a ok", "once failed", "b ok"]);
        assert_eq!(run(), ["once failed"]);
        commit(&passed, "second");
        assert_eq!(run(), ["once ok", "a ok", "b ok"]);
        assert_eq!(run(), [""; 0]);
        commit(&passed, "first");
        assert_eq!(run(), ["once failed", "a ok", "b ok"]);
    }

    #[test]
    fn a_failed_seed_is_replayed_until_it_passes_for_another_content() {
        let ((directory, passed), repo) = (checkout(), Repo::find().unwrap());
        let run = |step: &str| verdicts(seeded(&repo, &passed, &[step.to_owned()]));

        assert_eq!(run(&once(&directory, "false")), ["once failed"]);
        assert_eq!(run("true #2"), ["once failed", "2 ok"]);
        commit(&passed, "second");
        assert!(passed.require_no_failure().unwrap_err().to_string().ends_with("#once"));
        assert_eq!(run("true #3"), ["once ok", "3 ok"]);
        assert_eq!(run("true #4"), ["4 ok"]);
        passed.require_no_failure().unwrap();
    }

    #[test]
    fn an_interrupted_seed_is_no_failure_and_is_replayed() {
        let ((directory, passed), repo) = (checkout(), Repo::find().unwrap());

        let ran = seeded(&repo, &passed, &[once(&directory, "kill $$"), "false #never".to_owned()]);

        assert!(ran.is_err_and(|error| error.is::<Interrupted>()));
        passed.require_no_failure().unwrap();
        assert_eq!(verdicts(seeded(&repo, &passed, &[])), ["once ok"]);
    }

    #[test]
    fn a_replay_comes_after_the_build_of_the_drivers_that_it_uses() {
        let table = "cargo xtask shipped conformance table";

        assert_eq!(with_needs(&[table, "other", SDK]), [SDK, table, "other"]);
    }
}
