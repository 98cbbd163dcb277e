//! One running program of a holder: starts it as a supervisor would, reads its reports, and sends signals to its processes.

use super::holder::HolderKind;
use super::processes::{self, ProgramProcess};
use super::reports::{ProgramEnd, ProgramReports, monotonic_now};
use super::surroundings::{next_user, shell};
use crate::log::SharedLog;
use crate::proxy::LineProxy;
use anyhow::{Context, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

/// The fields of the command `hold`. The others are only variables of a holder's script.
const HOLD_FIELDS: &str = "way endpoints owner key ttl delay finish wait at_least token_file stubborn child crash fault notice_only";
/// The time from one start of a command to the next.
const RESTART_AFTER: Duration = Duration::from_millis(250);
/// The clocks whose offsets `preload/clocks.c` reads, in the order of its file.
const FALSE_CLOCKS: [&str; 2] = ["wall", "raw"];

pub(super) type ProgramFields = BTreeMap<String, String>;

/// Dropping it kills all its processes.
pub(super) struct HolderProgram<'a> {
    pub(super) holder: &'a HolderKind,
    pub(super) fields: ProgramFields,
    pub(super) proxy: LineProxy,
    pub(super) reports: ProgramReports,
    /// The times from a signal that stops it until `CONT`.
    pub(super) pauses: Vec<Range<Duration>>,
    /// The time from the loss of its lease to the next grant, once that has been read from the history.
    pub(super) closed_for: Option<Duration>,
    /// Its user id, if it has the field `own_user`.
    pub(super) user: Option<u32>,
    directory: PathBuf,
    /// The script, which has become the wrapper or the program. `None` once it has exited.
    process: Option<Child>,
    /// Stays open after that exit, because a driver that has outlived its wrapper would stop at the end of its input.
    input: Option<ChildStdin>,
    started_at: Duration,
    /// Standard output and error, each with its unfinished line.
    outputs: [(BufReader<File>, Vec<u8>); 2],
    log: SharedLog,
}

impl<'a> HolderProgram<'a> {
    pub(super) fn start(
        holder: &'a HolderKind,
        fields: ProgramFields,
        directory: PathBuf,
        proxy: LineProxy,
        log: SharedLog,
    ) -> anyhow::Result<Self> {
        fs::create_dir(&directory)?;
        fs::write(directory.join("clocks"), [0; 8 * FALSE_CLOCKS.len()])?;
        let output =
            |name| File::create_new(directory.join(name)).map(|file| (BufReader::new(file), Vec::new()));
        let outputs = [output("reports")?, output("errors")?];
        let (reports, process, input, started_at) = Default::default();
        let user = fields.contains_key("own_user").then(next_user);
        let mut program = Self {
            holder,
            fields,
            proxy,
            reports,
            pauses: Vec::new(),
            closed_for: None,
            user,
            directory,
            process,
            input,
            started_at,
            outputs,
            log,
        };
        program.spawn()?;
        Ok(program)
    }

    fn spawn(&mut self) -> anyhow::Result<()> {
        let append = |name| File::options().append(true).open(self.directory.join(name));
        let mut command = shell(&self.fields, self.user);
        let script =
            format!("{}\n{}", self.fields.get("sabotage").map_or("", String::as_str), self.holder.command);
        command.args(["-c", &script]).current_dir(&self.directory).process_group(0);
        command.envs(&self.fields).env("directory", &self.directory);
        command.stdin(Stdio::piped()).stdout(append("reports")?).stderr(append("errors")?);
        let process = self.process.insert(command.spawn().context("start sh")?);
        self.started_at = monotonic_now();
        let field =
            |name| Some(format!(" {name}={}", utf8_percent_encode(self.fields.get(name)?, NON_ALPHANUMERIC)));
        let line = format!("hold{}\n", HOLD_FIELDS.split(' ').filter_map(field).collect::<String>());
        // A wrapper takes the fields from its variables, and may have exited already.
        let _ = process.stdin.as_mut().context("sh has no input")?.write_all(line.as_bytes());
        Ok(())
    }

