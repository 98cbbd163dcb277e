//! The client processes: the conformance driver of each library, and the program in `protocols/` for the other protocols.

use super::deployment::{CELLS, CellName, Deployment, ROOT};
use crate::clock::now_us;
use crate::vitals::Vitals;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// With these many clients in each of six drivers, most locks have a waiter.
const LIBRARY_LOAD: &str = "clients=2 keys=8";

pub(super) enum ClientKind {
    /// The path of a driver.
    Library(PathBuf),
    /// The arguments of `protocols/main.py`.
    Protocol(String),
}

impl ClientKind {
    /// The kinds of reports that it has to keep making.
    pub(super) fn reports(&self) -> &'static [&'static str] {
        match self {
            Self::Library(_) => &["belief"],
            Self::Protocol(arguments) if arguments.starts_with("bulk") => &["filled"],
            Self::Protocol(arguments) if arguments.starts_with("http") => &["belief", "status"],
            Self::Protocol(_) => &["belief", "added", "read"],
        }
    }
}

/// A process that is killed when this is dropped.
pub(super) struct OwnedProcess(pub(super) Child);

impl Drop for OwnedProcess {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

pub(super) struct LoadClient {
    pub(super) name: String,
    kind: ClientKind,
    /// It grows with each start. A library uses sessions while it is odd.
    seed: u64,
    /// The planned end of the run, until it has ended.
    end_us: Option<u64>,
    is_idle: bool,
    process: Option<OwnedProcess>,
    reports: File,
    /// The beginning of a report that is still being written.
    unread: String,
}

/// The drivers that `KUNCI_DRIVERS` lists, each as `NAME=PATH` on a line.
pub(super) fn libraries() -> Vec<(String, ClientKind)> {
    let drivers = std::env::var("KUNCI_DRIVERS").unwrap();
    let pairs = drivers.lines().map(|line| line.split_once('=').unwrap());
    pairs.map(|(name, path)| (name.to_owned(), ClientKind::Library(path.into()))).collect()
}

/// The Python that has the packages of `protocols/requirements.txt`.
pub(super) fn python() -> PathBuf {
    std::env::var_os("KUNCI_PYTHON").unwrap().into()
}

impl LoadClient {
    pub(super) fn new(name: &str, kind: ClientKind, seed: u64, end_us: u64, deployment: &Deployment) -> Self {
        drop(deployment.log(name));
        let reports = File::open(deployment.directory.join(format!("{name}.log"))).unwrap();
        Self {
            name: name.to_owned(),
            kind,
            seed,
            end_us: Some(end_us),
            is_idle: false,
            process: None,
            reports,
            unread: String::new(),
        }
    }

    /// Starts it, after killing it if it runs.
    pub(super) fn start(&mut self, deployment: &Deployment) {
        self.process = None;
        self.seed += 1;
        let mut command = match &self.kind {
            ClientKind::Library(driver) => deployment.command(driver, "worker"),
            ClientKind::Protocol(arguments) => {
                let program = kunci_harness::root().join("tests/root/faults/long_run/protocols/main.py");
                let mut python = deployment.command(&python(), "worker");
                python.arg("-B").arg(program).args(arguments.split(' ')).arg(format!("--seed={}", self.seed));
                python.arg("--cells").args(CELLS.map(CellName::endpoints));
                // redis-py and kazoo read all trusted authorities for each connection, which would be most of the load.
                python.env("SSL_CERT_FILE", "ca.pem");
                python
            }
        };
        command.stdout(deployment.log(&self.name)).stderr(deployment.log(&format!("{}-errors", self.name)));
        self.process = Some(OwnedProcess(command.stdin(Stdio::piped()).spawn().unwrap()));
        self.ask_to_work();
    }

    /// Lets a library take locks until the run's end, or for a short time if the run takes longer. It then reports `done`.
    fn ask_to_work(&mut self) {
        let (ClientKind::Library(_), Some(OwnedProcess(child))) = (&self.kind, &mut self.process) else {
            return;
        };
        self.is_idle = self.end_us.is_none();
        let Some(end_us) = self.end_us else { return };
        let (endpoints, ms) = (ROOT.endpoints(), end_us.saturating_sub(now_us()) / 1_000 + 20_000);
        let sessions = if self.seed % 2 == 1 { " sessions=true" } else { "" };
        let fields = format!("owner={} {LIBRARY_LOAD} time={ms} seed={}{sessions}", self.name, self.seed);
        writeln!(
            child.stdin.as_mut().unwrap(),
            "soak endpoints={endpoints} ca=ca.pem token_file=worker.token {fields}"
        )
        .unwrap();
    }

    /// Lets a library be idle after its next `done`.
    pub(super) fn wind_down(&mut self) {
        self.end_us = None;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.is_idle
    }

    pub(super) fn is_library(&self) -> bool {
        matches!(self.kind, ClientKind::Library(_))
    }

    pub(super) fn vitals(&self) -> Option<Vitals> {
        Vitals::of(self.process.as_ref()?.0.id())
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(OwnedProcess(child)) = &self.process {
            kill_process(Pid::from_child(child), signal).unwrap();
        }
    }

    /// The whole lines that it has printed since the last call. Fails if it has ended by itself.
    pub(super) fn new_reports(&mut self) -> Vec<String> {
        let ended = self.process.as_mut().and_then(|process| process.0.try_wait().unwrap());
        assert!(ended.is_none(), "the client {0} has ended with {ended:?}: see {0}-errors.log", self.name);
        self.reports.read_to_string(&mut self.unread).unwrap();
        let rest = self.unread.split_off(self.unread.rfind('\n').map_or(0, |last| last + 1));
        let lines = std::mem::replace(&mut self.unread, rest);
        if lines.ends_with("done\n") {
            self.ask_to_work();
        }
        lines.lines().filter(|line| *line != "done").map(str::to_owned).collect()
    }
}
