//! Starts and stops the processes of a dev-cluster, and writes their pid files. No node outlives this process.

use super::layout::{Layout, NodeLayout};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::serving::next_stop;
use kunci_server::signals::Signals;
use kunci_supervision::parent::{PARENT_VARIABLE, die_with};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::Command;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

/// How long a node may take to stop. It needs less to hand over leadership, send its last answers and close its log.
const STOP_WITHIN: Duration = Duration::from_secs(20);

/// The nodes that run.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    running: BTreeMap<usize, Running>,
    ends: JoinSet<(usize, io::Result<ExitStatus>)>,
}

#[derive(Debug)]
struct Running {
    id: u32,
    /// The task that collects the process. It runs on this thread, so the id names the node until the task has finished.
    waiting: AbortHandle,
    pid_file: PathBuf,
}

/// A node that has ended.
#[derive(Debug)]
pub(super) struct EndedNode {
    /// The node's number, from 0.
    pub(super) index: usize,
    /// Its exit code or the signal that ended it.
    pub(super) how: String,
}

impl Nodes {
    /// Starts a node. It is killed when this process ends, however that is.
    pub(super) fn start(&mut self, layout: &Layout, node: &NodeLayout) -> Result<(), Failure> {
        let failed = |what: &str, error: &io::Error| {
            Failure::new(Exit::Refused, format!("start node-{}: {what}: {error}", node.index))
        };
        let log = File::options().create(true).append(true).open(node.log());
        let log = log.map_err(|error| failed("open its log", &error))?;
        let mut command = command(node).map_err(|error| failed("find this program", &error))?;
        command.args(layout.replication_arguments());
        command.stdout(log.try_clone().map_err(|error| failed("open its log", &error))?).stderr(log);
        let mut child = command.spawn().map_err(|error| failed("start the process", &error))?;
        let id = child.id().unwrap_or_default();
        let pid_file = node.pid_file();
        write_whole(&pid_file, &format!("{id}\n")).map_err(|error| failed("write its pid file", &error))?;
        let index = node.index;
        let waiting = self.ends.spawn(async move { (index, child.wait().await) });
        self.running.insert(index, Running { id, waiting, pid_file });
        Ok(())
    }

    /// How many nodes run.
    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    /// Whether this is the process of a node whose end wasn't reported yet.
    pub(super) fn is_one(&self, process: Pid) -> bool {
        self.running
            .values()
            .any(|running| i64::from(running.id) == i64::from(process.as_raw_nonzero().get()))
    }

    /// The process id of a node that runs.
    pub(super) fn process_id(&self, index: usize) -> Option<u32> {
        self.running.get(&index).map(|running| running.id)
    }

    /// Waits for the next node to end; `None` when none runs. May be dropped and called again.
    pub(super) async fn next_end(&mut self) -> Option<EndedNode> {
        loop {
            // This fails only after a panic, and waiting doesn't panic.
            let Ok((index, status)) = self.ends.join_next().await? else { continue };
            if let Some(running) = self.running.remove(&index) {
                // The pid file is removed, because another process may soon get the same id.
                drop(std::fs::remove_file(running.pid_file));
            }
            return Some(EndedNode { index, how: status.map_or_else(|error| error.to_string(), how) });
        }
    }

    /// Stops all nodes: by TERM, then by KILL if that takes too long or a second signal comes.
    pub(super) async fn stop(&mut self, signals: &mut Signals, output: &Output) {
        self.signal(Signal::TERM, output);
        let mut is_graceful = true;
        loop {
            tokio::select! {
                ended = self.next_end() => if ended.is_none() { return },
                () = sleep(STOP_WITHIN), if is_graceful => {
                    output.message(&format!("{} nodes didn't stop within {STOP_WITHIN:?}: killing them", self.running()));
                    is_graceful = false;
                    self.signal(Signal::KILL, output);
                }
                _ = next_stop(signals, output), if is_graceful => {
                    output.message("asked again: killing the nodes that still run");
                    is_graceful = false;
                    self.signal(Signal::KILL, output);
                }
            }
        }
    }

    fn signal(&self, signal: Signal, output: &Output) {
        for (index, running) in &self.running {
            let id = Pid::from_raw(running.id.cast_signed()).filter(|_| !running.waiting.is_finished());
            match id.map_or(Ok(()), |id| kill_process(id, signal)) {
                // A node that has just ended needs no signal.
                Ok(()) | Err(Errno::SRCH) => {}
                Err(why) => {
                    output.message(&format!("can't signal node {index}, process {}: {why}", running.id));
                }
            }
        }
    }
}

fn command(node: &NodeLayout) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("server").arg("--data").arg(node.data());
    command.args(["--listen", &node.address().to_string()]);
    command.args(["--peer", &node.peer().to_string()]);
    command.args(["--zone", &format!("zone-{}", node.index)]);
    command
        .args(["--protocols", &node.protocols.to_string()])
        .args(node.redis_flush.then_some("--redis-flush"));
    command.args(node.redis_redlock.iter().map(|patterns| format!("--redis-redlock={patterns}")));
    command.args(node.redis_service_names.iter().map(|names| format!("--redis-master-names={names}")));
    command.args(["--wait-for-cluster", "--small-tokens"]).stdin(Stdio::null()).kill_on_drop(true);
    // `KUNCI_` variables are removed: settings in the environment are meant for a single node, not for all of them.
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"KUNCI_") {
            command.env_remove(name);
        }
    }
    // Ctrl-C goes to the whole process group. In the group of dev-cluster a node would get the signal twice: from the
    // terminal and from dev-cluster.
    command.process_group(0);
    let parent = getpid();
    command.envs(cfg!(portable).then(|| (PARENT_VARIABLE, parent.to_string())));
    let before_exec = move || die_with(parent);
    #[expect(unsafe_code, reason = "the parent-death signal can only be set by the child itself")]
    // SAFETY: `die_with` makes system calls alone: it allocates nothing, takes no lock, and touches no memory of other
    // threads.
    unsafe {
        command.pre_exec(before_exec);
    }
    Ok(command)
}

fn how(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}

/// Writes a file atomically: a reader finds the whole file or none.
fn write_whole(path: &Path, text: &str) -> io::Result<()> {
    let beside = path.with_extension("new");
    std::fs::write(&beside, text)?;
    std::fs::rename(beside, path)
}
