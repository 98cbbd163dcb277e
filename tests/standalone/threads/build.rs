//! Copies source files of the product into the tests at each build, and injects deliberate race conditions (`races.rs`) into the
//! copies.
//!
//! Each line keeps its number, so a panic names the product's line. The code behaves as before unless a test turns a race on.

#[path = "tests/threads/races.rs"]
mod races;

use std::io;
use std::path::{Path, PathBuf};

/// The files that are taken whole, below `crates/`.
const FILES: [&str; 33] = [
    "process/src/task_thread.rs",
    "replica/src/storage/log_store/writer.rs",
    "replica/src/storage/log_store/writer/thread.rs",
    "replica/src/state_machine/access_in_force.rs",
    "replica/src/requests/batcher.rs",
    "replica/src/replica/call.rs",
    "replica/src/leadership/clock.rs",
    "replica/src/state_machine/events.rs",
    "replica/src/state_machine/events/chains.rs",
    "replica/src/state_machine/events/sleepers.rs",
    "replica/src/requests/fair_queue.rs",
    "replica/src/state_machine/holders.rs",
    "replica/src/requests/keep_window.rs",
    "replica/src/requests/late.rs",
    "replica/src/lead.rs",
    "replica/src/leadership.rs",
    "replica/src/log_answer.rs",
    "replica/src/measures.rs",
    "replica/src/state_machine/missed_entries.rs",
    "replica/src/state_machine/observer.rs",
    "replica/src/state_machine/own_entries.rs",
    "replica/src/state_machine/pending_calls.rs",
    "replica/src/requests/proposal.rs",
    "replica/src/replica/submit.rs",
    "replica/src/requests/read.rs",
    "replica/src/state_machine.rs",
    "replica/src/state_machine/frozen_states.rs",
    "replica/src/state_machine/snapshot_maker.rs",
    "replica/src/leadership/term.rs",
    "replica/src/requests/ticket_check.rs",
    "replica/src/state_machine/tickets.rs",
    "server/src/audit/denial_budget.rs",
    "server/src/audit/queue.rs",
];

/// The directories that those files import from.
const DIRECTORIES: [&str; 5] = ["leadership", "replica", "requests", "state_machine", "storage"];

/// Of this file only [`REPLICA_METHODS`] are taken: the others need a disk and peers.
const REPLICA: &str = "replica/src/replica.rs";
const REPLICA_METHODS: [&str; 3] = ["watch", "tell_end", "waiting_calls"];

fn main() -> io::Result<()> {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("no OUT_DIR"))?);
    for file in FILES.into_iter().chain([REPLICA]) {
        let path = Path::new("../../../crates").join(file);
        println!("cargo::rerun-if-changed={}", path.display());
        let text = std::fs::read_to_string(&path).map_err(|error| {
            io::Error::other(format!("read {file}: {error}; if it has moved, say so here"))
        })?;
        let name = file.rsplit('/').next().unwrap_or(file);
        let text = with_races(name, includable(&text));
        std::fs::write(out.join(name), if file == REPLICA { replica_methods(&text) } else { text })?;
    }
    Ok(())
}

/// The file without its header, which `include!` can't take, and without its unit tests. Its child modules are its siblings here.
fn includable(text: &str) -> String {
    let lines = text.lines().take_while(|line| *line != "#[cfg(test)]");
    let changed = lines.map(|line| match line.trim_start_matches("pub(crate) ").strip_prefix("mod ") {
        // No test needs the first, and `main.rs` declares the second.
        Some("clock_check;" | "thread;") => "\n".to_owned(),
        Some(child) if child.ends_with(';') => format!("use crate::{child}\n"),
        _ if line.starts_with("//!") => "\n".to_owned(),
        _ => format!(
            "{}\n",
            DIRECTORIES.iter().fold(line.to_owned(), |line, directory| flattened(&line, directory))
        ),
    });
    changed.collect()
}

/// Every module is at the top of this crate, so `crate::requests::batcher` becomes `crate::batcher`.
fn flattened(line: &str, directory: &str) -> String {
    let prefix = format!("crate::{directory}::");
    match line.split_once(&prefix) {
        Some((before, path)) if path.starts_with(char::is_lowercase) && path.contains("::") => {
            format!("{before}crate::{path}")
        }
        _ => line.to_owned(),
    }
}

/// Inserts the races into a file. A race whose insertion point is gone is left out: its test fails, and all others still run.
fn with_races(name: &str, mut text: String) -> String {
    for race in races::ALL.iter().filter(|race| race.file == name) {
        if text.matches(race.before).count() != 1 {
            println!("cargo::warning=the race `{}` needs `{}` once in {name}", race.name, race.before);
            continue;
        }
        let is_injected = format!("crate::explore::is_injected({:?})", race.name);
        let code = race.code.replace("INJECTED", &is_injected).replace('\n', " ");
        text = text.replace(race.before, &format!("{code} {}", race.before));
    }
    text
}

/// One `impl` with the wanted methods. It relies on rustfmt's indentation.
fn replica_methods(text: &str) -> String {
    let mut taken = String::from("impl Replica {");
    let mut is_wanted = false;
    for line in text.lines() {
        let name = line.split_once("fn ").and_then(|(_, rest)| rest.split(['(', '<']).next());
        is_wanted |= name.is_some_and(|name| REPLICA_METHODS.contains(&name));
        taken.extend([if is_wanted { line } else { "" }, "\n"]);
        is_wanted &= line != "    }";
    }
    taken + "}\n"
}
