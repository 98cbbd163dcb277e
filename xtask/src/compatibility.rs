//! Checks that every name which a release has offered is still there, by the lists in tests/programs/compatibility, and starts
//! the tests of earlier releases.

mod command_line;
mod http;
mod lists;
mod running;
pub(crate) mod semver;
mod settings;

use crate::repo::Repo;
use crate::run;
use crate::sdk::LANGUAGES;
use anyhow::{Context, ensure};
use lists::{DIRECTORY, NameList};
use running::RunningServers;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Public names, each as the line that it has in its list.
type Names = BTreeSet<String>;

/// Compares the lists with the program `kunci` and the built libraries. With `write`, new names are added first.
pub(crate) fn run(repo: &Repo, kunci: &Path, write: bool) -> anyhow::Result<()> {
    let mut offered = offered(repo, kunci)?;
    let mut committed = lists::ever_committed(repo.root())?;
    let files: Names = offered.keys().chain(committed.keys()).cloned().collect();
    let (mut faults, mut count) = (Vec::new(), 0);
    for file in files {
        let offered = offered.remove(&file).unwrap_or_default();
        let committed = committed.remove(&file).unwrap_or_default();
        let path = repo.root().join(DIRECTORY).join(&file);
        let mut list = NameList::read(&path)?;
        if write {
            list.add(&offered);
            list.write(&path)?;
        }
        let found = list.faults(&offered, &committed);
        faults.extend(found.iter().map(|fault| format!("{DIRECTORY}/{file}: {fault}")));
        count += offered.len();
    }
    faults.iter().for_each(|fault| println!("{fault}"));
    ensure!(faults.is_empty(), "faults in the public names: {}; see {DIRECTORY}/README.md", faults.len());
    println!("compatibility: all {count} public names are listed, and none is gone");
    Ok(())
}

/// Runs the tests of an earlier release with today's libraries and the program `kunci`.
pub(crate) fn run_released_tests(repo: &Repo, kunci: &Path, arguments: &[String]) -> anyhow::Result<()> {
    let mut command = run::python_command(repo, &format!("{DIRECTORY}/released_tests"));
    command.args(arguments).env("KUNCI_BIN", kunci);
    run::shown(command)
}

/// The names that the product has now, by the file that lists them.
fn offered(repo: &Repo, kunci: &Path) -> anyhow::Result<BTreeMap<String, Names>> {
    let kunci = &std::path::absolute(kunci).with_context(|| format!("find {}", kunci.display()))?;
    let work = repo.target().join("compatibility");
    drop(fs::remove_dir_all(&work));
    fs::create_dir_all(&work).with_context(|| format!("make {}", work.display()))?;

    let command_line = command_line::read(kunci, &work)?;
    let servers = RunningServers::start(kunci, &work)?;
    let openapi = http::openapi(&servers)?;
    let mut settings = settings::names(kunci, &work, &openapi)?;
    settings.extend(command_line.variables.iter().map(|name| format!("environment {name}")));
    let mut all = vec![
        ("commands", command_line.commands),
        ("flags", command_line.flags),
        ("settings", settings),
        ("routes", http::routes(&servers, &openapi)?),
        ("metrics", http::metrics(repo, &servers)?),
    ];
    for language in LANGUAGES {
        let file = repo.root().join(format!("target/sdk/{language}/names.txt"));
        let text = fs::read_to_string(&file)
            .with_context(|| format!("read {}, which `cargo xtask sdk {language}` writes", file.display()))?;
        all.push((language, text.lines().map(str::to_owned).collect()));
    }
    Ok(all.into_iter().map(|(list, names)| (format!("{list}.txt"), names)).collect())
}
