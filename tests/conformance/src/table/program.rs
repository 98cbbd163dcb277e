//! One running program of a holder: starts it as a supervisor would, reads its reports, and sends signals to its processes.

use super::holder::HolderKind;
use super::reports::{ProgramEnd, ProgramReports, monotonic_now};
use crate::log::SharedLog;
use crate::proxy::LineProxy;
use anyhow::Context;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

/// The fields of the command `hold`. The others are only variables of a holder's script.
const HOLD_FIELDS: &str =
    "way endpoints owner key ttl delay finish wait at_least token_file stubborn child crash";
/// The time from one start of a command to the next.
const RESTART_AFTER: Duration = Duration::from_millis(250);

pub(super) type ProgramFields = BTreeMap<String, String>;

/// Dropping it kills all its processes.
pub(super) struct HolderProgram<'a> {
    pub(super) holder: &'a HolderKind,
    pub(super) fields: ProgramFields,
    pub(super) proxy: LineProxy,
    pub(super) reports: ProgramReports,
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
        let output =
            |name| File::create_new(directory.join(name)).map(|file| (BufReader::new(file), Vec::new()));
        let outputs = [output("reports")?, output("errors")?];
        let (reports, process, input, started_at) = Default::default();
        let mut program =
            Self { holder, fields, proxy, reports, directory, process, input, started_at, outputs, log };
        program.spawn()?;
        Ok(program)
    }

    fn spawn(&mut self) -> anyhow::Result<()> {
        let append = |name| File::options().append(true).open(self.directory.join(name));
        let mut command = Command::new("sh");
        command.args(["-c", &self.holder.command]).current_dir(&self.directory).process_group(0);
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
            _ => ProgramEnd::Error("exit".to_owned()),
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
    pub(super) fn signal(&self, name: &str) -> anyhow::Result<()> {
        let pid = self.process.as_ref().context("the program has exited")?.id();
        let sent = Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status()?;
        sent.success().then_some(()).with_context(|| format!("send the signal {name}"))
    }

    /// Sends a signal to all its processes, and returns their number. They are found by a variable that they inherit, since they
    /// may have left their parent, their group and their session.
    pub(super) fn signal_all(&self, signal: Signal) -> usize {
        let variable = format!("directory={}", self.directory.display());
        let send = |entry: fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            // The descriptor comes first, so the id can't pass to another process after the check.
            let process = pidfd_open(pid, PidfdFlags::empty()).ok()?;
            let variables = fs::read(entry.path().join("environ")).ok()?;
            variables.split(|byte| *byte == 0).find(|found| *found == variable.as_bytes())?;
            pidfd_send_signal(process, signal).ok()
        };
        fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(send).count()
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
