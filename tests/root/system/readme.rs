//! Every command in README.md, the tutorial and the other pages that need only kunci runs, and says what the page shows.

use crate::helpers::until_seen;
use crate::shell;
use kunci_harness::console::{Step, blocks, is_as_shown, steps};
use kunci_harness::node::call;
use kunci_harness::processes::Background;
use kunci_harness::tempdir;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;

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

/// Starts a page's node or cluster, and waits until it serves.
fn start(directory: &Path, ports: &Ports, step: &Step<'_>) -> Background {
    let (mut service, http) = (shell::service(step.command), SocketAddr::from(([127, 0, 0, 1], ports.node)));
    service.current_dir(directory).env("KUNCI_LISTEN", http.to_string()).env("KUNCI_PEER", "127.0.0.1:0");
    if step.command.starts_with("kunci server") {
        let node = Background::start(&mut service);
        until_seen(
            step.command,
            || node.said(),
            |_| matches!(call(http, "GET", "/readyz", None), Ok((200, _))),
        );
        return node;
    }
    let (cluster, shown) = (Background::start(&mut service), format!("…{}…", step.shown.join("\n")));
    until_seen(&shown, || cluster.said(), |said| is_as_shown(&shown, said));
    cluster
}

/// Runs all commands of a page, of which there are at least `least`.
fn check_page(page: &str, least: usize) {
    check_page_in(tempdir().path(), page, least);
}

/// The same, in a directory with the files that the page tells its reader to save.
fn check_page_in(directory: &Path, page: &str, least: usize) {
    let ports = Ports::free();
    let page = ports.instead(page);
    let is_service = |step: &Step<'_>| {
        ["kunci server", "kunci dev-cluster"].iter().any(|verb| step.command.starts_with(verb))
    };
    let (services, others): (Vec<_>, Vec<_>) = steps(&page).into_iter().partition(is_service);
    assert!(others.len() >= least, "only {} commands were found", others.len());
    let _running: Vec<_> = services.iter().map(|step| start(directory, &ports, step)).collect();

    let endpoint = format!("127.0.0.1:{}", ports.node);
    let outputs =
        shell::outputs(&others, |shell| shell.current_dir(directory).env("KUNCI_ENDPOINTS", endpoint));

    for (step, said) in others.iter().zip(&outputs) {
        assert!(!said.contains("command not found"), "line {}: {said}", step.line);
        if !step.shown.is_empty() {
            shell::assert_as_shown(step, said);
        }
    }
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
    check_page(include_str!("../../../docs/settings.md"), 2);
}

#[test]
fn every_command_about_cron_does_what_it_shows_with_the_flags_of_the_crontab() {
    let page = include_str!("../../../docs/how-to/cron.md");
    let [(_, crontab)] = &blocks(page, "crontab")[..] else { panic!("expected one `crontab` block") };
    let exec = &crontab[crontab.find("kunci exec").unwrap()..crontab.find(" -- ").unwrap()];

    assert!(steps(page).iter().any(|step| step.command.contains(&format!("{exec} -- "))), "{exec}");
    check_page(page, 5);
}

#[test]
fn the_daily_schedules_are_in_utc() {
    for (file, setting) in [
        (include_str!("../../../deploy/systemd/kunci-job@.timer"), "OnCalendar="),
        (include_str!("../../../deploy/systemd/kunci-backup.timer"), "OnCalendar="),
        (include_str!("../../../deploy/kubernetes/job/cronjob.yaml"), "  timeZone:"),
        (include_str!("../../../deploy/helm/kunci/templates/backup.yaml"), "  timeZone:"),
    ] {
        assert!(file.lines().any(|line| line.starts_with(setting) && line.ends_with("UTC")), "{file}");
    }
}

#[test]
fn every_command_about_leaders_does_what_it_shows() {
    check_page(include_str!("../../../docs/how-to/leader.md"), 15);
}

#[test]
fn every_command_about_pools_does_what_it_shows() {
    check_page(include_str!("../../../docs/how-to/pool.md"), 5);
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
