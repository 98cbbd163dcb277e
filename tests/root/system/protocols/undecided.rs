//! Requests that a node doesn't decide: the message, and the exit code.

use crate::helpers::side_by_side;
use kunci_harness::server::{Ran, kunci, run};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A node that answers the greeting, and every other line with the same answer. Without an answer it closes the
/// connection.
struct Scripted {
    address: String,
    asked: Arc<Mutex<Vec<String>>>,
}

impl Scripted {
    fn start(answer: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let (log, own) = (Arc::clone(&asked), address.clone());
        // Ends with the test's process.
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let (log, own) = (Arc::clone(&log), own.clone());
                // A connection that breaks is part of the test.
                std::thread::spawn(move || drop(serve(stream, &answer.replace("OWN", &own), &log)));
            }
        });
        Self { address, asked }
    }

    fn run(&self, words: &str) -> Ran {
        run(&mut kunci(&format!("{words} --json --retry-timeout 2500ms --endpoints {}", self.address)))
    }
}

fn serve(stream: TcpStream, answer: &str, log: &Mutex<Vec<String>>) -> std::io::Result<()> {
    let mut out = stream.try_clone()?;
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let tag = line.rsplit_once(' ').map(|(_, tag)| tag).unwrap_or_default();
        if line.starts_with("H ") {
            writeln!(out, "W H version=3 cluster=c1 at=1.0 {tag}")?;
            continue;
        }
        log.lock().unwrap().push(line.clone());
        if answer.is_empty() {
            break;
        }
        writeln!(out, "{answer} at=1.0 {tag}")?;
    }
    Ok(())
}

/// The code is 3 if the request may have been applied, and the message names the request id for a repetition.
#[test]
fn an_outcome_that_stays_unknown_is_3() {
    side_by_side(["", "E A r code=outcome_unknown applied=unknown req=abc detail=cut"], |answer| {
        let node = Scripted::start(answer);
        let ran = node.run("acquire r --try --request-id abc");
        assert_eq!(
            (ran.code, ran.json()["applied"].as_str()),
            (Some(3), Some("unknown")),
            "{answer}: {ran:?}"
        );
        assert!(ran.stderr.contains("--request-id abc"), "{answer}: {ran:?}");
        let mut asked = node.asked.lock().unwrap().clone();
        asked.retain(|line| line.starts_with("A "));
        assert!(asked.len() > 1 && asked.iter().all(|line| line.contains(" req=abc ")), "{asked:?}");
    });
    let ran = Scripted::start("").run("release r AAAAAAAAAAAAAAAAAAAAAA");
    assert_eq!((ran.code, ran.json()["applied"].as_str()), (Some(3), Some("unknown")), "{ran:?}");
}

/// The code is 69 if the request certainly wasn't applied.
#[test]
fn no_quorum_no_leader_and_a_redirect_in_a_circle_are_69() {
    let cases = [
        ("E A r code=no_quorum applied=no detail=alone", "alone; try again in a moment"),
        ("E A r code=no_leader applied=no detail=none%20leads", "none leads"),
        ("M A r leader=OWN req=abc", "redirected in a circle"),
    ];
    side_by_side(cases, |(answer, says)| {
        let ran = Scripted::start(answer).run("acquire r --try --request-id abc");
        assert_eq!((ran.code, ran.json()["applied"].as_str()), (Some(69), Some("no")), "{answer}: {ran:?}");
        assert!(ran.stderr.contains(says) && !ran.stderr.contains("no decision within"), "{answer}: {ran:?}");
    });
}

/// An error with a code and fields from a later version is still understood as a refused request.
#[test]
fn a_refusal_in_words_of_a_later_version_is_shown() {
    let ran =
        Scripted::start("E A r code=too_pretty applied=no beauty=9 detail=it%20is").run("acquire r --try");
    assert_ne!(ran.code, Some(0), "{ran:?}");
    assert!(ran.stderr.contains("it is"), "{ran:?}");
}
