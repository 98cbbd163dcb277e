//! A node's settings come from flags, variables and a file.

use kunci_harness::processes::{Background, Ran, kunci, run};
use serde_json::Value;

/// Runs `kunci config show --json` three times: with the value as a flag, as a variable, and in a file.
fn show_each_layer(name: &str, value: &str) -> [(&'static str, Ran); 3] {
    let directory = kunci_harness::tempdir();
    std::fs::write(directory.path().join("kunci.toml"), format!("{name} = '{value}'")).unwrap();
    let show = || kunci(None, "config show --json");
    [
        ("flag", run(show().arg(format!("--{}={value}", name.replace('_', "-"))))),
        ("environment", run(show().env(format!("KUNCI_{}", name.to_uppercase()), value))),
        ("file", run(show().args(["--config", "kunci.toml"]).current_dir(directory.path()))),
    ]
}

#[test]
fn a_setting_is_shown_by_its_name_with_its_origin() {
    for (name, value) in [("protocols", "http,redis"), ("replication", "quorum"), ("audit_dir", "one")] {
        for (origin, ran) in show_each_layer(name, value) {
            assert_eq!(ran.code, Some(0), "{ran:?}");
            let shown: Value = serde_json::from_str(&ran.stdout).unwrap();
            let row = shown["settings"].as_array().unwrap().iter().find(|row| row["name"] == name).unwrap();
            assert!(row["value"] == value && row["origin"] == origin, "{row}");
        }
    }
}

#[test]
fn audit_reads_the_directory_of_its_flag() {
    let directory = kunci_harness::tempdir();
    let ran = run(kunci(None, "audit --dir").arg(directory.path()));
    assert!(ran.stderr.contains(&format!("no audit log in {}", directory.path().display())), "{ran:?}");
}

#[test]
fn the_commands_that_read_settings_warn_of_a_variable_that_is_no_setting() {
    const WARNING: &str = "KUNCI_UNHEARD_OF is no setting";
    let directory = kunci_harness::tempdir();
    let command = |words: &str| {
        let mut command = kunci(None, &format!("{words} --listen 127.0.0.1:0 --peer 127.0.0.1:0"));
        command.env("KUNCI_UNHEARD_OF", "1").current_dir(directory.path());
        command
    };

    let checked = run(&mut command("config check"));
    assert!(checked.code == Some(0) && checked.stderr.contains(WARNING), "{checked:?}");
    Background::start(command("server")).until_said(WARNING);
    // The ignored variable may be why they fail.
    for words in [
        "server --replication priority",
        "config check --replication priority",
        "backup restore missing --data data",
    ] {
        let failed = run(kunci(None, words).env("KUNCI_UNHEARD_OF", "1").current_dir(directory.path()));
        assert!(failed.code != Some(0) && failed.stderr.contains(WARNING), "{failed:?}");
    }
}
