//! Lays out `kunci --help` on one screen: an example, the commands of daily use, and the names of the others by task.

use clap::Command;

const EXAMPLE: &str =
    "  kunci server                      start a node, with a dashboard at http://127.0.0.1:7400/
  kunci exec nightly -- ./job.sh    in another terminal: run a job under the lock `nightly`
";

pub(crate) const DAILY: [&str; 5] = ["exec", "status", "ls", "jobs", "force-release"];

pub(crate) const BY_TASK: [(&str, &[&str]); 6] = [
    ("Hold locks", &["acquire", "renew", "release", "transfer", "cancel", "elect", "guard", "fence"]),
    ("Inspect", &["queue", "sessions", "history", "watch", "top", "audit", "doctor"]),
    ("Maintain", &["close", "open", "closures", "policy", "backup", "import", "token-floor", "repair"]),
    ("Run nodes", &["server", "config", "cluster", "cells", "ready", "live"]),
    ("Secure", &["cert", "access", "apply", "export", "login", "logout", "whoami"]),
    ("Develop", &["dev-cluster", "test-server", "bench", "completions", "man", "help"]),
];

/// Replaces the help of the root command. Tools find the lists by the word `Commands` at the start of a heading.
pub(crate) fn with_grouped_help(root: Command) -> Command {
    let (header, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let mut lines = vec![
        "{about}\n".to_owned(),
        format!("{header}Example:{header:#}\n{EXAMPLE}"),
        "{usage-heading} {usage}\n".to_owned(),
        format!("{header}Commands of daily use:{header:#}"),
    ];
    for name in DAILY {
        let about = root.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
        lines.push(format!("  {literal}{name:13}{literal:#}  {about}"));
    }
    lines.push(format!("\n{header}Commands by task:{header:#}"));
    for (task, names) in BY_TASK {
        lines.push(format!("  {:13}  {literal}{}{literal:#}", format!("{task}:"), names.join(", ")));
    }
    lines.push(
        "\n`kunci COMMAND --help` explains a command, and `kunci --version` names the release.".to_owned(),
    );
    root.help_template(lines.join("\n"))
}
