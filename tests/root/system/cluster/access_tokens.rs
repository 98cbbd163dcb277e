//! Access tokens on the command line, when something goes wrong.

use kunci_harness::cluster::{Single, done, refused, until, words};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

/// Forms a cluster of this node. Returns the options with which a command runs as its administrator.
fn form(node: &Single, token_file: &Path) -> String {
    let (url, file) = (node.url(), token_file.display());
    done(&format!("cluster init --endpoints {url} --admin-token-file {file}"));
    format!("--endpoints {url} --access-token-file {file}")
}

fn command(line: &str) -> Command {
    let mut command = Command::new(kunci_harness::program());
    command.args(line.split(' '));
    command
}

/// The messages of a run whose standard output is full.
fn unprinted(line: &str) -> String {
    let output = command(line).stdout(File::create("/dev/full").unwrap()).output().unwrap();
    assert_eq!(output.status.code(), Some(74), "{}", words(&output));
    words(&output)
}

#[test]
fn a_refused_access_token_leaves_the_old_one_in_its_file() {
    let (data, directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, file) = (Single::start(data.path(), "a", &[]), directory.path().join("token"));
    let admin = form(&node, &file);
    let old = fs::read(&file).unwrap();
    let new = format!("access token new admin --file {}", file.display());

    refused(1, &format!("{new} --endpoints {}", node.url()));
    assert_eq!(fs::read(&file).unwrap(), old);
    done(&format!("{new} {admin}"));
    assert_ne!(fs::read(&file).unwrap(), old);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn an_unprinted_access_token_is_told_if_it_is_the_first_and_else_removed() {
    let directory = tempfile::tempdir().unwrap();
    let (node, file) = (Single::start(directory.path(), "a", &[]), directory.path().join("token"));
    let said = unprinted(&format!("cluster init --endpoints {}", node.url()));
    fs::write(&file, said.split_once("its first access token is ").unwrap().1).unwrap();
    let admin = format!("--endpoints {} --access-token-file {}", node.url(), file.display());

    let said = unprinted(&format!("access token new admin {admin}"));
    let named = said.split_once("nobody has read access token ").unwrap().1;
    let id = named.split_once(", so it was removed").unwrap().0;
    assert!(!done(&format!("access token ls {admin}")).contains(id));
}

#[test]
fn an_admin_token_file_that_cannot_be_read_is_not_written_over() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, [0xff]).unwrap();
    refused(2, &format!("cluster init --endpoints 127.0.0.1:1 --admin-token-file {}", file.path().display()));
    assert_eq!(fs::read(&file).unwrap(), [0xff]);
}

#[test]
fn a_node_warns_of_a_node_token_that_every_account_can_read() {
    let (directory, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let single = Single::start(directory.path(), "a", &["--node-token-file", file.path().to_str().unwrap()]);
    until("it warns", || single.node.words().contains("can use the node token").then_some(()));
}

#[test]
fn a_waiter_hears_of_its_unlimited_wait_with_or_without_the_right_to_read() {
    let directory = tempfile::tempdir().unwrap();
    let (node, file) = (Single::start(directory.path(), "a", &[]), directory.path().join("job"));
    let admin = form(&node, &directory.path().join("admin"));
    done(&format!("access role put locking --rule lock {admin}"));
    done(&format!("access caller put job --role locking {admin}"));
    done(&format!("access token new job --file {} {admin}", file.display()));
    let job = format!("--endpoints {} --access-token-file {}", node.url(), file.display());
    let held = command(&format!("acquire --ttl 5m {job}")).args(["a b", "--owner", "c d"]).output().unwrap();
    assert!(held.status.success(), "{}", words(&held));

    for (caller, hears) in [(admin, r#"held by "c d" under"#), (job, "you may not read who holds it")] {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut acquire = command(&format!("acquire {caller}"));
        let mut waiter = acquire.arg("a b").stderr(log.reopen().unwrap()).spawn().unwrap();
        let said = until("it is reported", || {
            fs::read_to_string(&log).ok().filter(|said| said.contains("has no limit"))
        });
        waiter.kill().unwrap();
        waiter.wait().unwrap();
        assert!(said.contains(r#"waiting for "a b""#) && said.contains(hears), "{said}");
    }
}

#[test]
fn the_hooks_of_an_election_do_not_get_the_access_token() {
    let directory = tempfile::tempdir().unwrap();
    let (node, file) = (Single::start(directory.path(), "a", &[]), directory.path().join("admin"));
    form(&node, &file);
    let mut elect = command(&format!("elect r --endpoints {} --on-loss env --on-gain", node.url()));
    elect.arg("env; kill $PPID").env("KUNCI_ACCESS_TOKEN", fs::read_to_string(&file).unwrap().trim());

    let said = words(&elect.output().unwrap());

    assert_eq!(said.matches("KUNCI_FENCING_TOKEN=").count(), 2, "{said}");
    assert!(!said.contains("KUNCI_ACCESS_TOKEN"), "{said}");
}

#[test]
fn a_caller_that_may_not_read_opens_what_it_has_closed() {
    let directory = tempfile::tempdir().unwrap();
    let (node, file) = (Single::start(directory.path(), "a", &[]), directory.path().join("job"));
    let admin = form(&node, &directory.path().join("admin"));
    let role =
        command(&format!("access role put closing {admin} --rule")).arg("force prefix orders/").output();
    assert!(role.unwrap().status.success());
    done(&format!("access caller put job --role closing {admin}"));
    done(&format!("access token new job --file {} {admin}", file.display()));
    let job = format!("--endpoints {} --access-token-file {}", node.url(), file.display());

    refused(1, &format!("close --all --reason moving {job}"));
    done(&format!("close orders/1 --reason moving {job}"));
    assert!(done(&format!("open orders/1 {job}")).contains("opened"));
    assert!(done(&format!("open orders/1 {job}")).contains("nothing to open"));
    assert!(!done(&format!("closures {admin}")).contains("moving"));
}
