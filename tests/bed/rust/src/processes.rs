//! Running a command to its end, and looking at processes from outside.

pub use crate::until;

use crate::{HANG, until_some};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use std::borrow::BorrowMut;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use tempfile::TempDir;

/// The result of a command that has exited.
#[derive(Debug)]
pub struct Ran {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs to the end.
pub fn run(command: &mut Command) -> Ran {
    finish(command.spawn().unwrap())
}

/// Closes the child's input if that is a pipe, and waits for the end. A run that doesn't end is killed, and fails the test.
pub fn finish(child: Child) -> Ran {
    let id = child.id();
    let (tell, ended) = std::sync::mpsc::channel();
    // The output is read during the run, since it may be more than a pipe holds.
    std::thread::spawn(move || drop(tell.send(child.wait_with_output().unwrap())));
    let Ok(Output { status, stdout, stderr }) = ended.recv_timeout(HANG) else {
        signal(id, "KILL");
        panic!("no end after {HANG:?}: {:?}", ended.recv());
    };
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    Ran { code: status.code(), stdout: text(stdout), stderr: text(stderr) }
}

/// A running command whose output can be read meanwhile. Dropping it kills the process, and shows its output if the test is failing.
pub struct Background {
    process: Child,
    directory: TempDir,
}

impl Background {
    /// Starts the command. Its input stays open until [`Background::finish`], so `cat` runs for as long as a test needs it.
    pub fn start(mut command: impl BorrowMut<Command>) -> Self {
        let directory = crate::tempdir();
        let log = File::create(directory.path().join("log")).unwrap();
        let command = command.borrow_mut().stdin(Stdio::piped()).stdout(log.try_clone().unwrap()).stderr(log);
        Self { process: command.spawn().unwrap(), directory }
    }

    /// Both of its outputs so far.
    pub fn said(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.directory.path().join("log")).unwrap()).into_owned()
    }

    /// Waits for a whole line with this text, and returns all whole lines so far. Fails if the process ends without that line.
    #[track_caller]
    pub fn until_said(&self, text: &str) -> String {
        let lines = until_some(text, || {
            let (has_ended, mut lines) = (self.has_ended(), self.said());
            lines.truncate(lines.rfind('\n').map_or(0, |last| last + 1));
            (has_ended || lines.contains(text)).then_some(lines)
        });
        assert!(lines.contains(text), "the process ended without a line with {text:?}");
        lines
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    pub fn signal(&self, name: &str) {
        signal(self.id(), name);
    }

    /// Waits for its end, and returns its exit code.
    #[track_caller]
    pub fn wait(&mut self) -> Option<i32> {
        until_some("the process ends", || self.process.try_wait().unwrap()).code()
    }

    /// Closes its input, and waits for its end.
    #[track_caller]
    pub fn finish(&mut self) -> Option<i32> {
        drop(self.process.stdin.take());
        self.wait()
    }

    /// Like [`Background::finish`], and expects this exit code, and this text in its output.
    #[track_caller]
    pub fn exits(mut self, code: i32, message: &str) {
        assert_eq!(self.finish(), Some(code));
        assert!(self.said().contains(message), "the process didn't say {message:?}");
    }

    fn has_ended(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(Pid::from_child(&self.process)), options), Ok(None))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        drop((self.process.kill(), self.process.wait()));
        if std::thread::panicking() {
            eprintln!("process {} said:\n{}", self.id(), self.said());
        }
    }
}

/// Sends a signal to one process.
pub fn signal(pid: u32, name: &str) {
    // The shell's own `kill`: a small system has no program of that name.
    let status = Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status().unwrap();
    assert!(status.success(), "kill -{name} {pid}");
}

/// The process ids in a file, once there are `count` of them.
pub fn pids(file: &Path, count: usize) -> Vec<u32> {
    let read = || -> Vec<u32> {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        // The last line may not be complete yet.
        let whole = text.rsplit_once('\n').map(|(whole, _)| whole.to_owned()).unwrap_or_default();
        whole.lines().filter_map(|line| line.parse().ok()).collect()
    };
    until("the process ids are written", || read().len() >= count);
    read()
}

/// Whether a process runs. A zombie counts only while it has other threads, which keep its files open and locked.
pub fn is_alive(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(')').and_then(|(_, rest)| rest.trim().chars().next());
    !matches!(state, None | Some('Z' | 'X'))
        || std::fs::read_dir(format!("/proc/{pid}/task")).is_ok_and(|threads| threads.flatten().count() > 1)
}

/// The `kunci` binary with these arguments, split at spaces. `KUNCI_ENDPOINTS` is set to `endpoints`, or removed.
pub fn kunci(endpoints: Option<&str>, words: &str) -> Command {
    // Under nohup, or in a script's background, a process inherits ignored signals. `env` resets them to their defaults.
    let mut command = Command::new("env");
    command.args(["--default-signal", crate::program()]).args(words.split_whitespace());
    match endpoints {
        Some(endpoints) => command.env("KUNCI_ENDPOINTS", endpoints),
        None => command.env_remove("KUNCI_ENDPOINTS"),
    };
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// A script of two processes that write their ids to a file, and that TERM doesn't end.
pub fn deaf_pair(file: &Path) -> String {
    let deaf = format!("trap '' TERM; echo $$ >> {}; while :; do sleep 0.02; done", file.display());
    // Without the backslashes the outer shell would put in its own process id for both.
    format!("sh -c \"{}\" & {deaf}", deaf.replace('$', r"\$"))
}

/// A running `kunci exec` whose command has two processes.
pub struct Supervised {
    pub wrapper: Child,
    command: Vec<u32>,
}

impl Supervised {
    /// Starts `kunci exec` with a script that writes two process ids to a file, and waits for these.
    pub fn start(script: impl FnOnce(&Path) -> String, exec: impl FnOnce(&str) -> Command) -> Self {
        let directory = crate::tempdir();
        let file = directory.path().join("pids");
        let wrapper = exec(&script(&file)).spawn().unwrap();
        Self { wrapper, command: pids(&file, 2) }
    }

    /// Whether any process of the command runs.
    pub fn is_alive(&self) -> bool {
        self.command.iter().any(|pid| is_alive(*pid))
    }

    pub fn until_dead(&self) {
        until("all processes of the command are dead", || !self.is_alive());
    }
}

/// Runs a client program in a directory with the files of `kunci cert`.
pub fn in_directory(directory: &Path, program: &str, arguments: &str, input: &str) -> (Option<i32>, String) {
    let mut command = Command::new(program);
    command.args(arguments.split_whitespace()).current_dir(directory).stdin(Stdio::piped());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    // Both at once: a program whose output fills its pipe reads no more input.
    let output = std::thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(input.as_bytes()).unwrap());
        child.wait_with_output().unwrap()
    });
    let words = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&words).into_owned())
}
