//! Remembers which checks have failed for which content, and which seeds are still to be replayed.

use crate::run;
use anyhow::{Context, bail};
use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

/// The record's name in git's directory, where `cargo clean` doesn't remove it.
const FILE: &str = "kunci-failures.txt";

/// What has happened to a check. The check's name is the command that runs it again.
#[derive(Clone, Copy)]
pub(crate) enum CheckEvent {
    /// It began with a random seed.
    Seeded,
    Failed,
    /// It passed, for a committed content for which it has never failed.
    Passed,
}

/// The record of a clone. Lines are only added to it, each as `EVENT TREE COMMAND`.
#[derive(Default)]
pub(crate) struct Failures {
    /// Every failure, as the id of a git tree and a command.
    failed: Vec<(String, String)>,
    /// The commands that haven't passed since they failed.
    pub(crate) unfixed: Vec<String>,
    /// The commands with a seed that haven't passed since they began: they failed, or were interrupted.
    pub(crate) open_seeds: Vec<String>,
}

impl Failures {
    pub(crate) fn read(checkout: &Path) -> anyhow::Result<Self> {
        let file = file(checkout)?;
        let text = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.with_context(|| format!("read {}", file.display()))?,
        };
        let mut all = Self::default();
        for line in text.lines() {
            match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
                ["seeded", _, command] => add_once(&mut all.open_seeds, command),
                ["failed", tree, command] => {
                    all.failed.push((tree.to_owned(), command.to_owned()));
                    add_once(&mut all.unfixed, command);
                }
                ["passed", _, command] => {
                    all.unfixed.retain(|other| other != command);
                    all.open_seeds.retain(|other| other != command);
                }
                _ => bail!("{} has `{line}`, expected `EVENT TREE COMMAND`: correct it", file.display()),
            }
        }
        Ok(all)
    }

    /// Adds a line to the record.
    pub(crate) fn note(checkout: &Path, event: CheckEvent, tree: &str, command: &str) -> anyhow::Result<()> {
        let word = match event {
            CheckEvent::Seeded => "seeded",
            CheckEvent::Failed => "failed",
            CheckEvent::Passed => "passed",
        };
        let file = file(checkout)?;
        let opened = fs::File::options().create(true).append(true).open(&file);
        opened
            .and_then(|mut opened| opened.write_all(format!("{word} {tree} {command}\n").as_bytes()))
            .with_context(|| format!("write {}", file.display()))
    }

    /// Whether a command has ever failed for this content.
    pub(crate) fn has(&self, tree: &str, command: &str) -> bool {
        self.failed.iter().any(|(at, failed)| at == tree && failed == command)
    }

    /// What keeps a content from being released: its own failures, and the failed seeds of others that haven't passed since.
    pub(crate) fn against(&self, tree: &str) -> Vec<String> {
        let mut commands = Vec::new();
        for (at, command) in &self.failed {
            if at == tree || (self.unfixed.contains(command) && self.open_seeds.contains(command)) {
                add_once(&mut commands, command);
            }
        }
        commands
    }
}

fn add_once(commands: &mut Vec<String>, command: &str) {
    if !commands.iter().any(|other| other == command) {
        commands.push(command.to_owned());
    }
}

fn file(checkout: &Path) -> anyhow::Result<PathBuf> {
    Ok(checkout.join(run::line_in(checkout, &["git", "rev-parse", "--git-common-dir"])?).join(FILE))
}
