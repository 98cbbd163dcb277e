//! What a node tells the systemd that started it.

use kunci_harness::cluster::done;
use kunci_harness::node::free_port;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
fn a_node_is_ready_before_it_has_a_cluster_says_who_leads_and_feeds_the_watchdog() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let awaited = |wanted: &str| {
        let mut buffer = [0; 256];
        let mut next =
            || socket.recv(&mut buffer).map(|length| buffer[..length] == *wanted.as_bytes()).unwrap();
        assert!((0..600).any(|_| next()), "systemd isn't told {wanted:?}");
    };
    let at = format!("127.0.0.1:{}", free_port());
    let mut node = Command::new(env!("CARGO_BIN_EXE_kunci"));
    node.args(["server", "--wait-for-cluster", "--listen", &at, "--peer", "127.0.0.1:0"])
        .current_dir(directory.path());
    node.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "300000").stderr(Stdio::null());
    let _node = Service(node.spawn().unwrap());

    awaited("READY=1\nSTATUS=waits for a cluster\n");
    done(&format!("cluster init --open --endpoints {at}"));
    awaited("READY=1\nSTATUS=node 1 leads\n");
    (0..3).for_each(|_| awaited("WATCHDOG=1\n"));
}
