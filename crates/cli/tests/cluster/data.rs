//! The data directory of a node: its file rights, and what happens when it is empty.

use kunci_harness::Cluster;
use kunci_harness::cluster::acquire;
use serde_json::{Value, json};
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
    let line = cluster.node_mut(0).until_logged("its fencing tokens begin at 1");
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
    cluster.done(&format!("cluster init --open --token-floor 5000 --endpoints http://{http}"));
    assert!(acquire(http, "a", "w")["fencingToken"].as_u64() > Some(5_000));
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
