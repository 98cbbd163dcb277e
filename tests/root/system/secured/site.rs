//! The machines of docs/secure-cluster.md, each a directory and a loopback address of this one.
//!
//! Commands and their output name them as the page does: `db1` to `db5`, with the ports 7400 and 7401.
//! No systemd runs here, so the nodes are set up without `--systemd`, and [`Site::step`] translates a page's commands for a service.
//! tests/root/packages/services.sh runs the page as it stands.

use super::advice::{commands_in, due_at, section};
use crate::helpers::until_seen;
use crate::shell;
use kunci_harness::console::{Step, is_as_shown, steps};
use kunci_harness::node::tolerate_slowness;
use kunci_harness::processes::Background;
use kunci_harness::{free_base_port, tempdir};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self};
use std::path::PathBuf;
use std::process::Command;

const PAGE: &str = include_str!("../../../../docs/secure-cluster.md");
pub(super) const HOSTS: [&str; 3] = ["db1", "db2", "db3"];
/// The variables of the operator's shell.
const VARIABLES: &str = "export KUNCI_ENDPOINTS=db1:7400,db2:7400,db3:7400 KUNCI_CA_FILE=ca.pem KUNCI_ACCESS_TOKEN_FILE=admin.token";
/// `scp` and `ssh` copy between the directories. [`Site::reload`] takes the place of waiting for the nodes' timers.
const STAND_INS: &str = r#"
scp() { local to=${*: -1}; mkdir -p "$HOME/${to%%:*}"; cp "${@:1:$#-1}" "$HOME/${to/://}"; }
ssh() { [ "${*:2}" = "sudo tar -xmC /etc/kunci" ] && mkdir -p "$HOME/$1/$1" && tar -xm --no-same-owner -C "$HOME/$1/$1"; }
sleep() { :; }"#;

/// The command with its wall clock shifted by so many days.
///
/// The program `faketime` won't do: it fails if a killed process with the same id has left its semaphore behind.
pub(super) fn days_later(days: i32, command: &str) -> String {
    let library = "'/usr/$LIB/faketime/libfaketimeMT.so.1'";
    format!("env LD_PRELOAD={library} FAKETIME={days:+}d FAKETIME_DONT_FAKE_MONOTONIC=1 {command}")
}

pub(super) struct Site {
    pub(super) nodes: BTreeMap<String, Background>,
    /// The advice that the test has yet to follow.
    due: RefCell<BTreeSet<String>>,
    /// The variables and functions of the operator's shell.
    profile: String,
    port: u16,
    home: tempfile::TempDir,
}

impl Site {
    /// Three nodes that wait for a cluster. `name` is the test's name in `advice.txt`.
    pub(super) fn started(name: &str) -> Self {
        let mut site = Self {
            nodes: BTreeMap::new(),
            due: RefCell::new(due_at(name)),
            profile: format!("{VARIABLES}\n{}\n", recipe("Renew the certificates")[0].command),
            port: free_base_port(),
            home: tempdir(),
        };
        site.done("kunci cert cluster db1 db2 db3; for host in db1 db2 db3; do scp -rp $host $host:; done");
        HOSTS.iter().for_each(|host| site.start(host));
        site
    }

    /// The page's cluster.
    pub(super) fn formed(name: &str) -> Self {
        let mut site = Self::started(name);
        site.form();
        site
    }

    /// Forms the cluster by the page's command.
    pub(super) fn form(&mut self) {
        self.step(recipe("Set it up").last().unwrap());
    }

    /// Runs a command of the page, and checks its output.
    pub(super) fn step(&mut self, step: &Step<'_>) {
        if step.command.starts_with("kunci server") {
            return self.start_as(step.machine, step.command);
        }
        match step.command.strip_prefix("sudo systemctl ") {
            Some("start kunci" | "enable --now kunci") => return self.start(step.machine),
            Some("stop kunci") => return self.stop(step.machine),
            Some("restart kunci") => {
                self.stop(step.machine);
                return self.start(step.machine);
            }
            Some(_) | None => {}
        }
        let (said, shown) = (self.done_on(step.machine, &without_service(step)), step.shown.join("\n"));
        assert!(
            is_as_shown(&format!("…{shown}"), &said),
            "`{}` shows\n{shown}\nbut says\n{said}",
            step.command
        );
        if step.command.ends_with("send") {
            self.reload();
        }
    }

