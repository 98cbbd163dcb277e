//! Runs a driver, which is a process that uses the library under test, and exchanges lines with it.

use crate::log::SharedLog;
use crate::nodes::send_signal;
use anyhow::{Context, ensure};
use rustix::process::Signal;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A running driver. Dropping it kills the process.
pub(crate) struct Driver {
    process: Child,
    input: ChildStdin,
    output: mpsc::UnboundedReceiver<String>,
    log: SharedLog,
}

impl Driver {
    /// Starts a shell command. Its standard error goes to the log.
    pub(crate) fn start(command: &str, log: SharedLog) -> anyhow::Result<Self> {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("exec {command}")).kill_on_drop(true);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = shell.spawn().with_context(|| format!("start `{command}`"))?;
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
        let errors = log.clone();
        tokio::spawn(async move {
            while let Ok(Some(line)) = stderr.next_line().await {
                errors.note(&format!("! {line}"));
            }
        });
        Ok(Self { process, input, output, log })
    }

    /// Sends a command and returns the answer.
    pub(crate) async fn ask(&mut self, command: &str, within: Duration) -> anyhow::Result<String> {
        self.send(command).await?;
        let answer = self.read(within).await?;
        self.log.note(&format!("< {answer}"));
        Ok(answer)
    }

    pub(crate) async fn send(&mut self, command: &str) -> anyhow::Result<()> {
        self.log.note(&format!("> {command}"));
        self.input.write_all(format!("{command}\n").as_bytes()).await.context("the driver has ended")
    }

    pub(crate) async fn read(&mut self, within: Duration) -> anyhow::Result<String> {
        let line = timeout(within, self.output.recv()).await.ok();
        line.with_context(|| format!("no answer within {within:?}"))?.context("the driver has ended")
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        send_signal(&self.process, signal)
    }

    /// Kills the process. Fails if it has ended by itself, as after a crash in the background.
    pub(crate) async fn kill(mut self) -> anyhow::Result<()> {
        ensure!(self.process.try_wait()?.is_none(), "the driver has ended");
        Ok(self.process.kill().await?)
    }
}
