//! Checks `docs/redis.md` against a real node.

use crate::redis_protocol::client::{Client, lone_node};
use kunci_harness::console::{is_as_shown, steps};
use std::path::Path;
use std::process::{Command, Stdio};

const PAGE: &str = include_str!("../../../../docs/redis.md");

#[test]
fn every_command_of_the_page_does_what_it_shows() {
    let ((node, directory), steps) = (lone_node(&[]), steps(PAGE));
    assert!(steps.len() >= 8, "only {} commands were found", steps.len());
    let programs = Path::new(kunci_harness::program()).parent().unwrap().display();
    let mut script = format!("exec 2>&1\nPATH={programs}:$PATH\n");
    for step in &steps {
        // `--no-raw` makes `redis-cli` print as it does on a terminal.
        let command = step.command.replace("-p 7400", &format!("--no-raw -p {}", node.http().port()));
        script += &format!("{command}\nprintf '\\036'\n");
    }
    let mut shell = Command::new("timeout");
    shell.args(["60", "bash", "-c", &script]).current_dir(directory.path()).stdin(Stdio::null());
    let said =
        String::from_utf8(shell.env("KUNCI_ENDPOINTS", node.http().to_string()).output().unwrap().stdout)
            .unwrap();
    let said: Vec<&str> = said.split('\u{1e}').collect();
    assert_eq!(said.len(), steps.len() + 1, "{said:?}");
    for (step, said) in steps.iter().zip(said) {
        let (shown, line, command) = (step.shown.join("\n"), step.line, step.command);
        assert!(
            is_as_shown(&shown, said.trim_end()),
            "docs/redis.md:{line}: `{command}` shows\n{shown}\nbut says\n{said}"
        );
    }
}

#[test]
fn the_page_names_every_command_of_the_protocol() {
    let (node, _directory) = lone_node(&[]);
    let section = PAGE.split_once("\n## Commands\n").unwrap().1.split("\n## ").next().unwrap();
    let named: Vec<&str> =
        section.split('`').skip(1).step_by(2).filter_map(|text| text.split(' ').next()).collect();
    let listed = Client::to(node.http()).ask("COMMAND LIST").to_uppercase();
    assert!(listed.contains("$KUNCI.TOKEN"), "{listed}");
    let missing: Vec<&str> = listed.split(" $").skip(1).filter(|command| !named.contains(command)).collect();
    assert_eq!(missing, [""; 0]);
}
