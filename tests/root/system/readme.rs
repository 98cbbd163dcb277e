//! Every command in README.md, the tutorial and the other pages that need only kunci runs, and says what the page shows.

use kunci_harness::console::{Step, blocks, is_as_shown, steps};
use std::fmt::Write as _;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A process that README.md starts and leaves running; it ends with the test.
struct Node(Child);

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Runs this program in this directory, with the built `kunci` first on the path and a node on another port.
fn in_directory(program: &str, directory: &Path, ports: &Ports) -> Command {
    let mut command = Command::new(program);
    let own = std::env::var_os("PATH").unwrap_or_default();
    let built = PathBuf::from(kunci_harness::program());
    let path = std::iter::once(built.parent().unwrap().to_owned()).chain(std::env::split_paths(&own));
    command.current_dir(directory).stdin(Stdio::null());
    command.env("PATH", std::env::join_paths(path).unwrap());
    command.env("KUNCI_ENDPOINTS", format!("127.0.0.1:{}", ports.node));
    command
}

/// The ports in README.md, and the test's own instead of them, since other tests and nodes run at the same time.
struct Ports {
    node: u16,
    cluster: u16,
}

impl Ports {
    const NODE: u16 = 7400;
    const CLUSTER: u16 = 7500;
    /// The range of ports of three nodes.
    const BLOCK: u16 = 30;

    fn free() -> Self {
        let cluster = kunci_harness::node::free_base_port();
        Self { node: cluster + Self::BLOCK, cluster }
    }

    /// The text with the test's ports. Only whole numbers count, since 17510 has 7510 in it.
    fn instead(&self, text: &str) -> String {
        let ours = |piece: &str| {
            let (number, rest) = piece.split_at(piece.trim_end_matches(|c: char| !c.is_ascii_digit()).len());
            match number.parse() {
                Ok(Self::NODE) => format!("{}{rest}", self.node),
                Ok(port) if (Self::CLUSTER..Self::CLUSTER + Self::BLOCK).contains(&port) => {
                    format!("{}{rest}", port - Self::CLUSTER + self.cluster)
                }
                _ => piece.to_owned(),
            }
        };
        text.replace("localhost:", "127.0.0.1:")
            .split_inclusive(|c: char| !c.is_ascii_digit())
            .map(ours)
            .collect()
    }
}