    fn here(&self, text: &str) -> String {
        let text = text.replace("cert cluster ", &format!("cert cluster --port {} ", self.port));
        self.names().fold(text, |text, (of_page, real)| text.replace(&of_page, &real))
    }

    fn names(&self) -> impl Iterator<Item = (String, String)> {
        let ports = [0, 1].map(|next| (format!(":{}", 7400 + next), format!(":{}", self.port + next)));
        (1..=5).map(|number| (format!("db{number}"), format!("127.0.60.{number}"))).chain(ports)
    }

    /// The home directory on a machine. The operator's machine has the empty name.
    pub(super) fn directory(&self, machine: &str) -> PathBuf {
        let directory =
            self.home.path().join(if machine.is_empty() { "own".to_owned() } else { self.here(machine) });
        fs::create_dir_all(&directory).unwrap();
        directory
    }

    fn shell(&self, machine: &str, command: &str) -> Background {
        let profile = if machine.is_empty() { &self.profile } else { "" };
        let mut bash = Command::new("bash");
        bash.args(["-ec", &self.here(&format!("{STAND_INS}\n{profile}{command}"))])
            .current_dir(self.directory(machine));
        bash.env("PATH", shell::search_path())
            .envs(["HOME", "XDG_CONFIG_HOME"].map(|name| (name, self.home.path())));
        Background::start(tolerate_slowness(&mut bash))
    }

    /// Starts a program on the operator's machine.
    pub(super) fn spawn(&self, command: &str) -> Background {
        self.shell("", &format!("exec {command}"))
    }

    /// Whether a command succeeds, and its output.
    pub(super) fn run_on(&self, machine: &str, command: &str) -> (bool, String) {
        let mut running = self.shell(machine, command);
        let is_done = running.finish() == Some(0);
        (is_done, self.names().fold(running.said(), |text, (of_page, real)| text.replace(&real, &of_page)))
    }

    #[track_caller]
    pub(super) fn done_on(&self, machine: &str, command: &str) -> String {
        let (is_done, said) = self.run_on(machine, command);
        assert!(is_done, "`{command}` fails:\n{said}");
        said
    }

    #[track_caller]
    pub(super) fn done(&self, command: &str) -> String {
        self.done_on("", command)
    }

    #[track_caller]
    pub(super) fn fails(&self, command: &str) -> String {
        let (is_done, said) = self.run_on("", command);
        assert!(!is_done, "`{command}` succeeds:\n{said}");
        said
    }

    #[track_caller]
    pub(super) fn json(&self, command: &str) -> Value {
        let said = self.run_on("", &format!("{command} --json 2>/dev/null")).1;
        serde_json::from_str(&said).unwrap_or_else(|_| panic!("`{command}` says {said}"))
    }

    /// Repeats a command until its output has `text`.
    #[track_caller]
    pub(super) fn until_says(&self, command: &str, text: &str) -> String {
        until_seen(text, || self.run_on("", command).1, |said| said.contains(text))
    }

