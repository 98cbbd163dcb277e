//! Every command in docs/operations.md, docs/lost-quorum.md and docs/security.md runs and says what the page shows.
//!
//! All machines of the page are simulated on this one: 10.N.0.1 is 127.0.N.1 here, each machine has its own directory, and
//! `kunci server` runs until the page stops it.

use crate::helpers::until_seen;
use crate::shell;
use kunci_harness::console::{Step, is_as_shown, steps};
use kunci_harness::processes::Background;
use kunci_harness::{HANG, tempdir};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tokio::time::Instant;

/// A secured node from single files, with which the examples of docs/security.md go on.
const SECURED: &str = "```console
$ kunci cert ca
$ kunci cert node 1 --host 10.5.0.1
$ (umask 077; head -c 32 /dev/urandom | base64 >node.token)
$ scp ca.pem node-1.pem node-1.key node.token db5:
db5$ kunci server --listen 10.5.0.1:7400 --peer 10.5.0.1:7401 --tls-cert node-1.pem --tls-key node-1.key \
    --peer-ca ca.pem --peer-cert node-1.pem --peer-key node-1.key --node-token-file node.token
$ export KUNCI_CA_FILE=ca.pem
$ export KUNCI_ENDPOINTS=10.5.0.1:7400
$ kunci cluster init --access-token-file node.token --admin-token-file admin.token
$ export KUNCI_ACCESS_TOKEN_FILE=admin.token
```";

/// All machines of the page.
struct Machines {
    directory: tempfile::TempDir,
    servers: BTreeMap<String, Background>,
    /// The variables that the operator's shell has set.
    variables: BTreeMap<String, String>,
}

impl Machines {
    fn directory_of(&self, machine: &str) -> PathBuf {
        let directory = self.directory.path().join(if machine.is_empty() { "operator" } else { machine });
        std::fs::create_dir_all(&directory).unwrap();
        directory
    }

    /// Lets a command run on a machine.
    fn on(&self, machine: &str, mut command: Command) -> Command {
        // The page's addresses are loopback here, and a node on loopback would form a cluster of its own.
        command.current_dir(self.directory_of(machine)).env("KUNCI_WAIT_FOR_CLUSTER", "true");
        if machine.is_empty() {
            command.envs(&self.variables);
        }
        command
    }

    /// Runs a command of the page, and returns its output.
    fn run(&mut self, step: &Step<'_>) -> String {
        let command = here(step.command);
        if command.starts_with("kunci server ") {
            self.start(step.machine, &command);
            return String::new();
        }
        // Run as it stands, the command would stop the nodes of all machines and of other tests.
        if let Some(signal) =
            command.strip_suffix(" -f '^kunci server'").and_then(|kill| kill.strip_prefix("pkill -"))
        {
            self.stop(step.machine, signal);
            return String::new();
        }
        if let Some((files, machine)) =
            command.strip_prefix("scp ").and_then(|copy| copy.strip_suffix(':')?.rsplit_once(' '))
        {
            for file in files.split(' ') {
                std::fs::copy(
                    self.directory_of(step.machine).join(file),
                    self.directory_of(machine).join(file),
                )
                .unwrap();
            }
            return String::new();
        }
        let assigned = command.strip_prefix("export ").unwrap_or(&command).split_once('=');
        if let Some((name, value)) =
            assigned.filter(|(name, _)| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'))
        {
            let value = self.output(step.machine, &format!("printf %s {value}"));
            assert!(!value.contains("//10."), "{value} isn't on this machine");
            self.variables.insert(name.to_owned(), value);
            return String::new();
        }
        // A busy machine causes true warnings, such as of slow syncs.
        let output = there(&self.output(step.machine, &command));
        output.lines().filter(|line| !line.starts_with("warning: ")).collect::<Vec<_>>().join("\n")
    }

    fn output(&self, machine: &str, command: &str) -> String {
        let output = self.on(machine, shell::script(&format!("exec 2>&1; {command}"))).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(
            output.status.success(),
            "`{command}` fails with {}:\n{text}\n{}",
            output.status,
            self.logs()
        );
        text.trim_end().to_owned()
    }

    fn start(&mut self, machine: &str, command: &str) {
        let server = Background::start(&mut self.on(machine, shell::service(command)));
        let http: SocketAddr = word_after(command, "--listen").parse().unwrap();
        until_seen("the node listens", || server.said(), |_| TcpStream::connect(http).is_ok());
        assert!(self.servers.insert(machine.to_owned(), server).is_none(), "{machine} runs a node already");
    }

    fn stop(&mut self, machine: &str, signal: &str) {
        let mut server = self.servers.remove(machine).unwrap();
        server.signal(signal);
        server.wait();
    }

    fn logs(&self) -> String {
        self.servers.iter().map(|(machine, server)| format!("--- {machine}\n{}", server.said())).collect()
    }
}

/// The page's addresses as this test uses them.
fn here(text: &str) -> String {
    (1..=7).fold(text.to_owned(), |text, machine| {
        text.replace(&format!("10.{machine}.0.1"), &format!("127.0.{machine}.1"))
    })
}

/// The reverse: this test's addresses as the page shows them.
fn there(text: &str) -> String {
    (1..=7).fold(text.to_owned(), |text, machine| {
        text.replace(&format!("127.0.{machine}.1"), &format!("10.{machine}.0.1"))
    })
}

fn word_after<'a>(command: &'a str, flag: &str) -> &'a str {
    command.split_once(flag).and_then(|(_, rest)| rest.split_whitespace().next()).unwrap()
}

#[test]
fn every_command_in_operations_does_what_it_shows() {
    let operations = include_str!("../../../docs/operations.md");
    let security = include_str!("../../../docs/security.md").replace("db1:7400", "10.5.0.1:7400");
    // `secured::recovery` runs the section before this one.
    let recovery = include_str!("../../../docs/lost-quorum.md").split_once("\n## With a backup\n");
    // Each part goes on with the machines that the part before has left.
    let parts = [
        ("operations", steps(operations)),
        ("lost-quorum", steps(recovery.unwrap().1)),
        ("security", steps(SECURED)),
        ("security", steps(&security)),
    ];
    let steps: Vec<_> =
        parts.into_iter().flat_map(|(name, part)| part.into_iter().map(move |step| (name, step))).collect();
    assert!(steps.len() >= 60, "only {} commands were found", steps.len());
    assert!(
        Path::new("/proc/net").exists() && TcpListener::bind("127.0.1.1:0").is_ok(),
        "all of 127/8 is loopback on Linux"
    );

    let mut machines =
        Machines { directory: tempdir(), servers: BTreeMap::new(), variables: BTreeMap::new() };
    for (page, step) in &steps {
        let shown = step.shown.join("\n");
        let is_right = |found: &str| shown.is_empty() || is_as_shown(&shown, found);
        let mut found = machines.run(step);
        // A node learns about the others with a delay.
        let began_at = Instant::now();
        while !is_right(&found)
            && step.command.starts_with("kunci cluster status")
            && began_at.elapsed() < HANG
        {
            std::thread::sleep(Duration::from_millis(250));
            found = machines.run(step);
        }
        assert!(
            is_right(&found),
            "docs/{page}.md:{}: `{}` shows\n{shown}\nbut says\n{found}\n{}",
            step.line,
            step.command,
            machines.logs()
        );
    }
}
