//! Runs the table of calls in `tests/fairness` against the builds that users get.

use crate::repo::Repo;
use crate::{foreign, programs, run};

/// With any of these arguments the script starts no `kunci`.
const WITHOUT_KUNCI: [&str; 3] = ["--check", "--help", "-h"];

pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&["/usr/lib/*/ensurepip", "setpriv"])?;
    let script = || {
        let mut command = foreign::python(repo, "tests/fairness/run.py");
        command.args(arguments);
        command
    };
    if std::env::var_os("KUNCI_BIN").is_some()
        || arguments.iter().any(|one| WITHOUT_KUNCI.contains(&one.as_str()))
    {
        return run::shown(script());
    }
    for profile in ["release", "dist"] {
        run::cargo(repo, &["build", "--profile", profile, "--locked", "--package", "kunci-cli"])?;
        let mut command = script();
        command.env("KUNCI_BIN", repo.target().join(profile).join("kunci"));
        run::shown(command)?;
    }
    Ok(())
}
