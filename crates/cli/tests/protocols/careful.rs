//! Mistakes of users and scripts, and malicious text from others, against a real node.

use kunci_harness::server::{Server, kunci, run, until};
use serde_json::{Value, json};
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::process::{Command, Stdio};

fn acquire_with(server: &Server, body: &Value) -> Value {
    let (status, answer) = server.node.call("POST", "/locks/payroll/acquire", Some(body)).unwrap();
    assert_eq!(status, 200, "{answer}");
    answer
}

/// Text that others wrote into a lock controls nobody's terminal, and forges neither a line nor a column.
#[test]
fn what_others_wrote_into_a_lock_is_only_text_on_a_terminal() {
    let server = Server::start();
    let metadata = "\u{1b}]0;owned\u{7}\u{1b}[2J\r\n  token      99";
    let owner = "root\u{202e}  7  1h00m\u{200b}x";
    acquire_with(&server, &json!({ "clientId": owner, "metadata": metadata }));
    for verb in ["status payroll", "ls", "queue payroll", "history payroll", "acquire payroll --try"] {
        let ran = run(kunci(verb).args(server.option("http")));
        let said = format!("{}{}", ran.stdout, ran.stderr);
        let hidden = |character: char| character != '\n' && kunci_types::is_hidden(character);
        assert!(!said.contains(hidden), "{verb}: {said:?}");
        assert!(verb.starts_with("queue") || said.contains("⟨U+202E⟩"), "{verb}: {said}");
        assert!(!said.lines().any(|line| line.trim() == "token      99"), "{verb}: {said}");
    }
    let ls = run(kunci("ls").args(server.option("http"))).stdout;
    assert!(ls.contains("\"root⟨U+202E⟩  7  1h00m⟨U+200B⟩x\""), "one column, whatever is in it: {ls}");
    let json = run(kunci("status payroll --json").args(server.option("http")));
    assert!(json.stdout.is_ascii(), "{}", json.stdout);
    assert_eq!(
        (json.json()["holder"].as_str(), json.json()["metadata"].as_str()),
        (Some(owner), Some(metadata))
    );
}

/// A lease whose id couldn't be printed is released: nobody else could release it.
#[test]
fn an_acquire_whose_answer_cannot_be_written_gives_the_lock_back() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        let full: File = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let ended = kunci("acquire r --ttl 10m").args(server.option(protocol)).stdout(full).output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(74), "{said}");
        assert!(said.contains("so the lock was given back"), "{said}");
        until("the lock is free", || server.is_free("r"));
    }
}

#[test]
fn a_closed_pipe_changes_the_exit_code_only_if_a_secret_is_lost() {
    let server = Server::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "[policy]\nttlMsMax = 1234000\n").unwrap();
    let apply = format!("apply {} --dry-run", file.path().display());

    for (words, code) in [("status r", 0), (&apply, 4), ("acquire r --ttl 10m", 74)] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        // A child of another test may have the reader until it executes its program.
        until("the pipe is closed", || (&writer).write_all(b".").is_err());
        let ended = kunci(words).args(server.option("http")).stdout(writer).output().unwrap();
        assert_eq!(ended.status.code(), Some(code), "{words}: {ended:?}");
    }
    until("the lock is free", || server.is_free("r"));
}

/// The lease id, which proves ownership, can be kept off the command line.
#[test]
fn under_exec_a_lock_is_renewed_without_naming_its_lease() {
    let server = Server::start();
    let script = format!("{} renew \"$KUNCI_RESOURCE\"", env!("CARGO_BIN_EXE_kunci"));
    let ran = run(kunci("exec r").args(server.option("native")).args(["--", "sh", "-c", &script]));
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert!(ran.stdout.starts_with("r renewed"), "{ran:?}");
}

#[test]
fn the_policy_is_shown_and_changed() {
    let server = Server::start();
    let shown = run(kunci("policy").args(server.option("http")));
    assert!(shown.stdout.contains("ttlMsMax") && shown.stdout.ends_with("the defaults\n"), "{shown:?}");
    let changed = run(kunci("policy ttlMsMax=10m ownerTokenProof=false --json").args(server.option("http")));
    let policy = &changed.json()["policy"];
    assert_eq!(
        (policy["ttlMsMax"].as_u64(), policy["ownerTokenProof"].as_bool()),
        (Some(600_000), Some(false))
    );
    let refused = run(kunci("policy ttlMsMaxx=10m").args(server.option("http")));
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert!(refused.stderr.contains("ttlMsMaxx"), "{refused:?}");
}

#[test]
fn a_fault_in_an_argument_is_said_before_anybody_is_asked() {
    let faults = [
        ("status ''", "a value is required for '<RESOURCE>'"),
        ("audit --kind nonsense", "nonsense"),
        ("audit --held r --at 2999-01-01T00:00", "in the future"),
        ("audit r --at 2020-01-01T00:00", "cannot be used with"),
        ("renew r", "KUNCI_LEASE_ID"),
        ("acquire r --endpoints ,", "found no address"),
    ];
    for (words, said) in faults {
        let script = format!("\"$0\" {words}");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_kunci")]).env_clear();
        let ran = run(command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()));
        assert_eq!(ran.code, Some(2), "{words}: {ran:?}");
        assert!(ran.stderr.contains(said), "{words}: {ran:?}");
    }
}
