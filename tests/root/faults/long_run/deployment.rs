//! The nine nodes of the three cells, their files, and the journal of what is done to them.

use crate::clock::{now_us, since};
use crate::testbed::{self, Testbed, address};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The cells. The first is the root.
pub(super) const CELLS: [CellName; 3] = [CellName("a", 1), CellName("b", 4), CellName("c", 7)];
pub(super) const ROOT: CellName = CELLS[0];
pub(super) const NODES: usize = 9;

/// The audit log is small, so that it reaches its limit early. All other limits have their defaults.
const SETTINGS: [&str; 3] = [
    "--protocols=http,native,redis,etcd,zookeeper",
    "--audit-file-bytes-max=1048576",
    "--audit-total-bytes-max=4194304",
];

/// A cell's name, and the number of its first node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct CellName(&'static str, usize);

impl CellName {
    pub(super) fn nodes(self) -> [usize; 3] {
        [self.1, self.1 + 1, self.1 + 2]
    }

    pub(super) fn endpoints(self) -> String {
        testbed::endpoints(self.nodes())
    }
}

impl std::fmt::Display for CellName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0)
    }
}

pub(super) struct Deployment {
    pub(super) testbed: Testbed,
    pub(super) directory: PathBuf,
    /// The cells whose nodes have been started.
    pub(super) started: Vec<CellName>,
    /// The node that is restarted only for the upgrade, because a restart would hide a leak.
    pub(super) long_lived: usize,
    /// How often each fault and each operation has happened.
    pub(super) counts: BTreeMap<String, u64>,
    began_us: u64,
}

impl Deployment {
    /// Prepares nodes of the earlier release, and starts none.
    pub(super) fn prepare(long_lived: usize) -> Self {
        let mut testbed = Testbed::prepare(NODES);
        let directory = testbed.directory().to_owned();
        for cell in CELLS {
            for number in cell.nodes() {
                let node = testbed.node(number);
                node.set_program(crate::earlier_release());
                // With the fixtures' long election timeout, most faults would end before they caused an election.
                node.use_default_timeouts();
                node.set(&SETTINGS);
                node.secure(directory.join(cell.0));
            }
        }
        Self {
            testbed,
            directory,
            started: Vec::new(),
            long_lived,
            counts: BTreeMap::new(),
            began_us: now_us(),
        }
    }

    /// A program on the clients' network, with the access token of this caller.
    pub(super) fn command(&self, program: &Path, caller: &str) -> Command {
        let mut command = testbed::command(program);
        command.current_dir(&self.directory).env("KUNCI_CA_FILE", "ca.pem");
        command.env("KUNCI_ACCESS_TOKEN_FILE", format!("{caller}.token"));
        command
    }

    /// An administrator's command for a cell. The shell splits its words.
    pub(super) fn kunci(&self, cell: CellName, words: &str) -> Command {
        let mut command = self.command(Path::new("sh"), "admin");
        command.args(["-c", &format!(r#"exec "$0" {words}"#)]).arg(kunci_harness::program());
        command.env("KUNCI_ENDPOINTS", cell.endpoints());
        command
    }

    /// Runs a command that asks no node, and so must succeed at once.
    pub(super) fn run_offline(&self, words: &str) {
        self.note(&format!("$ kunci {words}"));
        let output = self.kunci(ROOT, words).output().unwrap();
        assert!(output.status.success(), "kunci {words}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// The members of a cell by their numbers, as `kunci cluster status` shows them. There are none if it doesn't answer.
    pub(super) fn members(&self, cell: CellName) -> BTreeMap<usize, Value> {
        let output = self.kunci(cell, "cluster status --json").output().unwrap();
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        // A new node that hasn't been taken in yet lists itself, as a healthy node with the id 0.
        if status["clusterId"].is_null() {
            return BTreeMap::new();
        }
        let member = |number: usize| {
            let address = address(number).to_string();
            let member = status["nodes"].as_array()?.iter().find(|node| node["address"] == address)?;
            Some((number, member.clone()))
        };
        cell.nodes().into_iter().filter_map(member).collect()
    }

    /// Opens a file that is kept if the run fails.
    pub(super) fn log(&self, name: &str) -> File {
        File::options().create(true).append(true).open(self.directory.join(format!("{name}.log"))).unwrap()
    }

    /// Writes to the journal, with the time as nodes log it and as clients report it.
    #[expect(clippy::disallowed_methods, reason = "the nodes' logs have the time of day")]
    pub(super) fn note(&self, text: &str) {
        writeln!(self.log("journal"), "{:.3} {}000 {text}", jiff::Timestamp::now(), now_us()).unwrap();
    }

    pub(super) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    pub(super) fn age_s(&self) -> u64 {
        since(self.began_us).as_secs()
    }
}

impl Drop for Deployment {
    /// After a failure, saves the audit logs from the disks, which are about to be unmounted.
    fn drop(&mut self) {
        for number in (1..=NODES).filter(|_| std::thread::panicking()) {
            let script = format!("cat {}/audit*.jsonl >audit-{number}.log", self.testbed.data_of(number));
            drop(Command::new("sh").args(["-c", &script]).current_dir(&self.directory).output());
        }
    }
}
