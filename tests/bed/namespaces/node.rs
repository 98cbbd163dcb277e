//! One node: a real `kunci server` process in a namespace, with its log, and its data on a disk of its own in memory.

use super::{DiskFault, SlowDisk, address, command, slow_disk};
use kunci_harness::node::{Node as Process, tolerate_slowness};
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::until;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

/// The size of a node's disk. It takes only as much memory as its files need.
const DISK_KIB: u64 = 1 << 20;

/// A node that can be started, stopped and started again. Changes of its settings hold from the next start on.
pub(crate) struct Node {
    number: usize,
    namespace: String,
    /// Dropped before its disk.
    process: Option<Process>,
    is_paused: bool,
    disk: SmallDisk,
    log: PathBuf,
    program: PathBuf,
    settings: Vec<String>,
    has_default_timeouts: bool,
    certificates: Option<PathBuf>,
    /// The file with the offset of its false wall clock, which libfaketime reads whenever the node reads that clock.
    clock: Option<PathBuf>,
}

impl Node {
    pub(super) fn new(number: usize, namespace: String, directory: &Path) -> Self {
        let own = directory.join(format!("node-{number}"));
        std::fs::create_dir(&own).unwrap();
        Self {
            number,
            namespace,
            process: None,
            is_paused: false,
            disk: SmallDisk::mount(&own, DISK_KIB.try_into().unwrap()),
            log: own.with_extension("log"),
            program: kunci_harness::program().into(),
            settings: Vec::new(),
            has_default_timeouts: false,
            certificates: None,
            clock: None,
        }
    }

    /// Its number in the test, from 1.
    pub(crate) fn number(&self) -> usize {
        self.number
    }

