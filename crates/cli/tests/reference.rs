//! The manual's lists of the policy's fields, the settings and the commands match the program. `KUNCI_BLESS=1` rewrites the
//! first two.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_harness::Cluster;
use kunci_server::config::Setting;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The line before a page's generated table, which ends at the next empty line.
const MARK: &str = "<!-- Generated: KUNCI_BLESS=1 cargo test -p kunci-cli reference:: -->\n\n";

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

fn check_table(page: &str, rows: &[[String; 3]]) {
    let mut lines = vec!["| name | default | meaning |".to_owned(), "| --- | --- | --- |".to_owned()];
    lines.extend(rows.iter().map(|[name, default, meaning]| format!("| `{name}` | {default} | {meaning} |")));
    let table = lines.join("\n");

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(MARK).unwrap();
    let (found, after) = rest.split_at(rest.find("\n\n").unwrap_or(rest.trim_end().len()));
    if std::env::var_os("KUNCI_BLESS").is_some() {
        std::fs::write(path, [before, MARK, &table, after].concat()).unwrap();
    } else {
        assert!(found == table, "{page} differs from the code: write it with KUNCI_BLESS=1");
    }
}

/// Makes a link of each `docs/NAME.md` in a setting's help.
fn with_links(help: &str) -> String {
    let Some((before, rest)) = help.split_once("docs/") else { return help.to_owned() };
    let (name, after) = rest.split_once(".md").unwrap();
    format!("{before}[{name}]({name}.md){}", with_links(after))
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
fn the_policy_page_has_the_table_of_the_help() {
    check_table("docs/policy.md", &policy_fields());
}

#[test]
fn the_settings_page_has_every_setting() {
    let row = |setting: Setting| {
        let default = setting.default().unwrap_or_default();
        [setting.name().to_owned(), default.to_owned(), with_links(setting.help())]
    };
    check_table("docs/settings.md", &Setting::ALL.map(row));
}

#[test]
fn the_command_line_page_lists_every_command() {
    let help = kunci("--help").unwrap();
    let commands: BTreeSet<_> = kunci_harness::listed_commands(&help).into_iter().collect();

    let page = include_str!("../../../docs/command-line.md");
    let list = page.split("\n\n").find(|paragraph| paragraph.starts_with("- ")).unwrap();
    assert_eq!(commands, list.split('`').skip(1).step_by(2).collect());
}
