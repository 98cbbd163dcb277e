//! Draws the diagrams of the documentation with dpic, which measures no fonts, and so gives the same bytes on every machine.

use crate::repo::Repo;
use crate::tidy::layers;
use crate::{programs, run};
use anyhow::{Context, ensure};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The definitions that all diagrams share.
const STYLE: &str = "style.pic";

/// Compares each SVG file in `docs/diagrams` with what its source gives, or writes the file.
pub(crate) fn run(repo: &Repo, write: bool) -> anyhow::Result<()> {
    programs::provide_all(&["dpic"])?;
    for entry in fs::read_dir(repo.root().join("docs/diagrams")).context("read docs/diagrams")? {
        let source = entry?.path();
        if source.extension().is_none_or(|ending| ending != "pic") || source.ends_with(STYLE) {
            continue;
        }
        let drawn = draw(repo, &source).with_context(|| format!("draw {}", source.display()))?;
        let picture = source.with_extension("svg");
        if write {
            fs::write(&picture, &drawn).with_context(|| format!("write {}", picture.display()))?;
        }
        ensure!(
            fs::read_to_string(&picture).is_ok_and(|kept| kept == drawn),
            "{} is outdated: run `cargo xtask docs diagrams --write`, look at the picture, and commit it",
            picture.display()
        );
    }
    println!("diagrams: the pictures in docs/diagrams match their sources");
    Ok(())
}

fn draw(repo: &Repo, source: &Path) -> anyhow::Result<String> {
    let mut text = fs::read_to_string(source.with_file_name(STYLE))? + &fs::read_to_string(source)?;
    if source.ends_with("crates.pic") {
        let label = |name: &str| name.trim_start_matches("kunci-").replace('-', "").to_uppercase();
        for (dependent, dependency) in layers::essential_edges("kunci-cli") {
            writeln!(text, "uses({}, {})", label(dependent), label(dependency))?;
        }
    }
    // The line numbers in dpic's errors are those of this file.
    let whole = repo.target().join("diagram.pic");
    fs::write(&whole, format!(".PS\n{text}.PE\n"))?;
    let mut command = Command::new("dpic");
    // SVG output, and no shell commands.
    command.args(["-v", "-z"]).arg(whole);
    run::captured(command)
}
