//! Lays out `kunci --help`: an example, and the commands in groups, which clap can't do by itself.

use clap::Command;

const EXAMPLE: &str =
    "  kunci server                      start a node, with a dashboard at http://127.0.0.1:7400/
  kunci exec nightly -- ./job.sh    in another terminal: run a job under the lock `nightly`
";

/// The headings with their commands. Tools find the lists by the word `Commands` at the start of a heading.
pub(crate) const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Commands for locks",
        &["exec", "guard", "elect", "acquire", "renew", "release", "transfer", "cancel", "fence"],
    ),
    (
        "Commands for inspection",
        &["status", "ls", "queue", "jobs", "sessions", "history", "watch", "top", "audit"],
    ),
    ("Commands for operators", &["force-release", "close", "open", "closures", "policy", "doctor"]),
    (
        "Commands for nodes and clusters",
        &[
            "server",
            "config",
            "cluster",
            "cells",
            "backup",
            "import",
            "token-floor",
            "repair",
            "ready",
            "live",
        ],
    ),
    ("Commands for security", &["cert", "access", "apply", "export", "login", "logout", "whoami"]),
    ("Commands for development", &["dev-cluster", "test-server", "bench"]),
    ("Commands for help", &["completions", "man", "help"]),
];

/// The description of the command `help`, which clap adds only when it parses.
const HELP_ABOUT: &str = "Print the help of a command";

/// Replaces the help of the root command. Descriptions aren't wrapped, so each must fit its line.
pub(crate) fn with_grouped_help(root: Command) -> Command {
    let (header, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let mut lines = vec![
        "{about}\n".to_owned(),
        format!("{header}Example:{header:#}\n{EXAMPLE}"),
        "{usage-heading} {usage}".to_owned(),
    ];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{header}{heading}:{header:#}"));
        for name in names {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            let about = about.map_or_else(|| HELP_ABOUT.to_owned(), ToString::to_string);
            lines.push(format!("  {literal}{name:13}{literal:#}  {about}"));
        }
    }
    lines.push(format!("\n{header}Options:{header:#}\n{{options}}"));
    root.help_template(lines.join("\n"))
}
