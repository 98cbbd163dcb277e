//! The commands of docs/test-server.md, which use curl.

use crate::shell;
use kunci_harness::console::{is_as_shown, steps};
use kunci_harness::processes::kunci;
use serde_json::Value;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

#[test]
fn every_command_of_the_page_does_what_it_shows() {
    let mut server = kunci(None, "test-server").stdin(Stdio::piped()).spawn().unwrap();
    let mut first_line = String::new();
    BufReader::new(server.stdout.as_mut().unwrap()).read_line(&mut first_line).unwrap();
    let reported: Value = serde_json::from_str(&first_line).unwrap();
    let page = include_str!("../../../docs/test-server.md")
        .replace("127.0.0.1:7450", reported["endpoint"].as_str().unwrap());
    let (introduction, controls) = page.split_once("\n## The controls\n").unwrap();
    assert!(is_as_shown(steps(introduction)[0].shown[0], &first_line), "{first_line}");

    let steps = steps(controls);
    assert!(steps.len() >= 20, "only {} commands were found", steps.len());
    for (step, said) in steps.iter().zip(shell::outputs(&steps, |shell| shell)) {
        if !step.shown.is_empty() {
            shell::assert_as_shown(step, &said);
        }
    }
    drop(server.stdin.take());
    server.wait().unwrap();
}
