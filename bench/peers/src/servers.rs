//! Starts, measures and stops the server processes of a system.
//!
//! Only processes that were started here are signalled, and they end with the benchmark.

use crate::usage::Usage;
use crate::zones::Zones;
use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Where three nodes run.
#[derive(Clone, Copy)]
pub(crate) struct Site<'a> {
    /// For their data and logs.
    pub(crate) directory: &'a Path,
    /// Without zones they run on loopback, and on any processor.
    pub(crate) zones: Option<&'a Zones>,
}

impl Site<'_> {
    /// Where each node listens for clients, and where for the other nodes.
    pub(crate) fn addresses(self) -> anyhow::Result<[[SocketAddr; 3]; 2]> {
        let [a, b, c, d, e, f] = free_ports()?;
        let host = |node| self.zones.map_or(Ipv4Addr::LOCALHOST, |_| Zones::address(node));
        Ok([[a, b, c], [d, e, f]].map(|ports| std::array::from_fn(|node| (host(node), ports[node]).into())))
    }

    /// The command that runs a node's program.
    pub(crate) fn command(self, node: usize, program: &Path) -> Command {
        self.zones.map_or_else(|| Command::new(program), |zones| zones.command(node, program))
    }
}

/// Some processes, and what they used.
#[derive(Debug, Default)]
pub(crate) struct Servers {
    children: Vec<Child>,
}

impl Servers {
    /// Starts one more; what it prints goes to `log`.
    pub(crate) fn start(&mut self, command: &mut Command, log: &Path) -> anyhow::Result<()> {
        let output = File::create(log).with_context(|| format!("create {}", log.display()))?;
        let child = command
            .stdin(Stdio::null())
            .stdout(output.try_clone().context("share the log")?)
            .stderr(output)
            .spawn()
            .with_context(|| format!("start {}", command.get_program().display()))?;
        self.children.push(child);
        Ok(())
    }

    /// What they have used so far.
    pub(crate) fn usage(&self) -> anyhow::Result<Usage> {
        Usage::of(self.children.iter().map(Child::id))
    }

    /// Sends KILL or STOP to one, and returns when it runs no more.
    pub(crate) fn halt(&self, place: usize, signal: Signal) -> anyhow::Result<()> {
        let process = Pid::from_child(self.children.get(place).context("there is no such process")?);
        kill_process(process, signal).context("signal it")?;
        let halted = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(process), halted).context("wait for it").map(drop)
    }

    /// Asks one to stop, as a supervisor does.
    pub(crate) fn terminate(&self, place: usize) -> anyhow::Result<()> {
        let child = self.children.get(place).context("there is no such process")?;
        kill_process(Pid::from_child(child), Signal::TERM).context("send it TERM")
    }

    /// Ends all that still run.
    fn stop(&mut self) {
        for mut child in self.children.drain(..) {
            // A process that has already ended is no error.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Shows the end of each log in a directory that is about to be removed.
pub(crate) fn show_last_words(directory: &Path) {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path());
    for log in files.filter(|file| file.extension().is_some_and(|extension| extension == "log")) {
        let said = std::fs::read_to_string(&log).unwrap_or_default();
        for line in said.lines().skip(said.lines().count().saturating_sub(5)) {
            eprintln!("{}: {line}", log.file_name().unwrap_or_default().display());
        }
    }
}

/// Ports on loopback that are free now.
pub(crate) fn free_ports<const N: usize>() -> anyhow::Result<[u16; N]> {
    let mut ports = [0; N];
    let mut held = Vec::new();
    for port in &mut ports {
        let listener = TcpListener::bind("127.0.0.1:0").context("find a free port")?;
        *port = listener.local_addr().context("read the port")?.port();
        held.push(listener);
    }
    Ok(ports)
}

/// Retries for up to 60 s, because a server that was just started isn't ready at once.
pub(crate) async fn until<T, F>(what: &str, mut attempt: impl FnMut() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let begun = tokio::time::Instant::now();
    loop {
        match tokio::time::timeout(Duration::from_secs(5), attempt()).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) if begun.elapsed() > Duration::from_secs(60) => {
                return Err(error.context(format!("{what}, in vain for 60 s")));
            }
            Err(_) if begun.elapsed() > Duration::from_secs(60) => bail!("{what}: no answer for 60 s"),
            Ok(Err(_)) | Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