    /// Reads what is new, and handles an exit.
    pub(super) fn update(&mut self) -> anyhow::Result<()> {
        let exit = self.process.as_mut().map(Child::try_wait).transpose()?.flatten();
        for (file, bytes) in &mut self.outputs {
            while file.read_until(b'\n', bytes)? > 0 && bytes.ends_with(b"\n") {
                let line = String::from_utf8_lossy(bytes).trim_end().to_owned();
                bytes.clear();
                self.reports.add(&line);
                if !["working ", "asking ", "retrying "].iter().any(|frequent| line.starts_with(frequent)) {
                    self.log.note(&line);
                }
            }
        }
        let (Some(exit), now) = (exit, monotonic_now()) else { return Ok(()) };
        let end = match (exit.code(), self.reports.started) {
            (Some(code), None) if self.holder.retry_codes.contains(&code) => {
                return if now < self.started_at + RESTART_AFTER { Ok(()) } else { self.spawn() };
            }
            (Some(0), None) => ProgramEnd::Done,
            (Some(0), Some(_)) => ProgramEnd::Ok,
            (code, _) => ProgramEnd::Exit(code),
        };
        self.log.note(&exit.to_string());
        self.reports.end(now, end);
        self.input = self.process.take().and_then(|process| process.stdin);
        Ok(())
    }

    /// Creates a file for which the program waits.
    pub(super) fn create(&self, name: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.directory.join(name), "")?)
    }

    /// Sends a signal, by its name, to the process that was started: the wrapper, if there is one.
    pub(super) fn signal(&mut self, name: &str) -> anyhow::Result<()> {
        let pid = self.first_process()?;
        let sent = Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status()?;
        match name {
            "STOP" | "TSTP" | "TTIN" | "TTOU" => self.record_signal(Signal::STOP),
            "CONT" => self.record_signal(Signal::CONT),
            _ => {}
        }
        sent.success().then_some(()).with_context(|| format!("send the signal {name}"))
    }

    pub(super) fn first_process(&self) -> anyhow::Result<u32> {
        let started = self.process.as_ref().context("the program has exited")?.id();
        if !self.fields.contains_key("own_pids") {
            return Ok(started);
        }
        let is_first =
            |one: &ProgramProcess| one.is_child_of(started) && one.status("NSpid").is_ok_and(|id| id != 1);
        Ok(self.processes().into_iter().find(is_first).context("the program has exited")?.id)
    }

    /// Kills the wrapper, its reapers and a waiting hook so that none of them can react, and starts the wrapper again.
    pub(super) fn restart(&mut self) -> anyhow::Result<()> {
        let (first, mut processes) = (self.first_process()?, self.processes());
        processes.retain(|one| one.id == first || one.is_named_reaper());
        // Children die first, since a parent's death wakes a stopped process whose group it leaves orphaned.
        processes.sort_by_cached_key(|one| (one.id == first, one.is_child_of(first)));
        for signal in [Signal::STOP, Signal::KILL] {
            for process in &processes {
                process.signal(signal);
            }
        }
        self.process.as_mut().map(Child::wait).transpose()?;
        self.spawn()
    }

    /// Sets one of the program's own clocks off by so many seconds.
    pub(super) fn set_clock(&self, clock: &str, seconds: i64) -> anyhow::Result<()> {
        let index = FALSE_CLOCKS.iter().position(|name| *name == clock).context("expected wall or raw")?;
        let libraries = fs::read_to_string(format!("/proc/{}/maps", self.first_process()?))?;
        ensure!(
            libraries.contains("clocks.so"),
            "the program has true clocks: it needs `preload=clocks` and dynamic linking"
        );
        let file = File::options().write(true).open(self.directory.join("clocks"))?;
        Ok(file.write_all_at(&seconds.to_ne_bytes(), 8 * u64::try_from(index)?)?)
    }

    pub(super) fn processes(&self) -> Vec<ProgramProcess> {
        processes::find(&self.directory)
    }

    /// Sends a signal to all its processes, and returns their number.
    pub(super) fn signal_all(&mut self, signal: Signal) -> usize {
        let count = self.processes().iter().filter(|process| process.signal(signal)).count();
        self.record_signal(signal);
        count
    }

    fn record_signal(&mut self, signal: Signal) {
        let now = monotonic_now();
        if signal == Signal::STOP {
            self.pauses.push(now..Duration::MAX);
        } else if signal == Signal::CONT {
            self.pauses.iter_mut().for_each(|pause| pause.end = pause.end.min(now));
        }
    }
}

impl Drop for HolderProgram<'_> {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill().and_then(|()| process.wait());
        }
        // The second pass finds a child that was being started during the first.
        if self.signal_all(Signal::KILL) > 0 {
            self.signal_all(Signal::KILL);
        }
    }
}
