//! Runs the setup of docs/secure-cluster.md, with a loopback address and a directory for each server.
//!
//! tests/root/packages/services.sh runs the same commands with the deb, under systemd.

use kunci_harness::console::steps;
use kunci_harness::node::{free_base_port, tolerate_slowness};
use kunci_harness::processes::{Background, Ran, kunci, run};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

const PAGE: &str = include_str!("../../../../docs/secure-cluster.md");
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
/// Stands in for the ssh that unpacks a node's files: each server's root is a directory beside the operator's.
const SSH: &str = r#"ssh() {
    root=$(dirname "$PWD")/$1 && mkdir -p "$root$5" && tar "$4" "$root$5" --no-same-owner && sed -i "s|\"/|\"$root/|" "$root$5/kunci.toml"
}"#;

fn run_in(directory: &Path, words: &str) -> Ran {
    run(kunci(None, words).current_dir(directory).env("XDG_CONFIG_HOME", directory))
}

#[test]
fn the_printed_commands_make_a_cluster_with_zones_that_refuses_a_call_without_a_token() {
    let (machines, port) = (kunci_harness::tempdir(), free_base_port());
    let own = machines.path().join("own");
    fs::create_dir(&own).unwrap();
    let page = PAGE.replace("7400", &port.to_string());
    let page = (1..).zip(HOSTS).fold(page, |page, (id, host)| page.replace(&format!("db{id}"), host));
    let commands: Vec<_> = steps(&page).iter().map(|step| step.command).collect();
    let [_install, make, copy, start, form, ..] = commands[..] else { panic!("{commands:?}") };
    let kunci_in_own = |command: &str| run_in(&own, command.strip_prefix("kunci ").unwrap());

    let made = kunci_in_own(&format!("{make} --port {port}"));
    let printed: Vec<_> = made.stdout.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    assert_eq!(printed, [copy, start, form], "{made:?}");
    let script = format!("set -e; {SSH}; {copy}");
    assert!(Command::new("sh").args(["-c", &script]).current_dir(&own).status().unwrap().success());
    let _servers = HOSTS.map(|host| {
        let mut command = kunci(None, "server --config");
        command.arg(machines.path().join(host).join("etc/kunci/kunci.toml")).current_dir("/");
        tolerate_slowness(&mut command);
        let server = Background::start(command);
        server.until_said("it waits");
        server
    });
    let formed = kunci_in_own(&format!("{form} --json"));

    let cluster: serde_json::Value = serde_json::from_str(&formed.stdout).unwrap();
    let zones: Vec<_> = (0..3).map(|index| cluster["nodes"][index]["zone"].as_str()).collect();
    assert_eq!(zones, ["one", "two", "three"].map(Some), "{formed:?}");
    for host in HOSTS {
        let ran = run_in(&own, &format!("acquire a --try --endpoints {host}:{port} --ca ca.pem"));
        assert!(ran.code == Some(1) && ran.stderr.contains("doesn't prove who sends it"), "{ran:?}");
    }

    // A login serves the commands that name its addresses, and says so unless they are named anyway.
    let address = format!("{}:{port}", HOSTS[0]);
    let login = |variable: Option<&str>| {
        let mut login = kunci(variable, &format!("login --ca ca.pem --endpoints {address}"));
        let token = fs::File::open(own.join("admin.token")).unwrap();
        run(login.current_dir(&own).env("XDG_CONFIG_HOME", &own).stdin(token))
    };
    assert!(login(None).stderr.contains(&format!("export KUNCI_ENDPOINTS='{address}'")));
    assert_eq!(login(Some(&address)).stderr, "");
    let me = run(kunci(Some(&address), "whoami").env("XDG_CONFIG_HOME", &own));
    assert!(me.stdout.starts_with("admin, by token"), "{me:?}");
}

#[test]
fn later_commands_copy_to_where_each_node_is_installed() {
    let directory = kunci_harness::tempdir();
    let printed = |words: &str| run_in(directory.path(), words).stdout;
    let to_service = "*.pem node.key) | ssh $host sudo tar -xmC /etc/kunci; done";
    printed("cert cluster kunci --systemd");

    assert!(run_in(directory.path(), "cert node 1 --replace").stderr.contains(to_service));
    // A new node needs all its files, and one that has them keeps its settings.
    assert!(printed("cert add b --id 2").contains("g+r *) | ssh $host sudo tar -xmC /etc/kunci; done"));
    assert!(printed("cert add b --id 2").contains(to_service));
    let settings = fs::read_to_string(directory.path().join("b/kunci.toml")).unwrap();
    assert!(
        settings.contains("data = \"/var/lib/kunci\"\n") && settings.contains("\"b:7400\""),
        "{settings}"
    );

    fs::write(directory.path().join("b/kunci.toml"), settings.replace("/etc/kunci", "b")).unwrap();
    let renewed = printed("cert renew");
    assert!(
        renewed.contains("for host in b; do scp $host/*.pem $host/node.key $host:$host/; done"),
        "{renewed}"
    );
    assert!(renewed.contains("for host in kunci; do (cd") && renewed.contains(to_service), "{renewed}");
}

#[test]
fn zones_are_written_only_if_each_host_is_given_one() {
    let directory = kunci_harness::tempdir();
    for wrong in ["one", "one,", "one,two,three", &format!("one,{}", "z".repeat(129))] {
        assert_eq!(
            run_in(directory.path(), &format!("cert cluster a b --zones {wrong}")).code,
            Some(2),
            "{wrong}"
        );
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
    run_in(directory.path(), r#"cert cluster a b --zones one,r"a\ck"#);
    assert!(run_in(directory.path(), "config show --config b/kunci.toml").stdout.contains(r#" r"a\ck "#));

    // A script may append its own zone, and TOML refuses a key that is there twice.
    assert!(run_in(directory.path(), "cert cluster a b --dir plain").stdout.contains("no zones"));
    assert!(!fs::read_to_string(directory.path().join("plain/a/kunci.toml")).unwrap().contains("zone"));
}

#[test]
fn secrets_are_private_and_go_only_where_they_are_needed() {
    let directory = kunci_harness::tempdir();
    let ran = run_in(directory.path(), "cert cluster a b --json");
    let printed: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();

    let files = printed["files"].as_array().unwrap().iter().map(|file| file.as_str().unwrap());
    let secrets: Vec<_> = files.filter(|file| file.contains(".key") || file.contains(".token")).collect();
    assert_eq!(
        secrets,
        ["ca.key", "clients-ca.key", "node.token", "a/node.key", "a/node.token", "b/node.key"]
    );
    for file in secrets {
        assert_eq!(
            fs::metadata(directory.path().join(file)).unwrap().permissions().mode() & 0o777,
            0o600,
            "{file}"
        );
    }
    assert_eq!(run_in(directory.path(), "config check --config a/kunci.toml").code, Some(0));
}

#[test]
fn nothing_is_written_if_a_name_is_taken() {
    for taken in ["ca.key", "node.token", "b"] {
        let directory = kunci_harness::tempdir();
        assert_eq!(run_in(directory.path(), "cert cluster a b a").code, Some(2));
        fs::write(directory.path().join(taken), "old").unwrap();

        let ran = run_in(directory.path(), "cert cluster a b c");

        assert!(ran.code == Some(1) && ran.stderr.contains("already exists"), "{ran:?}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(directory.path().join(taken)).unwrap(), "old");
    }
}
