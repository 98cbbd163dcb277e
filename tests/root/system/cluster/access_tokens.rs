//! Access tokens on the command line, when something goes wrong.

use crate::callers::AS_ADMIN;
use crate::helpers::{AtNode as _, NOBODY, has};
use kunci_harness::cluster::{refused, words};
use kunci_harness::node::call_with;
use kunci_harness::processes::{Background, run};
use kunci_harness::{Cluster, tempdir, until};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

/// A node that requires access tokens.
fn formed() -> Cluster {
    let mut nodes = Cluster::of(1).unformed();
    nodes.form("--admin-token-file admin");
    nodes
}

/// Makes the caller `job` with one rule, and returns the flag with which a command runs as that caller.
fn job(nodes: &Cluster, rule: &str) -> &'static str {
    assert_eq!(run(nodes.command(&format!("access role put own {AS_ADMIN} --rule")).arg(rule)).code, Some(0));
    nodes.done(&format!("access caller put job --role own {AS_ADMIN}"));
    nodes.done(&format!("access token new job --file job {AS_ADMIN}"));
    "--access-token-file job"
}

/// The messages of a run whose standard output is full.
fn unprinted(nodes: &Cluster, line: &str) -> String {
    let output = nodes.command(line).stdout(File::create("/dev/full").unwrap()).output().unwrap();
    assert_eq!(output.status.code(), Some(74), "{}", words(&output));
    words(&output)
}

#[test]
fn a_refused_access_token_leaves_the_old_one_in_its_file() {
    let (nodes, directory) = (formed(), tempdir());
    let file = directory.path().join("token");
    fs::copy(nodes.directory().join("admin"), &file).unwrap();
    let old = fs::read(&file).unwrap();
    let new = format!("access token new admin --file {}", file.display());

    nodes.refused_at(0, 1, &new);
    assert_eq!(fs::read(&file).unwrap(), old);

    nodes.done(&format!("{new} --access-token-file {}", file.display()));
    assert_ne!(fs::read(&file).unwrap(), old);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn an_unprinted_access_token_is_told_if_it_is_the_first_and_else_removed() {
    let nodes = Cluster::of(1).unformed();

    let said = unprinted(&nodes, "cluster init");
    fs::write(nodes.directory().join("admin"), said.split_once("its first access token is ").unwrap().1)
        .unwrap();

    let said = unprinted(&nodes, &format!("access token new admin {AS_ADMIN}"));
    let named = said.split_once("nobody has read access token ").unwrap().1;
    let id = named.split_once(", so it was removed").unwrap().0;
    assert!(!nodes.done(&format!("access token ls {AS_ADMIN}")).stdout.contains(id));
}

#[test]
fn an_admin_token_file_that_cannot_be_read_is_not_written_over() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, [0xff]).unwrap();
    refused(2, &format!("cluster init --endpoints {NOBODY} --admin-token-file {}", file.path().display()));
    assert_eq!(fs::read(&file).unwrap(), [0xff]);
}

#[test]
fn a_node_warns_of_a_node_token_that_every_account_can_read() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let nodes = Cluster::of(1).flags(&format!("--node-token-file {}", file.path().display())).unformed();

    until("it warns", || nodes.log(0).contains("can use the node token"));
}

#[test]
fn a_waiter_hears_of_its_unlimited_wait_with_or_without_the_right_to_read() {
    let nodes = formed();
    let job = job(&nodes, "lock");
    assert_eq!(
        run(nodes.command(&format!("acquire --ttl 5m {job}")).args(["a b", "--owner", "c d"])).code,
        Some(0)
    );

    for (caller, hears) in [(AS_ADMIN, r#"held by "c d" under"#), (job, "you may not read who holds it")] {
        let waiter = Background::start(nodes.command(&format!("acquire {caller}")).arg("a b"));
        let said = waiter.until_said("has no limit");
        assert!(said.contains(r#"waiting for "a b""#) && said.contains(hears), "{said}");
    }
}

#[test]
fn the_hooks_of_an_election_do_not_get_the_access_token() {
    let nodes = formed();
    let file = nodes.directory().join("admin");
    let mut elect = nodes.command("elect r --on-loss env --on-gain");
    elect.arg("env; kill $PPID").env("KUNCI_ACCESS_TOKEN", fs::read_to_string(&file).unwrap().trim());

    let said = words(&elect.output().unwrap());

    assert_eq!(said.matches("KUNCI_FENCING_TOKEN=").count(), 2, "{said}");
    assert!(!said.contains("KUNCI_ACCESS_TOKEN"), "{said}");
}

#[test]
fn a_caller_that_may_not_read_opens_what_it_has_closed() {
    let nodes = formed();
    let job = job(&nodes, "force prefix orders/");

    nodes.refused_at(0, 1, &format!("close --all --reason moving {job}"));
    nodes.done(&format!("close orders/1 --reason moving {job}"));

    has(&nodes.done_at(0, &format!("open orders/1 {job}")), "opened");
    has(&nodes.done_at(0, &format!("open orders/1 {job}")), "nothing to open");
    assert!(!nodes.done_at(0, &format!("closures {AS_ADMIN}")).contains("moving"));
}

#[test]
fn an_access_token_is_announced_from_14_days_before_its_end_until_it_is_removed() {
    let nodes = formed();
    let as_job = job(&nodes, "monitor,read");
    let said = |line: &str| run(&mut nodes.command(line)).stdout;
    let token = |file: &str| fs::read_to_string(nodes.directory().join(file)).unwrap().trim().to_owned();
    let bearer = format!("Authorization: Bearer {}", token("admin"));
    let seconds_left = || {
        let url = format!("{}/metrics", nodes.url(0));
        let curl = Command::new("curl").args(["-s", "--noproxy", "*", "-H", &bearer, &url]).output();
        let text = words(&curl.unwrap());
        text.lines()
            .find_map(|line| line.strip_prefix("kunci_access_token_ends_seconds ")?.parse::<f64>().ok())
            .unwrap()
    };
    // A login to the dashboard is an access token of 12 hours.
    assert_eq!(call_with(nodes.address(0), "POST", "/login", &[&bearer], "{}").unwrap().0, 200);
    assert!(seconds_left().is_infinite());
    nodes.done(&format!("access token new job --days 15 --file later {AS_ADMIN}"));
    assert!(!said(&format!("cluster status {AS_ADMIN}")).contains("access token"));

    nodes.done(&format!("access token new job --days 1 --file soon {AS_ADMIN}"));

    let id = token("soon").split('_').nth(1).unwrap().to_owned();
    for tool in ["cluster status", "doctor", "top --once"] {
        has(&said(&format!("{tool} {AS_ADMIN}")), &format!("access token {id} of job ends in 2"));
    }
    let to_viewer = said(&format!("cluster status --json {as_job}"));
    assert!(to_viewer.contains("an access token ends in 2") && !to_viewer.contains(&id), "{to_viewer}");
    assert!((80_000.0..=86_400.0).contains(&seconds_left()));
    nodes.done(&format!("access token remove {id} {AS_ADMIN}"));
    assert!(!said(&format!("doctor {AS_ADMIN}")).contains("access_token"));
}
