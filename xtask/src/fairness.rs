//! Runs the table of calls in `tests/programs/fairness` against the builds that users get.

use crate::repo::Repo;
use crate::{foreign, programs, run, shipped, sim};

/// With any of these arguments the script starts no `kunci`.
const WITHOUT_KUNCI: [&str; 2] = ["--help", "-h"];

pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&["/usr/lib/*/ensurepip", "setpriv"])?;
    let script = || {
        let mut command = foreign::python(repo, "tests/programs/fairness/run.py");
        command.args(arguments);
        command
    };
    if std::env::var_os("KUNCI_BIN").is_some()
        || arguments.iter().any(|one| WITHOUT_KUNCI.contains(&one.as_str()))
    {
        return run::shown(script());
    }
    if arguments.iter().any(|one| one == "--check") {
        // It judges no latency, so the build that CI already has will do.
        let mut command = script();
        command.env("KUNCI_BIN", sim::kunci(repo)?);
        return run::shown(command);
    }
    run::cargo(repo, &["build", "--release", "--locked", "--package", "kunci-cli"])?;
    for kunci in [repo.target().join("release/kunci"), shipped::build(repo)?] {
        let mut command = script();
        command.env("KUNCI_BIN", kunci);
        run::shown(command)?;
    }
    Ok(())
}
