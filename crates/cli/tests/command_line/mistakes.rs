//! Files and settings as people get them wrong: each works as meant, or is refused with its cause.

use kunci_harness::node::free_port;
use kunci_harness::processes::{Ran, kunci, run};
use std::fs;
use std::path::Path;

fn run_in(directory: &Path, words: &str) -> Ran {
    run(kunci(Some(&format!("127.0.0.1:{}", free_port())), words).current_dir(directory))
}

fn assert_refused(directory: &Path, words: &str, cause: &str) {
    let ran = run_in(directory, words);
    assert!(ran.code != Some(0) && ran.stderr.contains(cause), "kunci {words}: {ran:?}");
}

#[test]
fn every_file_without_end_or_in_utf_16_is_refused_as_that() {
    let directory = kunci_harness::tempdir();
    fs::write(directory.path().join("wide"), b"\xff\xfea\0").unwrap();
    for command in [
        "ls --ca",
        "ls --access-token-file",
        "release r --lease-file",
        "config check --config",
        "config check --node-token-file",
        "fence proxy --config",
    ] {
        assert_refused(directory.path(), &format!("{command} /dev/zero"), "limit of 4 MiB");
        assert_refused(directory.path(), &format!("{command} wide"), "it is UTF-16");
    }
}

#[test]
fn settings_that_would_do_something_else_in_silence_are_refused() {
    let directory = kunci_harness::tempdir();
    fs::write(directory.path().join("short"), "secret").unwrap();
    for (flag, cause) in [
        ("--log-level warning", "expected error, warn, info"),
        ("--log-level inof,kunci_server=debug", "expected error, warn, info"),
        ("--log-level=", "expected error, warn, info"),
        ("--data ~/kunci", "only a shell expands ~"),
        ("--audit-dir ~ops", "only a shell expands ~"),
        ("--node-token-file short", "expected 32 to 4096"),
    ] {
        assert_refused(directory.path(), &format!("config check {flag}"), cause);
    }
}

#[test]
fn a_directory_named_tilde_that_exists_and_a_bare_log_target_are_accepted() {
    let directory = kunci_harness::tempdir();
    fs::create_dir_all(directory.path().join("~/kunci")).unwrap();
    let ran = run_in(directory.path(), "config check --data ~/kunci --log-level WARN,kunci_server,openraft");
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

#[test]
fn a_node_says_why_it_ends_at_every_log_level() {
    let directory = kunci_harness::tempdir();
    for level in ["off", "kunci_replica=debug"] {
        let words = format!("server --log-level {level} --tls-cert missing.pem --tls-key missing.key");
        assert_refused(directory.path(), &words, "missing.");
    }
}

#[test]
fn a_wildcard_in_a_rule_is_refused() {
    for rule in ["lock,read prefix a/*", "lock resource *"] {
        let ran = run(kunci(Some("127.0.0.1:1"), "access role put r --rule").arg(rule));
        assert!(ran.code == Some(2) && ran.stderr.contains("no wildcard"), "{ran:?}");
    }
}

#[test]
fn audit_says_so_when_a_variable_makes_it_read_files_instead_of_the_cluster() {
    let directory = kunci_harness::tempdir();
    let notice = format!("reading the files in {}; --endpoints asks a cluster", directory.path().display());
    for variable in ["KUNCI_DATA", "KUNCI_AUDIT_DIR"] {
        let ran = run(kunci(None, "audit").env(variable, directory.path()));
        assert!(ran.stderr.contains(&notice), "{variable}: {ran:?}");
    }
    let ran = run(kunci(None, "audit --data").arg(directory.path()));
    assert!(!ran.stderr.contains(&notice), "{ran:?}");
}

#[test]
fn audit_prefers_the_cluster_of_the_environment_to_files_in_the_working_directory() {
    let directory = kunci_harness::tempdir();
    fs::create_dir(directory.path().join("kunci-data")).unwrap();
    fs::write(directory.path().join("kunci-data/audit.jsonl"), "").unwrap();
    let code = |endpoints| run(kunci(endpoints, "audit").current_dir(directory.path())).code;

    assert_eq!((code(None), code(Some("127.0.0.1:1"))), (Some(0), Some(69)));
}

#[test]
fn a_refusal_by_a_node_that_is_cut_off_does_not_show_that_its_audit_log_is_current() {
    let directory = kunci_harness::tempdir();
    let lines = r#"{"kind":"granted","wallTime":"2026-01-01T01:00:00.000Z","at":"7.0","resource":"other"}
{"kind":"denied","wallTime":"2026-01-01T03:00:00.000Z","resource":"r"}
"#;
    fs::write(directory.path().join("audit.jsonl"), lines).unwrap();
    let said = |at: &str| run(kunci(None, &format!("audit --held r --at {at} --data")).arg(directory.path()));

    assert_eq!(
        ["2026-01-01T01:00", "2026-01-01T02:00"].map(|at| said(at).stdout.contains("doubtful")),
        [false, true]
    );
}
