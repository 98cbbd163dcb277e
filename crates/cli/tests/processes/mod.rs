//! Running a command to its end, and looking at processes from outside.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use tokio::time::Instant;

/// How long a test waits for something before it fails.
const PATIENCE: Duration = Duration::from_secs(20);

/// A run that is over.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs to the end.
pub(crate) fn run(command: &mut Command) -> Ran {
    finish(command.spawn().unwrap())
}

/// Waits for the end. A run that doesn't end is killed, and fails the test.
pub(crate) fn finish(child: Child) -> Ran {
    let id = child.id();
    let (tell, ended) = std::sync::mpsc::channel();
    // The output is read during the run, since it may be more than a pipe holds.
    std::thread::spawn(move || drop(tell.send(child.wait_with_output().unwrap())));
    let Ok(Output { status, stdout, stderr }) = ended.recv_timeout(PATIENCE) else {
        signal(id, "KILL");
        panic!("no end after {PATIENCE:?}: {:?}", ended.recv());
    };
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    Ran { code: status.code(), stdout: text(stdout), stderr: text(stderr) }
}

/// Waits until something is so.
pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let began_at = Instant::now();
    while !is_so() {
        assert!(began_at.elapsed() < PATIENCE, "not so after {PATIENCE:?}: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Sends a signal to one process.
pub(crate) fn signal(pid: u32, name: &str) {
    let status = Command::new("kill").arg(format!("-{name}")).arg(pid.to_string()).status().unwrap();
    assert!(status.success(), "kill -{name} {pid}");
}

/// The process ids in a file, once there are `count` of them.
pub(crate) fn pids(file: &Path, count: usize) -> Vec<u32> {
    let read = || -> Vec<u32> {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        // The last line may not be complete yet.
        let whole = text.rsplit_once('\n').map(|(whole, _)| whole.to_owned()).unwrap_or_default();
        whole.lines().filter_map(|line| line.parse().ok()).collect()
    };
    until("the process ids are written", || read().len() >= count);
    read()
}

/// Whether a process runs. An ended one that waits to be collected doesn't.
pub(crate) fn is_alive(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(')').and_then(|(_, rest)| rest.trim().chars().next());
    !matches!(state, None | Some('Z' | 'X'))
}

/// The binary with these words, split at spaces, and with no other cluster in its environment than this one.
pub(crate) fn kunci(endpoints: Option<&str>, words: &str) -> Command {
    // Under nohup, or in a script's background, signals are ignored from the start; a test's aren't.
    let mut command = Command::new("env");
    command.args(["--default-signal", env!("CARGO_BIN_EXE_kunci")]).args(words.split_whitespace());
    match endpoints {
        Some(endpoints) => command.env("KUNCI_ENDPOINTS", endpoints),
        None => command.env_remove("KUNCI_ENDPOINTS"),
    };
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// A script of two processes that write their ids to a file, and that TERM doesn't end.
pub(crate) fn deaf_pair(file: &Path) -> String {
    let deaf = format!("trap '' TERM; echo $$ >> {}; while :; do sleep 0.02; done", file.display());
    // Without the backslashes the outer shell would put in its own process id for both.
    format!("sh -c \"{}\" & {deaf}", deaf.replace('$', r"\$"))
}

/// A running `kunci exec` whose command has two processes.
pub(crate) struct Supervised {
    pub(crate) wrapper: Child,
    command: Vec<u32>,
}

impl Supervised {
    /// Starts `kunci exec` with a script that writes two process ids to a file, and waits for these.
    pub(crate) fn start(script: impl FnOnce(&Path) -> String, exec: impl FnOnce(&str) -> Command) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pids");
        let wrapper = exec(&script(&file)).spawn().unwrap();
        Self { wrapper, command: pids(&file, 2) }
    }

    /// Whether any process of the command runs.
    pub(crate) fn is_alive(&self) -> bool {
        self.command.iter().any(|pid| is_alive(*pid))
    }

    pub(crate) fn until_dead(&self) {
        until("all processes of the command are dead", || !self.is_alive());
    }
}