    /// Checks that `said` advises this command, with no flag more or less, and counts the advice as followed.
    #[track_caller]
    pub(super) fn advised<'a>(&self, said: &str, command: &'a str) -> &'a str {
        let advice = commands_in(command).remove(0);
        assert!(commands_in(said).contains(&advice), "`{advice}` isn't advised by:\n{said}");
        self.due.borrow_mut().remove(&advice);
        command
    }

    /// Runs a command that `said` advises.
    #[track_caller]
    pub(super) fn follow(&self, said: &str, command: &str) -> String {
        self.done(self.advised(said, command))
    }

    /// Runs the copy that a command has printed, and lets the nodes read their files.
    pub(super) fn copy_as_told(&self, said: &str) {
        self.done(said.lines().find(|line| line.contains(" scp ")).unwrap());
        self.reload();
    }

    pub(super) fn reload(&self) {
        for node in self.nodes.values() {
            let count = || node.said().matches("HUP received").count();
            let before = count();
            node.signal("HUP");
            until_seen("the node reads its files", count, |count| *count > before);
        }
    }

    pub(super) fn start_as(&mut self, machine: &str, command: &str) {
        let node = self.shell(machine, &format!("exec {command}"));
        let said = until_seen("it starts", || node.said(), |said| said.contains("INFO data directory"));
        assert!(self.nodes.insert(machine.to_owned(), node).is_none(), "{said}");
    }

    pub(super) fn start(&mut self, machine: &str) {
        self.start_as(machine, &server(machine));
    }

    pub(super) fn stop(&mut self, machine: &str) {
        let mut node = self.nodes.remove(machine).unwrap();
        node.signal("TERM");
        assert_eq!(node.finish(), Some(0), "{}", node.said());
    }

    /// Waits until the cluster has a leader, and all of its `count` members are healthy.
    #[track_caller]
    pub(super) fn until_healthy(&self, count: usize) -> String {
        let is_so = |said: &String| {
            said.matches(" yes ").count() == count
                && !said.contains("heard of")
                && !said.contains("no leader")
        };
        until_seen("all are healthy", || self.run_on("", "kunci cluster status").1, is_so)
    }

    /// Waits until `doctor` reports `text`, and returns that finding.
    #[track_caller]
    pub(super) fn finding(&self, text: &str) -> String {
        self.until_says("kunci doctor", text).split("\n\n").find(|one| one.contains(text)).unwrap().to_owned()
    }

    /// As [`Self::finding`], for what `cluster status` has to report too.
    #[track_caller]
    pub(super) fn fault(&self, text: &str) -> String {
        self.until_says("kunci cluster status", text);
        self.finding(text)
    }

    /// Waits until `doctor` reaches every member, and no longer reports `text`.
    #[track_caller]
    pub(super) fn until_cured(&self, text: &str) {
        let is_so = |said: &String| {
            said.contains("looked at ") && !said.contains("not_checked") && !said.contains(text)
        };
        until_seen(&format!("no {text}"), || self.run_on("", "kunci doctor").1, is_so);
    }

    /// Runs `work` while a client holds a lock, and checks that the client still renews the same lease afterwards.
    pub(super) fn while_a_lock_is_held(&mut self, work: impl FnOnce(&mut Self)) {
        let mut holder = self.spawn("kunci exec kept --ttl 18s --grace 100ms -- sh -c 'echo holding; cat'");
        holder.until_said("holding");
        let token = self.json("kunci status kept")["fencingToken"].as_u64().unwrap();
        work(self);
        let end = || {
            let lease = until_seen(
                "it is read",
                || self.json("kunci status kept"),
                |lease| lease["held"].is_boolean(),
            );
            assert_eq!(lease["fencingToken"], token, "{}", holder.said());
            lease["heldMs"].as_u64().unwrap() + lease["remainingMs"].as_u64().unwrap()
        };
        let before = end();
        until_seen("it is renewed", end, |end| *end > before);
        assert_eq!(holder.finish(), Some(0), "{}", holder.said());
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let due = self.due.get_mut();
        assert!(
            due.is_empty() || std::thread::panicking(),
            "advice.txt says that this test follows {due:#?}"
        );
    }
}

/// A command for a server, with the node's directory in the place of the service's account and directories.
fn without_service(step: &Step<'_>) -> String {
    if step.machine.is_empty() {
        return step.command.to_owned();
    }
    let command = step.command.replace("sudo -u kunci ", "").replace("sudo ", "");
    command.replace("/etc/kunci", step.machine).replace("/var/lib/kunci", &format!("{}/data", step.machine))
}

/// The commands below a heading of the page.
pub(super) fn recipe(heading: &str) -> Vec<Step<'static>> {
    steps(section(PAGE, &format!("## {heading}")))
}

/// The command that starts a machine's node.
pub(super) fn server(machine: &str) -> String {
    format!("kunci server --config {machine}/kunci.toml")
}
