//! Reads the commands, flags and environment variables of `kunci` from its help and its completion for bash.

use super::Names;
use crate::run;
use anyhow::Context;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Prints what bash offers after the command in its arguments, and after each of that command's flags.
///
/// Unlike the help, completion has the values of every flag. In an empty directory it offers no files.
const COMPLETE: &str = r#"
source ../completion.bash
offer() {
    COMP_WORDS=("$@" "") COMP_CWORD=$# COMPREPLY=()
    _kunci kunci "" "${!#}" 2>/dev/null
}
offer "$@"
words=("${COMPREPLY[@]}")
for word in "${words[@]}"; do
    echo "$word"
    [[ $word == --* ]] || continue
    offer "$@" "$word"
    # After a flag that takes no value, bash offers the same as before it.
    [[ ${COMPREPLY[*]} == "${words[*]}" ]] && continue
    for value in "${COMPREPLY[@]}"; do
        [[ -z $value ]] || echo "$word=$value"
    done
done
"#;

/// The names on the command line.
#[derive(Default)]
pub(super) struct CommandLineNames {
    pub(super) commands: Names,
    /// Flags with their values, and the words that a command takes as arguments.
    pub(super) flags: Names,
    pub(super) variables: Names,
}

/// Asks `kunci` about each of its commands.
pub(super) fn read(kunci: &Path, work: &Path) -> anyhow::Result<CommandLineNames> {
    let empty = work.join("empty");
    fs::create_dir(&empty).with_context(|| format!("make {}", empty.display()))?;
    fs::write(work.join("completion.bash"), output(kunci, &["completions", "bash"])?)
        .with_context(|| format!("write into {}", work.display()))?;
    let mut names = CommandLineNames::default();
    let mut commands = vec!["kunci".to_owned()];
    while let Some(command) = commands.pop() {
        let words: Vec<&str> = command.split(' ').collect();
        let help = output(kunci, &[&words[1..], &["--help"]].concat())?;
        names.variables.extend(variables(&help).map(str::to_owned));
        let below = subcommands(&help);
        let offers = run::line_in(&empty, &[&["bash", "-c", COMPLETE, "bash"], &words[..]].concat())?;
        // A placeholder such as <RESOURCE> is no name that a caller writes.
        let flags = offers.lines().filter(|word| !word.starts_with(['<', '[']) && !below.contains(word));
        names.flags.extend(flags.map(|flag| format!("{command} {flag}")));
        commands.extend(below.iter().filter(|name| **name != "help").map(|name| format!("{command} {name}")));
        names.commands.insert(command);
    }
    Ok(names)
}

fn output(kunci: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(kunci);
    // So wide that no line of the help is wrapped.
    command.args(arguments).env_clear().env("COLUMNS", "10000");
    run::captured(command)
}

/// The lines below each heading such as `Commands:` or `Commands for locks:`, without their indent.
fn command_lines(help: &str) -> impl Iterator<Item = &str> {
    let lists = help.split("\n\n").filter(|section| section.starts_with("Commands"));
    lists.flat_map(|list| list.lines().skip(1).map_while(|line| line.strip_prefix("  ")))
}

/// The commands that a help lists, and their aliases.
fn subcommands(help: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for line in command_lines(help) {
        names.extend(line.split(' ').next().filter(|name| !name.is_empty()));
        let aliases = line.split_once("[alias").and_then(|(_, rest)| rest.split_once(": "));
        names.extend(aliases.into_iter().flat_map(|(_, list)| list.trim_end_matches(']').split(", ")));
    }
    names
}

/// The variables that a help names: those that the command reads, and those that it sets for a child.
fn variables(help: &str) -> impl Iterator<Item = &str> {
    let words = help.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with("KUNCI_") && !word.ends_with('_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_is_a_command_and_a_wrapped_line_is_none() {
        let help = "Commands:\n  list  List\n        them [aliases: ls, dir]\n\nCommands for files:\n  rm    Remove\n\nOptions:\n  -h\n";

        assert_eq!(subcommands(help), ["list", "ls", "dir", "rm"]);
    }

    #[test]
    fn a_variable_is_found_in_a_sentence_and_a_prefix_is_none() {
        let found = variables("[env: KUNCI_DATA=] sets KUNCI_HELD, and reads KUNCI_*");

        assert_eq!(Vec::from_iter(found), ["KUNCI_DATA", "KUNCI_HELD"]);
    }
}
