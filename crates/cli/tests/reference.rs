//! The lists of the policy's fields in the help, and of the settings and the commands in the manual, match the program.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_harness::Cluster;
use kunci_server::config::Setting;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// The standard output of a command that succeeds, or else its standard error.
fn kunci(arguments: &str) -> Result<String, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kunci"));
    let output = command.args(arguments.split_whitespace()).env_clear().output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// The name, default and meaning of each field in `kunci policy --help`.
fn policy_fields() -> Vec<[String; 3]> {
    let help = kunci("policy --help").unwrap();
    let table = help.split("\n\n").find(|section| section.starts_with("LIMIT ")).unwrap();
    let rows = table.lines().skip(1);
    rows.map(|row| {
        let cells = row.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        cells.map(str::to_owned).collect::<Vec<_>>().try_into().unwrap()
    })
    .collect()
}

/// The code spans in the first list of a page.
fn listed(page: &str) -> BTreeSet<&str> {
    let list = page.split("\n\n").find(|paragraph| paragraph.starts_with("- ")).unwrap();
    list.split('`').skip(1).step_by(2).collect()
}

#[test]
fn the_policy_help_has_the_fields_and_defaults_of_a_new_cluster() {
    let cluster = Cluster::of(1).start();
    let policy = |changes: &str| {
        let answer = kunci(&format!("policy --json --endpoints {} {changes}", cluster.endpoints()));
        answer.map(|json| serde_json::from_str::<Value>(&json).unwrap()["policy"].take())
    };
    let defaults = policy("").unwrap();
    let fields = policy_fields();

    let names: BTreeSet<_> = fields.iter().map(|[name, ..]| name).collect();
    assert_eq!(names, defaults.as_object().unwrap().keys().collect());
    let changes: Vec<_> = fields.iter().map(|[name, default, _]| format!("{name}={default}")).collect();
    assert_eq!(policy(&changes.join(" ")), Ok(defaults));
}

#[test]
fn the_settings_page_lists_every_setting() {
    let settings = BTreeSet::from(Setting::ALL.map(Setting::name));

    assert_eq!(settings, listed(include_str!("../../../docs/settings.md")));
}

#[test]
fn the_command_line_page_lists_every_command() {
    let help = kunci("--help").unwrap();
    let commands: BTreeSet<_> = kunci_harness::listed_commands(&help).into_iter().collect();

    assert_eq!(commands, listed(include_str!("../../../docs/command-line.md")));
}
