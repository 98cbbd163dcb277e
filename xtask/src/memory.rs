//! Runs the loads in `tests/programs/memory`.

use crate::repo::Repo;
use crate::{foreign, optimised, programs, run};

pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&["setpriv"])?;
    let mut command = foreign::python(repo, "tests/programs/memory/run.py");
    if !arguments.iter().any(|one| one == "--help" || one == "-h") {
        command.env("KUNCI_BIN", optimised::kunci(repo)?);
    }
    command.args(arguments);
    run::shown(command)
}
