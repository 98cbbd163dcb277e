//! Signals that a node gets in normal operation.

use kunci_harness::cluster::{Dev, acquire, cluster};
use kunci_harness::node::Node;
use kunci_harness::processes::signal;
use kunci_harness::{free_base_port, free_port, tempdir, until, until_some};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use std::fs::File;
use std::process::{Command, Stdio};

fn says(node: &Node, words: &str) {
    until(words, || node.words().contains(words));
}

/// None of these signals ends a node without a message, and HUP makes it read its settings again.
#[test]
fn hup_reloads_settings_quit_stops_and_unused_signals_are_logged_and_ignored() {
    let directory = tempdir();
    let (data, settings) = (directory.path().join("node"), directory.path().join("kunci.toml"));
    std::fs::write(&settings, "log_level = \"info\"\n").unwrap();
    let flags = ["--peer", "127.0.0.1:0", "--config", settings.to_str().unwrap()];
    let mut node = Node::spawn(&data, free_port(), &flags);
    until_some("it answers", || cluster(node.http()));
    let pid = node.pid();
    for name in ["USR1", "USR2", "ALRM"] {
        signal(pid, name);
        says(&node, &format!("{name} received: it means nothing to a node"));
    }

    signal(pid, "HUP");
    says(&node, "HUP received: log_level is info, read again\n");
    assert!(!node.words().contains("TRACE"), "{}", node.words());
    std::fs::write(&settings, "log_level = \"trace\"\nzone = \"b\"\n").unwrap();
    signal(pid, "HUP");
    says(&node, "HUP received: log_level is trace, read again; a restart is needed for: zone");
    acquire(node.http(), "a", "w");
    says(&node, "TRACE");
    std::fs::write(&settings, "log_level = \"loud=very\"\n").unwrap();
    signal(pid, "HUP");
    says(&node, "HUP received: the settings stay as they are: ");

    signal(pid, "QUIT");
    let ended = node.wait();
    assert_eq!(ended.code(), Some(0), "{}", node.words());
    assert!(node.words().contains("QUIT received: stopping"), "{}", node.words());
}

#[test]
fn a_smaller_limit_of_the_audit_log_holds_after_hup() {
    let directory = tempdir();
    let (data, settings) = (directory.path().join("node"), directory.path().join("kunci.toml"));
    std::fs::write(&settings, "").unwrap();
    let node =
        Node::spawn(&data, free_port(), &["--peer", "127.0.0.1:0", "--config", settings.to_str().unwrap()]);
    let is_put_aside = || {
        let mut names = std::fs::read_dir(&data).unwrap().map(|item| item.unwrap().file_name());
        names.any(|name| name.to_string_lossy().starts_with("audit-0"))
    };
    for number in 0..250 {
        acquire(node.http(), &format!("{number:0100}"), "w");
    }
    until_some("the file is large", || {
        std::fs::metadata(data.join("audit.jsonl")).ok().filter(|file| file.len() > 65_536)
    });
    assert!(!is_put_aside());

    std::fs::write(&settings, "audit_file_bytes_max = 65536\n").unwrap();
    node.signal("HUP");

    says(&node, "HUP received: log_level is info, read again\n");
    acquire(node.http(), "more", "w");
    until("the file is put aside", is_put_aside);
}

/// Closing the terminal of a node stops it, unless it runs under `nohup`.
#[test]
fn a_closed_terminal_stops_a_node_in_good_order_and_nohup_keeps_it() {
    for (nohup, code) in [(None, Some(0)), (Some("nohup"), None)] {
        let directory = tempdir();
        let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        grantpt(&terminal).unwrap();
        unlockpt(&terminal).unwrap();
        let name = ptsname(&terminal, Vec::new()).unwrap().into_string().unwrap();
        let keys = File::options().read(true).write(true).open(name).unwrap();
        let log = directory.path().join("log");
        let words = || std::fs::read_to_string(&log).unwrap_or_default();
        let http = std::net::SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut command = Command::new("setsid");
        command.args(["--ctty", "env", "--default-signal"]).args(nohup);
        command.args([kunci_harness::program(), "server", "--listen", &http.to_string()]);
        command.args(["--peer", "127.0.0.1:0", "--data", "data"]);
        command.current_dir(directory.path()).stdin(keys).stdout(Stdio::null());
        let mut node = command.stderr(File::create(&log).unwrap()).spawn().unwrap();
        until_some("it answers", || cluster(http));

        drop((terminal, command));
        if let Some(code) = code {
            let ended = until_some("it stops", || node.try_wait().unwrap());
            assert_eq!(ended.code(), Some(code), "{}", words());
            assert!(words().contains("HUP received: stopping"), "{}", words());
        } else {
            std::thread::sleep(std::time::Duration::from_millis(500));
            assert!(cluster(http).is_some(), "{}", words());
            node.kill().unwrap();
            node.wait().unwrap();
        }
    }
}

/// The handling of signals by `kunci dev-cluster`.
#[test]
fn a_dev_cluster_tells_signals_that_change_nothing_and_stops_by_others() {
    let directory = tempdir();
    let mut dev = Dev::start(directory.path(), free_base_port(), 1);
    for name in ["HUP", "USR1", "USR2", "ALRM"] {
        dev.signal(name);
        let message = format!("{name} received: it changes nothing here");
        until(&message, || dev.words().contains(&message));
    }
    dev.signal("QUIT");
    assert_eq!(dev.wait().code(), Some(0), "{}", dev.words());
}