    /// Its process id, while it runs.
    pub(crate) fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
    }

    /// Where the other members reach it, as an operator names it.
    pub(crate) fn peer(&self) -> String {
        format!("{}:7401", address(self.number).ip())
    }

    /// Its data directory.
    pub(crate) fn data(&self) -> &Path {
        &self.disk.path
    }

    /// Its whole log.
    pub(crate) fn words(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Gives it more settings.
    pub(crate) fn set(&mut self, settings: &[&str]) {
        self.settings.extend(settings.iter().map(|setting| (*setting).to_owned()));
    }

    /// Gives it the product's timeouts instead of the fixtures' long ones. A busy machine may then cause an election at any time.
    pub(crate) fn use_default_timeouts(&mut self) {
        self.has_default_timeouts = true;
    }

    /// Turns TLS and access control on, with the files that `kunci cert cluster` has made in this directory.
    pub(crate) fn secure(&mut self, certificates: PathBuf) {
        self.certificates = Some(certificates);
    }

    /// Gives it another program.
    pub(crate) fn set_program(&mut self, program: impl Into<PathBuf>) {
        self.program = program.into();
    }

    /// Gives it a wall clock that [`Self::shift_clock`] can set. Its monotonic clocks are left alone.
    pub(crate) fn use_false_clock(&mut self) {
        std::fs::write(self.clock.insert(self.log.with_extension("time")), "+0\n").unwrap();
    }

    /// Sets the offset of its false wall clock, while it runs.
    pub(crate) fn shift_clock(&mut self, seconds: i64) {
        let libraries = std::fs::read_to_string(format!("/proc/{}/maps", self.running().pid())).unwrap();
        assert!(libraries.contains("libfaketime"), "the node has no false clock: is its program static?");
        let next = self.log.with_extension("next");
        std::fs::write(&next, format!("{seconds:+}\n")).unwrap();
        std::fs::rename(next, self.clock.as_ref().unwrap()).unwrap();
    }

    /// Starts it, and doesn't wait for it.
    pub(crate) fn start(&mut self) {
        assert!(self.process.is_none(), "node {} runs already", self.number);
        let (mut command, listen) = (command("nsenter"), address(self.number));
        command.args([&format!("--net={}", self.namespace), "env"]);
        if let Some(clock) = &self.clock {
            command.arg(format!("LD_PRELOAD={}", false_time_library().display()));
            command.arg(format!("FAKETIME_TIMESTAMP_FILE={}", clock.display()));
            command.args(["FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_DONT_RESET=1"]);
        }
        command.arg(&self.program).args(["server", "--data"]).arg(self.data());
        command.args(["--listen", &listen.to_string(), "--peer", &self.peer()]).args(&self.settings);
        match &self.certificates {
            Some(directory) => {
                command.current_dir(directory).arg(format!("--config={}/kunci.toml", listen.ip()))
            }
            None => command.args(["--without-tls", "--without-access"]),
        };
        // The user's own settings must not reach this node.
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("KUNCI_")) {
            command.env_remove(name);
        }
        if !self.has_default_timeouts {
            tolerate_slowness(&mut command);
        }
        (self.process, self.is_paused) = (Some(Process::start(&mut command, listen, &self.log)), false);
    }

    fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("the node runs")
    }

    /// Waits until it answers HTTP.
    pub(crate) fn wait_answering(&mut self) {
        self.running().until("the node answers", |process| process.call("GET", "/livez", None).is_ok());
    }

    /// Waits until it answers requests about locks.
    pub(crate) fn wait_ready(&mut self) {
        self.running().until_ready();
    }

    /// Whether it runs and isn't paused.
    pub(crate) fn is_answering(&self) -> bool {
        self.process.is_some() && !self.is_paused
    }

    /// Freezes it, as a stalled machine would be.
    pub(crate) fn pause(&mut self) {
        self.running().signal("STOP");
        self.is_paused = true;
    }

    /// Resumes it if it is paused, and starts it if it was killed or stopped.
    pub(crate) fn go_on(&mut self) {
        self.must_not_have_ended();
        match (&self.process, std::mem::take(&mut self.is_paused)) {
            (None, _) => self.start(),
            (Some(process), true) => process.signal("CONT"),
            (Some(_), false) => {}
        }
    }

    /// Kills it, as a power cut would, and waits for its end.
    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Asks it to stop, and waits for its end.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        self.running().signal("TERM");
        self.process.take().unwrap().wait()
    }

    /// Its exit status, if it has ended by itself. It can then be started again.
    pub(crate) fn take_exit(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.ended().inspect(|_| self.process = None)
    }

    /// Fails if it has ended by itself.
    pub(crate) fn must_not_have_ended(&mut self) {
        let ended = self.take_exit();
        assert!(ended.is_none(), "node {} ended by itself: {ended:?}\n{}", self.number, self.words());
    }

    /// Deletes all its data.
    pub(crate) fn wipe(&mut self) {
        assert!(self.process.is_none(), "node {} runs: its data is in use", self.number);
        for entry in std::fs::read_dir(self.data()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }.unwrap();
        }
    }

    /// How many KiB its files take.
    pub(crate) fn used_kib(&self) -> u64 {
        let state = rustix::fs::statvfs(self.data()).unwrap();
        ((state.f_blocks - state.f_bfree) * state.f_frsize) >> 10
    }

    /// Shrinks its disk until only this many KiB are free.
    pub(crate) fn fill_disk(&self, kib_left: u64) {
        // The kernel refuses the size if the files have outgrown it meanwhile. A size of 0 would mean no limit.
        until("the disk shrinks", || self.resize_disk((self.used_kib() + kib_left).max(1)));
    }

    /// Gives its disk the full size again.
    pub(crate) fn free_disk(&self) {
        assert!(self.resize_disk(DISK_KIB));
    }

    fn resize_disk(&self, kib: u64) -> bool {
        let mut mount = Command::new("mount");
        mount.args(["-o", &format!("remount,size={kib}k")]).arg(self.data());
        mount.output().unwrap().status.success()
    }

    /// Whether it runs and has opened a log, as [`Self::spoil_disk`] requires.
    pub(crate) fn has_log(&self) -> bool {
        self.process_id().is_some_and(|process| !slow_disk::log_threads(process).is_empty())
    }

    /// Makes its log's disk slow or failing, until the returned value is dropped.
    pub(crate) fn spoil_disk(&mut self, fault: DiskFault) -> SlowDisk {
        SlowDisk::of(self.running().pid(), fault, &self.log.with_extension("strace.log"))
    }
}

/// The library that `faketime` preloads, wherever this architecture has it.
fn false_time_library() -> PathBuf {
    let directories = std::fs::read_dir("/usr/lib").unwrap().flatten();
    let mut libraries = directories.map(|directory| directory.path().join("faketime/libfaketimeMT.so.1"));
    libraries.find(|library| library.is_file()).expect("this test needs the package libfaketime")
}
