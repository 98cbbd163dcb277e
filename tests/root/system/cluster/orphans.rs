//! As the first process of a container, kunci gets the orphans of all its processes.

use kunci_harness::processes::Background;
use kunci_harness::{free_base_port, program, tempdir};
use std::process::Command;

/// Runs kunci as the first process of a PID namespace. Once it has said `ready`, processes there are orphaned and exit. Each has to
/// vanish from `/proc`, where it would stay as a zombie, and then kunci has to stop as usual.
fn buries_orphans(words: &str, ready: &str) {
    let script = format!(
        "(until grep -qs '{ready}' log; do sleep 0.05; done
          for n in 1 2 3 4 5; do
              orphan=$(sleep 0.1 >/dev/null & echo $!)
              while [ -e /proc/$orphan ]; do sleep 0.05; done
          done
          echo buried; kill 1) &
         exec {} {words} >log 2>&1",
        program()
    );
    let (mut command, directory) = (Command::new("unshare"), tempdir());
    command.args(["--kill-child", "--pid", "--mount-proc", "sh", "-c", &script]).current_dir(&directory);
    let mut running = Background::start(&mut command);
    assert_eq!((running.wait(), running.said().as_str()), (Some(0), "buried\n"), "{words}");
}

#[test]
fn a_server_buries_the_orphans_of_its_container() {
    buries_orphans("server --listen 127.0.0.1:0 --peer 127.0.0.1:0", "serving clients on");
}

#[test]
fn a_dev_cluster_buries_the_orphans_of_its_container_and_knows_its_nodes_ends() {
    buries_orphans(
        &format!("dev-cluster --data dev --base-port {} --nodes 1", free_base_port()),
        "Ctrl-C here",
    );
}
