//! Generates the command-line reference: one page for each command, from its `--help`.

use crate::run;
use anyhow::ensure;
use std::path::Path;
use std::process::Command;

/// The chapter below which these pages stand.
pub(super) const PAGE: &str = "docs/command-line.md";

/// One command, with the commands below it.
pub(super) struct Page {
    pub(super) title: String,
    pub(super) path: String,
    pub(super) text: String,
}

/// A page for each command of `kunci`, in the order of its help.
pub(super) fn pages(kunci: &Path) -> anyhow::Result<Vec<Page>> {
    let overview = help(kunci, &[])?;
    let names = commands(&overview);
    ensure!(!names.is_empty(), "`kunci --help` lists no command:\n{overview}");
    let page = |name: &str| {
        let path = format!("{}/{name}.md", PAGE.trim_end_matches(".md"));
        Ok(Page { title: format!("kunci {name}"), path, text: sections(kunci, &[name])? })
    };
    names.into_iter().map(page).collect()
}

/// The help of a command under a heading, and then that of each command below it.
fn sections(kunci: &Path, words: &[&str]) -> anyhow::Result<String> {
    let help = help(kunci, words)?;
    let mut text =
        format!("{} kunci {}\n\n````text\n{help}````\n\n", "#".repeat(words.len()), words.join(" "));
    for name in commands(&help) {
        text += &sections(kunci, &[words, &[name]].concat())?;
    }
    Ok(text)
}

fn help(kunci: &Path, words: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(kunci);
    // A help may show the values of variables, and is wrapped by `COLUMNS`.
    command.args(words).arg("--help").env_clear();
    run::captured(command)
}

/// The names below each heading such as `Commands:`. Below `Commands by task:`, a line has a task and several names.
fn commands(help: &str) -> Vec<&str> {
    let (described, by_task) = help.split_once("\nCommands by task:\n").unwrap_or((help, ""));
    let lists = described.split("\n\n").filter(|section| section.starts_with("Commands"));
    let names =
        lists.flat_map(|list| list.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()));
    let of_tasks = by_task.lines().map_while(|line| line.split_once(':'));
    let names = names.chain(of_tasks.flat_map(|(_, names)| names.split(',').map(str::trim)));
    names.filter(|name| !matches!(*name, "" | "help")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_wrapped_line_nor_an_option_nor_help_is_a_command() {
        let help = "Commands:\n  save  Save it\n        to a file\n\nCommands by task:\n  See files:  ls, help\n\nOptions:\n  -h  Help\n";

        assert_eq!(commands(help), ["save", "ls"]);
        assert_eq!(commands("Options:\n  -h  Help\n"), [""; 0]);
    }
}
