//! The commands of docs/etcd.md run, and say what the page shows.

use crate::etcd_protocol::node::{PROTOCOLS, lone_node};
use kunci_harness::cluster::words;
use kunci_harness::console::{is_as_shown, steps};
use std::process::Command;

#[test]
fn each_command_of_the_page_says_what_the_page_shows() {
    let (node, _directory) = lone_node();
    let steps = steps(include_str!("../../../../docs/etcd.md"));
    let (server, steps) = steps.split_first().unwrap();
    assert_eq!(server.command, format!("kunci server {}", PROTOCOLS.join(" ")));
    for step in steps {
        let command = step.command.replace("127.0.0.1:7400", &node.http().to_string());
        let script = format!("kunci() {{ \"$0\" \"$@\"; }}; {command}");
        let mut shell = Command::new("sh");
        let said = words(&shell.args(["-c", &script, kunci_harness::program()]).output().unwrap());
        assert!(is_as_shown(&step.shown.join("\n"), said.trim()), "line {}: {said}", step.line);
    }
}
