//! Runs every command against a node that accepts connections but doesn't answer.  Each must end.

use crate::commands::{help, verbs};
use crate::helpers::NOBODY;
use kunci_harness::processes::{self, Ran, run};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

/// How the node behaves.
#[derive(Clone, Copy, Debug)]
enum Node {
    /// It is stopped, for example by a signal: the system still accepts connections for it.
    Stopped,
    /// It sends half of its first line and closes the connection.
    HalfALine,
}

impl Node {
    fn start(self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let mut open: Vec<TcpStream> = Vec::new();
            match self {
                Self::Stopped => loop {
                    std::thread::park();
                },
                Self::HalfALine => loop {
                    let (mut stream, _) = listener.accept().unwrap();
                    let mut first = [0];
                    // A client that only tests whether the port is open has gone already.
                    let _ = stream.read(&mut first);
                    let _ = stream.write_all(if first == *b"H" { b"W H ver" } else { b"HTTP/1.1 200 O" });
                    open.push(stream);
                },
            }
        });
        address
    }
}

fn kunci(words: &[String]) -> Ran {
    run(processes::kunci(None, "").args(words))
}

/// The arguments that a command requires, with an example for each value.
fn required(help: &str) -> Vec<String> {
    let usage = help.lines().find_map(|line| line.strip_prefix("Usage: kunci ")).unwrap();
    let words = usage.split_whitespace().filter(|word| !word.starts_with('['));
    let value = |word: &str| match word.trim_matches(['<', '>', '.']) {
        "N" | "ID" | "TOKEN" | "NODE" | "REVISION" => "1".to_owned(),
        "DURATION" => "1s".to_owned(),
        "CMD" => "true".to_owned(),
        value if value.contains("|--") => "--lease=0123456789012345678901".to_owned(),
        _ => NOBODY.to_string(),
    };
    words.map(|word| if word.starts_with('<') { value(word) } else { word.to_owned() }).collect()
}

/// Every command ends, over both protocols.
#[test]
fn no_verb_waits_for_ever_at_a_node_that_says_nothing() {
    let nodes = [Node::Stopped, Node::HalfALine].map(|node| (node, node.start()));
    let mut running = Vec::new();
    // `logout` only removes a file: its endpoints say which. `elect` is meant to campaign until it is stopped.
    for verb in verbs(&[]).into_iter().filter(|verb| *verb != ["logout"] && *verb != ["elect"]) {
        let help = help(&verb);
        for (node, address) in nodes {
            let asks = help.contains(" --endpoints <");
            for value in [format!("http://{address}"), address.to_string()].into_iter().filter(|_| asks) {
                let mut words = required(&help);
                let options = ["--endpoints".to_owned(), value];
                let retry_timeout = ["--retry-timeout".to_owned(), "2s".to_owned()];
                let retry_timeout =
                    if help.contains(" --retry-timeout <") { &retry_timeout[..] } else { &[] };
                words
                    .splice(verb.len()..verb.len(), options.into_iter().chain(retry_timeout.iter().cloned()));
                running.push(std::thread::spawn(move || {
                    (format!("{node:?}: kunci {}", words.join(" ")), kunci(&words))
                }));
            }
        }
    }
    let ended: Vec<_> = running.into_iter().map(|running| running.join().unwrap()).collect();
    let mut attempted = 0;
    for (line, ran) in &ended {
        // Code 2 is right for commands that need better arguments than this test has; the count makes sure that these are
        // few.
        assert!(matches!(ran.code, Some(2 | 3 | 69)), "{line}: {ran:?}");
        assert!(!ran.stderr.is_empty(), "{line} says nothing");
        attempted += usize::from(ran.code != Some(2));
    }
    let lines: Vec<_> = ended.iter().map(|(line, ran)| format!("{:?} {line}", ran.code)).collect();
    assert!(attempted >= 40, "only {attempted} were asked:\n{}", lines.join("\n"));
}
