//! As the first process of a container, kunci gets the orphans of all its processes.

use kunci_harness::cluster::free_base_port;
use kunci_harness::node::free_port;
use std::process::{Command, Stdio};

/// Runs kunci as the first process of a PID namespace in which orphaned processes exit. Returns how many of them remain as
/// zombies, after checking that kunci can be stopped as usual.
fn left_over(words: &str) -> u32 {
    let script = format!(
        "exec 3>&1; (sleep 2; for n in 1 2 3 4 5; do (sleep 0.1 &); done; sleep 1; \
         cat /proc/[0-9]*/stat 2>/dev/null | grep -c ') Z 1 ' >&3; kill 1) & exec {} {words} >/dev/null",
        kunci_harness::program()
    );
    let mut command = Command::new("unshare");
    command.args(["--fork", "--pid", "--mount-proc", "sh", "-c", &script]);
    let output = command.stdin(Stdio::null()).output().unwrap();
    let (said, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{words}: {said}{why}");
    said.trim().parse().ok().unwrap_or_else(|| panic!("{said}{why}"))
}

#[test]
fn a_server_buries_the_orphans_of_its_container() {
    let directory = tempfile::tempdir().unwrap();
    let (data, port) = (directory.path().join("data"), free_port());
    let words = format!("server --data {} --listen 127.0.0.1:{port} --peer 127.0.0.1:0", data.display());
    assert_eq!(left_over(&words), 0);
}

#[test]
fn a_dev_cluster_buries_the_orphans_of_its_container_and_knows_its_nodes_ends() {
    let directory = tempfile::tempdir().unwrap();
    let (dir, port) = (directory.path().join("dev"), free_base_port());
    assert_eq!(left_over(&format!("dev-cluster --data {} --base-port {port} --nodes 1", dir.display())), 0);
}
