//! Renamed flags, settings and commands work under both names.

use kunci_harness::processes::{Ran, kunci, run};
use serde_json::Value;

/// The documented key, its alias, and two valid values.
const SETTINGS: [[&str; 4]; 3] = [
    ["protocols", "doors", "http,redis", "http"],
    ["replication", "agreement", "quorum", "priority"],
    ["audit_dir", "audit_folder", "one", "other"],
];

fn variable(key: &str) -> String {
    format!("KUNCI_{}", key.to_uppercase())
}

/// Runs `kunci config show --json` three times: with these values as flags, as variables, and in a file.
fn show_each_layer(values: &[(&str, &str)]) -> [Ran; 3] {
    let directory = kunci_harness::tempdir();
    let lines: Vec<_> = values.iter().map(|(key, value)| format!("{key} = '{value}'")).collect();
    std::fs::write(directory.path().join("kunci.toml"), lines.join("\n")).unwrap();
    let show = || kunci(None, "config show --json");
    [
        run(show().args(values.iter().map(|(key, value)| format!("--{}={value}", key.replace('_', "-"))))),
        run(show().envs(values.iter().map(|(key, value)| (variable(key), value)))),
        run(show().args(["--config", "kunci.toml"]).current_dir(directory.path())),
    ]
}

#[test]
fn a_setting_is_read_by_either_name_and_shown_by_its_old_one() {
    for [name, alias, value, _] in SETTINGS {
        let both = [(name, value), (alias, value)];
        for ran in [&both[..1], &both[1..], &both].into_iter().flat_map(show_each_layer) {
            assert_eq!(ran.code, Some(0), "{ran:?}");
            let shown: Value = serde_json::from_str(&ran.stdout).unwrap();
            let row = shown["settings"].as_array().unwrap().iter().find(|row| row["name"] == alias).unwrap();
            assert!(row["value"] == value && row["origin"] != "default", "{row}");
        }
    }
}

#[test]
fn different_values_under_the_two_names_are_refused() {
    for [name, alias, value, other] in SETTINGS {
        for ran in show_each_layer(&[(name, value), (alias, other)]) {
            let message = ran.stderr.replace('-', "_");
            assert!(ran.code == Some(2) && message.contains(name) && message.contains(alias), "{ran:?}");
        }
    }
}

#[test]
fn audit_finds_its_directory_by_either_name() {
    let directory = kunci_harness::tempdir();
    let path = directory.path().to_str().unwrap();
    let by_flag = ["--dir", "--folder"].map(|flag| run(kunci(None, "audit").args([flag, path])));
    let by_variable =
        ["audit_dir", "audit_folder"].map(|key| run(kunci(None, "audit").env(variable(key), path)));
    for ran in by_flag.into_iter().chain(by_variable) {
        assert!(ran.stderr.contains(&format!("no audit log in {path}")), "{ran:?}");
    }
}

#[test]
fn other_flags_and_commands_have_both_names() {
    for words in [
        "acquire r --retry-timeout 1s",
        "watch --retry-timeout 1s",
        "cluster repair --retry-timeout 1s",
        "cluster mend --patience 1s",
        "cert ca --dir d",
        "backup restore b --replication priority",
        "dev-cluster --replication priority --protocols http",
        "dev-cluster --agreement priority --doors http",
    ] {
        let ran = run(kunci(None, words).arg("--help"));
        assert_eq!(ran.code, Some(0), "{words}: {ran:?}");
    }
}
