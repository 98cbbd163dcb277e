//! Runs the table of calls in `tests/programs/fairness`.

use crate::repo::Repo;
use crate::{dist, foreign, optimised, programs, run};

/// With any of these arguments the script starts no `kunci`.
const WITHOUT_KUNCI: [&str; 3] = ["--help", "-h", "--write-calls"];

pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&["/usr/lib/*/ensurepip", "setpriv"])?;
    let mut command = foreign::python(repo, "tests/programs/fairness/run.py");
    if arguments.iter().any(|one| one == "--benchmark") {
        command.env("KUNCI_BIN", dist::kunci(repo)?);
    } else if !arguments.iter().any(|one| WITHOUT_KUNCI.contains(&one.as_str())) {
        command.env("KUNCI_BIN", optimised::kunci(repo)?);
    }
    command.args(arguments);
    run::shown(command)
}