/// Starts the cluster that README.md starts, and waits for the whole output that README.md shows.
fn start_cluster(directory: &Path, ports: &Ports, step: &Step<'_>) -> Node {
    let path = directory.join("cluster.out");
    let mut shell = in_directory("bash", directory, ports);
    shell.args(["-c", &format!("exec {}", ports.instead(step.command))]);
    let node = Node(shell.stdout(std::fs::File::create(&path).unwrap()).spawn().unwrap());
    let shown = ports.instead(&step.shown.join("\n"));
    let said = || std::fs::read_to_string(&path).unwrap();
    for _ in 0..400 {
        if is_as_shown(&shown, said().trim_end()) {
            return node;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("line {}: `{}` shows\n{shown}\nbut says\n{}", step.line, step.command, said());
}

/// Starts the node that README.md starts. The shell is replaced, so that the node itself ends with the test.
fn start_node(directory: &Path, ports: &Ports, command: &str) -> Node {
    let port = ports.node;
    let log = std::fs::File::create(directory.join("node.log")).unwrap();
    let mut shell = in_directory("bash", directory, ports);
    shell.args(["-c", &format!("exec {command}")]).env("KUNCI_LISTEN", format!("127.0.0.1:{port}"));
    shell.env("KUNCI_PEER", "127.0.0.1:0");
    let node = Node(shell.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
    for _ in 0..200 {
        let ready = Command::new("curl")
            .args(["-sf", "-o", "/dev/null", &format!("http://127.0.0.1:{port}/readyz")])
            .status()
            .unwrap();
        if ready.success() {
            return node;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("`{command}` doesn't serve:\n{}", std::fs::read_to_string(directory.join("node.log")).unwrap());
}

/// Runs all commands in one shell, as a reader would; returns the output of each.
fn outputs(directory: &Path, ports: &Ports, steps: &[Step<'_>]) -> Vec<String> {
    let mut script = String::new();
    for step in steps {
        writeln!(script, "{}\nprintf '\\036'", ports.instead(step.command)).unwrap();
    }
    let mut shell = in_directory("timeout", directory, ports);
    let output = shell.args(["60", "bash", "-c", &format!("exec 2>&1\n{script}")]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.split('\u{1e}').map(|output| output.trim_end().to_owned()).take(steps.len()).collect()
}

/// Runs all commands of a page, of which there are at least `least`.
fn check_page(page: &str, least: usize) {
    let directory = tempfile::tempdir().unwrap();
    let ports = Ports::free();
    let (mut running, mut others) = (Vec::new(), Vec::new());
    for step in steps(page) {
        if step.command.starts_with("kunci server") {
            running.push(start_node(directory.path(), &ports, step.command));
        } else if step.command.starts_with("kunci dev-cluster") {
            running.push(start_cluster(directory.path(), &ports, &step));
        } else {
            others.push(step);
        }
    }

    let outputs = outputs(directory.path(), &ports, &others);

    assert!(others.len() >= least, "only {} commands were found", others.len());
    for (step, found) in others.iter().zip(&outputs) {
        let shown = ports.instead(&step.shown.join("\n"));
        assert!(
            shown.is_empty() || is_as_shown(&shown, found),
            "line {}: `{}` shows\n{shown}\nbut says\n{found}",
            step.line,
            step.command
        );
        assert!(!found.contains("command not found"), "line {}: {found}", step.line);
    }
    assert_eq!(outputs.len(), others.len());
    drop(running);
    assert!(TcpStream::connect(("127.0.0.1", ports.node)).is_err(), "the node is still there");
}

#[test]
fn a_port_of_the_test_is_not_taken_for_one_of_the_page() {
    let ports = Ports { node: 17_520, cluster: 17_490 };

    let text = ports.instead("localhost:7400 localhost:7500,localhost:7520 --ttl 75001");

    assert_eq!(text, "127.0.0.1:17520 127.0.0.1:17490,127.0.0.1:17510 --ttl 75001");
}

#[test]
fn every_command_in_the_readme_does_what_it_shows() {
    check_page(include_str!("../../../README.md"), 5);
}

#[test]
fn every_command_of_the_tutorial_does_what_it_shows() {
    check_page(include_str!("../../../docs/tutorial.md"), 20);
}

#[test]
fn every_command_about_settings_does_what_it_shows() {
    check_page(include_str!("../../../docs/command-line.md"), 2);
}

#[test]
fn every_command_about_cron_does_what_it_shows_with_the_flags_of_the_crontab() {
    let page = include_str!("../../../docs/how-to/cron.md");
    let [(_, crontab)] = &blocks(page, "crontab")[..] else { panic!("expected one `crontab` block") };
    let exec = &crontab[crontab.find("kunci exec").unwrap()..crontab.find(" -- ").unwrap()];

    assert!(steps(page).iter().any(|step| step.command.contains(&format!("{exec} -- "))), "{exec}");
    check_page(page, 12);
}

#[test]
fn the_daily_schedules_are_in_utc() {
    for (file, setting) in [
        (include_str!("../../../docs/how-to/cron.md"), "CRON_TZ="),
        (include_str!("../../../deploy/systemd/kunci-job@.timer"), "OnCalendar="),
        (include_str!("../../../deploy/systemd/kunci-backup.timer"), "OnCalendar="),
        (include_str!("../../../deploy/kubernetes/job/cronjob.yaml"), "  timeZone:"),
        (include_str!("../../../deploy/helm/kunci/templates/backup.yaml"), "  timeZone:"),
    ] {
        assert!(file.lines().any(|line| line.starts_with(setting) && line.ends_with("UTC")), "{file}");
    }
}

#[test]
fn the_daily_cronjob_leaves_half_a_day_for_outages() {
    let manifest = include_str!("../../../deploy/kubernetes/job/cronjob.yaml");
    for file in [manifest, include_str!("../../../docs/how-to/kubernetes.md")] {
        let (hours, _) = file.split_once("--at-least=").unwrap().1.split_once("h,").unwrap();
        assert!(hours.parse::<u32>().unwrap() <= 12, "{hours}h");
    }
}

#[test]
fn every_command_about_leaders_does_what_it_shows() {
    check_page(include_str!("../../../docs/how-to/leader.md"), 15);
}

#[test]
fn every_command_about_the_priority_cluster_does_what_it_shows() {
    check_page(include_str!("../../../docs/availability.md"), 5);
}

#[test]
fn every_command_about_zookeeper_does_what_it_shows() {
    check_page(include_str!("../../../docs/zookeeper.md"), 1);
}

#[test]
fn every_command_about_upgrades_does_what_it_shows() {
    check_page(concat!("```console\n$ kunci server\n```\n", include_str!("../../../docs/upgrades.md")), 4);
}

/// `echo` stands for the containers' programs, and curl for the one that asks its sidecar.
#[test]
fn the_command_of_every_container_about_kubernetes_gets_its_lock() {
    let page = include_str!("../../../docs/how-to/kubernetes.md");
    let commands = page.lines().filter_map(|line| line.trim().strip_prefix("command: [/usr/bin/"));
    let mut console = "```console\n$ kunci server\n".to_owned();
    for command in commands.map(|list| list.replace([',', ']'], "").replace(":7410", ":7510")) {
        if command.ends_with(" --") {
            writeln!(console, "$ {command} echo ran\nran").unwrap();
        } else {
            writeln!(console, "$ {command} --on-loss= 2>elect.log &").unwrap();
            console += "$ until curl -sf localhost:7510/leader; do sleep 0.1; done\n{\"leader\":true,…\n";
            console += "$ kill $!; wait\n";
        }
    }

    check_page(&(console + "```"), 6);
}

/// The two setup commands in README.md build the project, so this test can't run them. The module `main_job` tests the first, and
/// the second is `cargo test`.
#[test]
fn the_commands_that_set_everything_up_are_the_two_that_are_tested_elsewhere() {
    let page = include_str!("../../../README.md");

    let [(_, set_up)] = &blocks(page, "sh")[..] else { panic!("expected one `sh` block") };

    assert_eq!(set_up.lines().collect::<Vec<_>>(), ["bash examples/twenty-writers.sh", "cargo test"]);
}
