//! What a node tells the systemd that started it.

use kunci_harness::Cluster;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

#[test]
fn a_node_is_ready_before_it_has_a_cluster_says_who_leads_and_feeds_the_watchdog() {
    let directory = kunci_harness::tempdir();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(kunci_harness::HANG)).unwrap();
    let awaited = |wanted: &str| {
        let mut buffer = [0; 256];
        let mut next =
            || socket.recv(&mut buffer).map(|length| buffer[..length] == *wanted.as_bytes()).unwrap();
        assert!((0..600).any(|_| next()), "systemd isn't told {wanted:?}");
    };
    let notify =
        move |_, node: &mut Command| _ = node.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "300000");
    let cluster = Cluster::of(1).each(notify).unformed();

    awaited("READY=1\nSTATUS=waits for a cluster\n");
    cluster.done("cluster init --open");
    awaited("READY=1\nSTATUS=node 1 leads\n");
    (0..3).for_each(|_| awaited("WATCHDOG=1\n"));
}
