//! Runs a driver, which is a process that uses the library under test, and exchanges lines with it.

use crate::log::SharedLog;
use crate::nodes::send_signal;
use anyhow::{Context, ensure};
use kunci_harness::HANG;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::os::fd::OwnedFd;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// The environment variable by which a guardian tells its program about itself.
const GUARD_VARIABLE: &str = "KUNCI_GUARD";

/// A running driver. Dropping it kills the process.
pub(crate) struct Driver {
    /// The driver, or its guardian if it has one.
    process: Child,
    guarded: Option<GuardedProcess>,
    input: ChildStdin,
    output: mpsc::UnboundedReceiver<String>,
    /// The lines that the driver has written to standard error.
    logged: watch::Receiver<Vec<String>>,
    log: SharedLog,
}

/// A driver that is its guardian's child. Dropping it kills the process.
struct GuardedProcess {
    /// The guardian may reap the driver at any time, after which a process id could name another process.
    pidfd: OwnedFd,
    /// The value of `KUNCI_GUARD`.
    guard: String,
}

impl Drop for GuardedProcess {
    fn drop(&mut self) {
        let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
    }
}

impl Driver {
    /// Starts a shell command with these environment variables. Its standard error goes to the log.
    pub(crate) fn start(
        variables: Vec<(&str, String)>,
        command: &str,
        log: SharedLog,
    ) -> anyhow::Result<Self> {
        Self::spawn(
            Command::new("sh").env_remove(GUARD_VARIABLE).envs(variables),
            &format!("exec {command}"),
            log,
        )
    }

    /// The same, as the program of this guardian.
    pub(crate) async fn start_under(
        mut guardian: Command,
        command: &str,
        log: SharedLog,
    ) -> anyhow::Result<Self> {
        let script = format!("echo $$ ${GUARD_VARIABLE}; exec {command}");
        let mut driver = Self::spawn(guardian.arg("sh"), &script, log)?;
        let line = driver.read().await.context("start the guardian")?;
        let (pid, guard) =
            line.split_once(' ').with_context(|| format!("the guardian sets no {GUARD_VARIABLE}"))?;
        let pid = Pid::from_raw(pid.parse()?).context("the driver has no process id")?;
        driver.guarded =
            Some(GuardedProcess { pidfd: pidfd_open(pid, PidfdFlags::empty())?, guard: guard.to_owned() });
        Ok(driver)
    }

    /// Starts a shell command with a copy of this driver's `KUNCI_GUARD`, but not as a descendant of its guardian.
    pub(crate) fn start_beside(&self, command: &str, log: SharedLog) -> anyhow::Result<Self> {
        let guard = &self.guarded.as_ref().context("that client has no guardian")?.guard;
        Self::spawn(Command::new("sh").env(GUARD_VARIABLE, guard), &format!("exec {command}"), log)
    }

    fn spawn(shell: &mut Command, script: &str, log: SharedLog) -> anyhow::Result<Self> {
        shell.arg("-c").arg(script).kill_on_drop(true);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = shell.spawn().with_context(|| format!("start `{script}`"))?;
        let input = process.stdin.take().context("the driver has no input")?;
        let mut stdout = BufReader::new(process.stdout.take().context("the driver has no output")?).lines();
        let mut stderr = BufReader::new(process.stderr.take().context("the driver has no errors")?).lines();
        // Both pipes are read all the time, so that a full pipe never stops a driver.
        let (lines, output) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok(Some(line)) = stdout.next_line().await {
                let _ = lines.send(line);
            }
        });
        let (errors, (written, logged)) = (log.clone(), watch::channel(Vec::new()));
        tokio::spawn(async move {
            while let Ok(Some(line)) = stderr.next_line().await {
                errors.note(&format!("! {line}"));
                written.send_modify(|written| written.push(line));
            }
        });
        Ok(Self { process, guarded: None, input, output, logged, log })
    }

    /// Sends a command, and doesn't wait for the answer.
    pub(crate) async fn tell(&mut self, command: &str) -> anyhow::Result<()> {
        self.log.note(&format!("> {command}"));
        self.input.write_all(format!("{command}\n").as_bytes()).await.context("the driver has ended")
    }

    /// Sends a command and returns the answer.
    pub(crate) async fn ask(&mut self, command: &str) -> anyhow::Result<String> {
        self.tell(command).await?;
        let answer = self.read().await?;
        self.log.note(&format!("< {answer}"));
        Ok(answer)
    }

    async fn read(&mut self) -> anyhow::Result<String> {
        let line = timeout(HANG, self.output.recv()).await.ok();
        line.with_context(|| format!("no answer within {HANG:?}"))?.context("the driver has ended")
    }

    /// How many lines of standard error contain this text.
    pub(crate) fn logged_lines(&self, text: &str) -> usize {
        self.logged.borrow().iter().filter(|line| line.contains(text)).count()
    }

    /// Sends a signal to the driver, never to its guardian.
    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        match &self.guarded {
            Some(driver) => Ok(pidfd_send_signal(&driver.pidfd, signal)?),
            None => send_signal(self.process.id(), signal),
        }
    }

    /// Kills the process. Fails if it has ended by itself, as after a crash in the background. A guardian goes on until
    /// `self` is dropped.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        ensure!(self.process.try_wait()?.is_none(), "the driver has ended");
        if self.guarded.is_some() { self.signal(Signal::KILL) } else { Ok(self.process.kill().await?) }
    }
}
