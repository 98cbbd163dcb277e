//! Work of CI that runs on the processor time that the steps leave.
//!
//! Owns: its priority, its log and its end. Never: what it is, or when it starts.

use crate::run;
use anyhow::{Context, ensure};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// A program that runs only while a processor has nothing else to do. Dropping this ends it.
///
/// Tests wait for leases and timeouts for more than half of their time.
pub(crate) struct Background {
    process: Child,
    words: String,
    log: PathBuf,
}

impl Background {
    /// Starts `command`, whose output goes to `log`.
    pub(crate) fn start(command: &Command, log: PathBuf) -> anyhow::Result<Self> {
        let file = File::create(&log).with_context(|| format!("make {}", log.display()))?;
        let mut idle = Command::new("chrt");
        idle.args(["--idle", "0"]).arg(command.get_program()).args(command.get_args());
        idle.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        if let Some(folder) = command.get_current_dir() {
            idle.current_dir(folder);
        }
        idle.stdin(Stdio::null()).stderr(file.try_clone().context("share the log")?).stdout(file);
        let words = run::words(command);
        let process = idle.spawn().with_context(|| format!("start {}", run::words(&idle)))?;
        println!("--> {words} runs beside the next steps; its progress is in {}", log.display());
        Ok(Self { process, words, log })
    }

    /// Whether it is still at work.
    pub(crate) fn runs(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    /// Waits for its end, and shows what it said.
    pub(crate) fn finish(mut self) -> anyhow::Result<()> {
        let status = self.process.wait().with_context(|| format!("wait for {}", self.words))?;
        let said = fs::read(&self.log).with_context(|| format!("read {}", self.log.display()))?;
        print!("{}", String::from_utf8_lossy(&said));
        ensure!(status.success(), "{} ended with {status}", self.words);
        Ok(())
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_keeps_its_variables_and_its_exit_code_counts() {
        let log = std::env::temp_dir().join(format!("kunci-background-{}.log", std::process::id()));
        let finish = |code: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", "exit $CODE"]).env("CODE", code);
            Background::start(&command, log.clone()).unwrap().finish()
        };

        let (passed, failed) = (finish("0"), finish("3"));

        fs::remove_file(&log).unwrap();
        assert!(passed.is_ok());
        assert!(failed.unwrap_err().to_string().ends_with("ended with exit status: 3"));
    }
}
