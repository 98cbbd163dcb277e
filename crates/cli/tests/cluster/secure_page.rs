//! Runs the setup of docs/secure-cluster.md, with a loopback address and a directory for each server.

use kunci_harness::console::steps;
use kunci_harness::node::{free_base_port, tolerate_slowness};
use kunci_harness::processes::{Background, Ran, kunci, run};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

const PAGE: &str = include_str!("../../../../docs/secure-cluster.md");
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
/// Stands in for scp: `scp -rp DIRECTORY HOST:` copies into the directory of that host.
const SCP: &str = r#"scp() { mkdir "../${3%:}" && cp "$1" "$2" "../${3%:}"; }"#;

fn run_in(directory: &Path, words: &str) -> Ran {
    run(kunci(None, words).current_dir(directory).env("XDG_CONFIG_HOME", directory))
}

#[test]
fn six_commands_make_a_cluster_that_refuses_a_call_without_a_token() {
    let (machines, port) = (kunci_harness::tempdir(), free_base_port());
    let own = machines.path().join("own");
    fs::create_dir(&own).unwrap();
    let page = PAGE
        .split_once("\n## The files")
        .unwrap()
        .0
        .replace("7400", &port.to_string())
        .replace("cert cluster", &format!("cert cluster --port {port}"));
    let page = (1..).zip(HOSTS).fold(page, |page, (id, host)| page.replace(&format!("db{id}"), host));
    let steps = steps(&page);
    assert_eq!(steps.iter().position(|step| step.command.contains("cluster form")), Some(5));

    let (mut servers, mut results) = (Vec::new(), Vec::new());
    for step in &steps {
        match step.command.strip_prefix("kunci ") {
            None => {
                let script = format!("set -e; {SCP}; {}", step.command);
                assert!(
                    Command::new("sh").args(["-c", &script]).current_dir(&own).status().unwrap().success()
                );
            }
            Some(words) if step.machine.is_empty() => {
                let ran = run_in(&own, words);
                let printed = format!("{}{}", ran.stdout, ran.stderr);
                for part in step.shown.iter().flat_map(|line| line.split('…')) {
                    assert!(printed.contains(part.trim()), "{words}: {ran:?}");
                }
                results.push(ran);
            }
            Some(words) => {
                let mut command = kunci(None, words);
                tolerate_slowness(command.current_dir(machines.path().join(step.machine)));
                let server = Background::start(command);
                server.until_said("it waits");
                servers.push(server);
            }
        }
    }

    let codes: Vec<_> = results.iter().map(|ran| ran.code).collect();
    assert_eq!(codes, [0, 0, 0, 1].map(Some), "{results:?}");
    for step in &steps[1..6] {
        assert!(results[0].stdout.contains(step.command), "{} isn't in {}", step.command, results[0].stdout);
    }
    for host in HOSTS {
        let ran = run_in(&own, &format!("acquire a --try --endpoints {host}:{port} --ca ca.pem"));
        assert!(ran.code == Some(1) && ran.stderr.contains("doesn't prove who sends it"), "{ran:?}");
    }
}

#[test]
fn secrets_are_private_and_go_only_where_they_are_needed() {
    let directory = kunci_harness::tempdir();
    let ran = run_in(directory.path(), "cert cluster a b --json");
    let printed: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();

    let files = printed["files"].as_array().unwrap().iter().map(|file| file.as_str().unwrap());
    let secrets: Vec<_> = files.filter(|file| file.contains(".key") || file.contains(".token")).collect();
    assert_eq!(
        secrets,
        ["ca.key", "clients-ca.key", "node.token", "a/node.key", "a/node.token", "b/node.key"]
    );
    for file in secrets {
        assert_eq!(
            fs::metadata(directory.path().join(file)).unwrap().permissions().mode() & 0o777,
            0o600,
            "{file}"
        );
    }
    assert_eq!(run_in(directory.path(), "config check --config a/kunci.toml").code, Some(0));
}

#[test]
fn nothing_is_written_if_a_name_is_taken() {
    for taken in ["ca.key", "node.token", "b"] {
        let directory = kunci_harness::tempdir();
        assert_eq!(run_in(directory.path(), "cert cluster a b a").code, Some(2));
        fs::write(directory.path().join(taken), "old").unwrap();

        let ran = run_in(directory.path(), "cert cluster a b c");

        assert!(ran.code == Some(1) && ran.stderr.contains("already exists"), "{ran:?}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(directory.path().join(taken)).unwrap(), "old");
    }
}
