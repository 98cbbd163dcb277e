//! The commands of docs/test-server.md, which use curl.

use kunci_harness::console::{is_as_shown, steps};
use kunci_harness::processes::{kunci, run};
use serde_json::Value;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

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
    let script: String = steps.iter().map(|step| format!("{}\nprintf '\\036'\n", step.command)).collect();
    let script = format!("exec 2>&1\nkunci() {{ \"$0\" \"$@\"; }}\n{script}");
    let ran =
        run(Command::new("bash").args(["-c", &script, kunci_harness::program()]).stdout(Stdio::piped()));

    let outputs: Vec<&str> = ran.stdout.split_terminator('\u{1e}').collect();
    assert!(outputs.len() == steps.len() && steps.len() >= 20, "{outputs:?}");
    for (step, found) in steps.iter().zip(outputs) {
        let shown = step.shown.join("\n");
        assert!(
            shown.is_empty() || is_as_shown(&shown, found),
            "`{}` shows\n{shown}\nbut says\n{found}",
            step.command
        );
    }
    drop(server.stdin.take());
    server.wait().unwrap();
}
