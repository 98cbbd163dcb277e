//! The data directory of a node: its file rights, and what happens when it is empty.

use kunci_harness::Cluster;
use kunci_harness::cluster::acquire;
use kunci_harness::processes::{Background, kunci, run};
use serde_json::{Value, json};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

fn all_below(directory: &Path) -> Vec<PathBuf> {
    let items: Vec<_> = std::fs::read_dir(directory).unwrap().map(|item| item.unwrap().path()).collect();
    let below = items.iter().filter(|path| path.is_dir()).flat_map(|path| all_below(path));
    below.chain(items.clone()).collect()
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// A lease id is proof of ownership, so no other account may read one, whatever the umask.
#[test]
fn no_other_account_can_read_the_data_of_a_node() {
    let without_umask = |_| ["sh", "-c", r#"umask 0; exec "$@""#, "sh"].map(Into::into).into();
    let mut cluster = Cluster::of(1).wrapper(without_umask).start();
    let data = cluster.data(0);
    acquire(cluster.address(0), "payroll", "a");
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", cluster.node(0).pid())).unwrap();
    cluster.kill(0);
    let found: Vec<_> = all_below(&data).into_iter().map(|path| (mode(&path), path)).collect();

    assert_eq!(mode(&data), 0o700);
    assert!(found.len() >= 6, "{found:?}");
    for (mode, path) in found {
        // No secret is in the audit log, and its group may read it.
        let is_audit = path.ends_with("audit.jsonl");
        assert_eq!(mode & if is_audit { 0o007 } else { 0o077 }, 0, "{mode:o} {}", path.display());
    }
    let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap();
    assert!(matches!(core.split_whitespace().nth(4), Some("0" | "1")), "{core}");

    // Earlier versions of kunci gave the data directory these rights.
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o755)).unwrap();
    cluster.restart(0);
    assert_eq!(mode(&data), 0o700);
    cluster.node_mut(0).until_logged("was open to other accounts of this machine");
}

/// A volume that isn't mounted looks like the empty directory of a new node: the node logs that, and refuses to start if the
/// settings say that it isn't new.
#[test]
fn an_empty_directory_where_data_is_expected_is_refused() {
    let mut cluster = Cluster::of(1).start();
    let (data, http) = (cluster.data(0), cluster.address(0));
    acquire(http, "a", "w");
    let line = cluster.node_mut(0).until_logged("It knows no earlier holder");
    assert!(line.contains("INFO") && line.contains("--expect-data"), "{line}");
    cluster.node_mut(0).until_logged(&format!("dashboard at http://{http}/"));
    cluster.kill(0);

    cluster.spawn(0, &["--expect-data"]).until_ready();
    cluster.kill(0);
    std::fs::rename(&data, cluster.directory().join("unmounted")).unwrap();
    assert_eq!(cluster.spawn(0, &["--expect-data"]).wait().code(), Some(1));
    assert!(cluster.log(0).contains("is its volume mounted?"));
    assert!(!data.exists(), "nothing is made where a volume belongs");

    // How to start a node whose data is lost for good.
    cluster.start_node(0);
    let floor = 1_u64 << 52;
    cluster.done(&format!("cluster init --open --token-floor {floor} --endpoints http://{http}"));
    assert!(acquire(http, "a", "w")["fencingToken"].as_u64() > Some(floor));
}

#[test]
fn a_restore_takes_directory_and_mode_from_the_settings_unless_flags_give_them() {
    let directory = kunci_harness::tempdir();
    let restore = |settings: &str, flags: &[&str]| {
        std::fs::write(directory.path().join("kunci.toml"), settings).unwrap();
        let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/upgrade/0.2.0/backup");
        let mut command = Command::new(env!("CARGO_BIN_EXE_kunci"));
        command.args(["backup", "restore", backup, "--json", "--config", "kunci.toml"]).args(flags);
        let ran = command.current_dir(&directory).output().unwrap();
        let answer: Value = serde_json::from_slice(&ran.stdout).unwrap_or_default();
        json!([ran.status.code(), answer["data"], answer["agreement"]])
    };
    let settings = "data = 'one'\nreplication = 'priority'\nexpect_data = true";

    for unusable in
        ["zone = 'a'", "data = ''", "data = '~/one'", "dta = 'one'", "data = 'one'\nreplication = 'raft'"]
    {
        assert_eq!(restore(unusable, &[])[0], 2, "{unusable}");
    }
    assert_eq!(all_below(directory.path()).len(), 1);
    assert_eq!(restore(settings, &[]), json!([0, "one", "priority"]));
    assert_eq!(restore(settings, &["--data", "two", "--replication", "quorum"]), json!([0, "two", "quorum"]));
    assert!(directory.path().join("one/snapshots").is_dir());
}

#[test]
fn config_check_and_restore_succeed_only_if_the_node_starts() {
    let directory = kunci_harness::tempdir();
    let path = |name: &str| directory.path().join(name);
    let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/upgrade/0.2.0/backup");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let command = |words: &str| {
        let mut command = kunci(None, &format!("{words} --config kunci.toml"));
        command.current_dir(&directory);
        command
    };
    let settings = |listen: &str, more: &str| {
        let text = format!("data = 'data'\nlisten = '{listen}'\npeer = '127.0.0.1:0'\n{more}");
        std::fs::write(path("kunci.toml"), text).unwrap();
    };
    let assert_fail = |commands: &[&str], why: &str| {
        for words in commands {
            let ran = run(&mut command(words));
            assert!(ran.code != Some(0) && ran.stderr.contains(why), "{words}: {ran:?}");
        }
    };
    let (restore, any) = (format!("backup restore {backup} --move-old-data"), "127.0.0.1:0");
    let all = ["config check", "server", &restore];

    settings(any, "node_token_file = 'removed'");
    for words in [&restore, "config check"] {
        assert_eq!(run(&mut command(words)).code, Some(0), "{words}");
    }
    let node = Background::start(command("server"));
    node.until_said("node 1 of cluster");
    assert_eq!(run(&mut command("config check")).code, Some(0));
    drop(node);

    let in_use = taken.local_addr().unwrap().to_string();
    for (listen, more, why) in [
        (&*in_use, "", "already in use"),
        (any, "tls_cert = 'missing'\ntls_key = 'missing'", "missing"),
        (any, "log_level = 'loud'", "expected error, warn"),
    ] {
        settings(listen, more);
        assert_fail(&all, why);
    }
    settings(any, "");
    std::fs::remove_dir_all(path("data/snapshots")).unwrap();
    assert_fail(&all[..2], "there is no snapshot");
    std::fs::remove_file(path("data/identity")).unwrap();
    assert_fail(&all[..2], "identity");
}
