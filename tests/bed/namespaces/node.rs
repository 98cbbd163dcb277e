//! One node: a real `kunci server` process in a namespace, with its data directory and its log.
//!
//! It signals only the process that it started.

use super::{DiskFault, FalseTime, SlowDisk, inside, programs, slow_disk};
use crate::clock::wait_for;
use rustix::process::Signal;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::Duration;

const LISTEN: u16 = 7400;
const PEER: u16 = 7401;

/// A node that can be started, stopped and started again.
pub(crate) struct Node {
    number: usize,
    namespace: String,
    address: Ipv4Addr,
    data: PathBuf,
    log: PathBuf,
    program: PathBuf,
    settings: Vec<String>,
    certificates: Option<PathBuf>,
    clock: Option<FalseTime>,
    process: Option<Child>,
    is_paused: bool,
}

impl Node {
    pub(super) fn new(number: usize, namespace: &str, address: Ipv4Addr, directory: &Path) -> Self {
        Self {
            number,
            namespace: namespace.to_owned(),
            address,
            data: directory.join(format!("data-{number}")),
            log: directory.join(format!("node-{number}.log")),
            program: programs::kunci(),
            settings: Vec::new(),
            certificates: None,
            clock: None,
            process: None,
            is_paused: false,
        }
    }

    /// Its number in the test, from 1.
    pub(crate) fn number(&self) -> usize {
        self.number
    }

    /// Where clients reach it.
    pub(crate) fn address(&self) -> SocketAddr {
        (self.address, LISTEN).into()
    }

    /// Its process id, while it runs.
    pub(crate) fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Where the other members reach it, as an operator names it.
    pub(crate) fn peer(&self) -> String {
        format!("{}:{PEER}", self.address)
    }

    /// Its data directory.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// Its whole log.
    pub(crate) fn words(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// More settings, from the next start on.
    pub(crate) fn set(&mut self, settings: &[&str]) {
        self.settings = settings.iter().map(|setting| (*setting).to_owned()).collect();
    }

    /// TLS and access control from the next start on, with the files that `kunci cert cluster` has made in this directory.
    pub(crate) fn secure(&mut self, certificates: PathBuf) {
        self.certificates = Some(certificates);
    }

    /// Another program, from the next start on.
    pub(crate) fn set_program(&mut self, program: PathBuf) {
        self.program = program;
    }

    /// A wall clock of its own, from the next start on.
    pub(crate) fn set_clock(&mut self, clock: FalseTime) {
        self.clock = Some(clock);
    }

    /// Starts it, and doesn't wait for it.
    pub(crate) fn start(&mut self) {
        assert!(self.process.is_none(), "node {} runs already", self.number);
        let words = File::options().create(true).append(true).open(&self.log).unwrap();
        let mut command = inside::command(&self.namespace, Path::new("env"));
        for (name, value) in self.clock.iter().flat_map(FalseTime::variables) {
            let mut variable = std::ffi::OsString::from(name);
            variable.push("=");
            variable.push(value);
            command.arg(variable);
        }
        command.arg(&self.program).args(["server", "--data"]).arg(&self.data);
        match &self.certificates {
            Some(directory) => {
                command.current_dir(directory).arg(format!("--config={}/kunci.toml", self.address))
            }
            None => command.args(["--without-tls", "--without-access"]),
        };
        for (setting, port) in [("--listen", LISTEN), ("--peer", PEER)] {
            command.arg(setting).arg(format!("{}:{port}", self.address));
        }
        // The user's own settings must not reach this node.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("KUNCI_"))
        {
            command.env_remove(name);
        }
        command.args(&self.settings).stdout(words.try_clone().unwrap()).stderr(words);
        self.process = Some(command.spawn().unwrap());
        self.is_paused = false;
    }

    /// Whether it runs and isn't paused.
    pub(crate) fn is_answering(&self) -> bool {
        self.process.is_some() && !self.is_paused
    }

    /// Sends it a signal.
    fn signal(&mut self, signal: Signal) {
        let process = self.process.as_ref().expect("a node is signalled while it runs");
        rustix::process::kill_process(rustix::process::Pid::from_child(process), signal).unwrap();
    }

    /// Freezes it, as a stalled machine would be.
    pub(crate) fn pause(&mut self) {
        self.signal(Signal::STOP);
        self.is_paused = true;
    }

    /// Resumes it.
    pub(crate) fn go_on(&mut self) {
        self.signal(Signal::CONT);
        self.is_paused = false;
    }

    /// Fails when it ended by itself.
    pub(crate) fn must_not_have_ended(&mut self) {
        let ended = self.process.as_mut().and_then(|process| process.try_wait().unwrap());
        assert!(ended.is_none(), "node {} ended by itself: {ended:?}\n{}", self.number, self.words());
    }

    /// Resumes the node if it is paused, and starts it if it isn't running.
    pub(crate) fn go_on_or_start(&mut self) {
        self.must_not_have_ended();
        match (&self.process, self.is_paused) {
            (None, _) => self.start(),
            (Some(_), true) => self.go_on(),
            (Some(_), false) => {}
        }
    }

    /// Kills it, as a power cut would, and waits for its end.
    pub(crate) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Asks it to stop, and waits for its end.
    pub(crate) fn stop(&mut self, within: Duration) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait(within).unwrap_or_else(|| panic!("node {} doesn't stop:\n{}", self.number, self.words()))
    }

    /// Waits for its end.
    pub(crate) fn wait(&mut self, within: Duration) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        let ended = wait_for(within, || process.try_wait().unwrap())?;
        self.process = None;
        Some(ended)
    }

    /// Deletes all its data.
    pub(crate) fn wipe(&mut self) {
        assert!(self.process.is_none(), "node {} runs: its data is in use", self.number);
        for entry in std::fs::read_dir(&self.data).into_iter().flatten().flatten() {
            let path = entry.path();
            drop(if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) });
        }
    }

    /// Whether it runs and has opened a log, as [`Self::spoil_disk`] requires.
    pub(crate) fn has_log(&self) -> bool {
        self.process_id().is_some_and(|process| !slow_disk::log_threads(process).is_empty())
    }

    /// Makes its log's disk slow or failing, until the returned value is dropped.
    pub(crate) fn spoil_disk(&self, fault: DiskFault) -> SlowDisk {
        let process = self.process.as_ref().expect("a node's disk is spoilt while it runs");
        SlowDisk::of(process.id(), fault, &self.log.with_extension("strace.log"))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            drop(process.kill());
            drop(process.wait());
        }
    }
}
