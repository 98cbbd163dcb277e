//! `kunci cluster form`, `kunci cluster repair` and the probes: what a supervisor or a job runs unattended.

use kunci_harness::cluster::{
    Single, acquire, done, endpoints, holder, kunci, refused, until, voters, words,
};
use std::path::Path;

fn three(directory: &Path) -> [Single; 3] {
    ["a", "b", "c"].map(|name| Single::start(directory, name, &[]))
}

#[test]
fn form_waits_for_every_node_and_can_be_repeated_from_any_point() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path());
    let form =
        |nodes: &[Single]| done(&format!("cluster form --open --token-floor 900 {}", endpoints(nodes)));

    refused(69, &format!("cluster form --open --retry-timeout 0s {},127.0.0.1:1", endpoints(&nodes)));
    assert!(nodes[0].cluster()["clusterId"].is_null(), "a silent node may belong to a cluster");
    done(&format!("live {}", endpoints(&nodes[..1])));
    refused(69, &format!("ready {}", endpoints(&nodes[..1])));

    form(&nodes[1..]);
    let token = acquire(nodes[1].http(), "kept", "a")["fencingToken"].as_u64().unwrap();
    let (whole, again) = (form(&nodes), form(&nodes));

    assert!(whole.ends_with("and 3 members\n") && again == whole, "{whole}{again}");
    assert_eq!((voters(&nodes[1].cluster()), &nodes[0].cluster()["nodeId"]), (vec![1, 2, 3], &3.into()));
    assert_eq!(until("a lock is read", || holder(nodes[0].http(), "kept")), ("a".to_owned(), token));
    assert!(token > 900);
    assert_eq!(done(&format!("ready {}", endpoints(&nodes[..1]))), "ready\n");
    refused(2, &format!("ready {}", endpoints(&nodes)));
    refused(69, "live --endpoints 127.0.0.1:1");

    done(&format!("cluster remove 3 {}", endpoints(&nodes[1..2])));
    let [removed, first, second] = nodes;
    let nodes = [first, second, removed];
    let said = refused(1, &format!("cluster form --open {}", endpoints(&nodes)));
    assert!(said.contains("node 3 was removed"), "{said}");
}

#[test]
fn form_keeps_its_access_token_and_refuses_nodes_of_two_clusters() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path());
    let token = directory.path().join("admin.token").display().to_string();
    let form =
        |nodes: &[Single]| kunci(&format!("cluster form --admin-token-file {token} {}", endpoints(nodes)));
    done(&format!("cluster init --open {}", endpoints(&nodes[2..])));

    let [formed, again, mixed] = [form(&nodes[..2]), form(&nodes[..2]), form(&nodes)];

    assert!(formed.status.success() && again.status.success(), "{}{}", words(&formed), words(&again));
    assert!(!mixed.status.success() && words(&mixed).contains("different clusters"), "{}", words(&mixed));
    refused(1, &format!("acquire a {}", endpoints(&nodes[1..2])));
    done(&format!("acquire a --access-token-file {token} {}", endpoints(&nodes[1..2])));
}

#[test]
fn mend_replaces_an_emptied_member_unless_its_data_comes_back_or_the_quorum_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let data = |name: &str| directory.path().join(name);
    let nodes = three(directory.path());
    let all = endpoints(&nodes);
    done(&format!("cluster form --open {all}"));
    let token = acquire(nodes[0].http(), "kept", "a")["fencingToken"].as_u64().unwrap();
    let [a, b, c] = nodes;

    let a = a.with_directory(&data("unmounted"), &[]);
    let waiting = std::fs::File::create(data("mend.log")).unwrap();
    let mut mend = std::process::Command::new(kunci_harness::program());
    mend.args(format!("cluster mend --after 8s {all}").split(' ')).stderr(waiting.try_clone().unwrap());
    let mut mend = mend.stdout(waiting).spawn().unwrap();
    let said = || std::fs::read_to_string(data("mend.log")).unwrap();
    until("mend waits", || said().contains("without data: node 1").then_some(()));
    let a = a.with_directory(&data("a"), &[]);
    assert!(mend.wait().unwrap().success() && said().contains("no member that answers"), "{}", said());

    let a = a.with_directory(&data("emptied"), &[]);
    let mended = done(&format!("cluster mend --after 0s {all}"));
    assert_eq!(mended, "node 4 is a voter, in the place of node 1\n");
    until("the old member is gone", || (voters(&b.cluster()) == [2, 3, 4]).then_some(()));
    assert_eq!(until("a lock is read", || holder(a.http(), "kept")), ("a".to_owned(), token));

    let _emptied = [a.with_directory(&data("lost-a"), &[]), b.with_directory(&data("lost-b"), &[])];
    let said = refused(1, &format!("cluster mend --after 0s {all}"));
    assert!(said.contains("only 1 of 3 voters have their data"), "{said}");
    assert_eq!(voters(&c.cluster()), [2, 3, 4]);
}

#[test]
fn config_check_reads_the_files_that_settings_name() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let check = |settings: &str| {
        std::fs::write(path("kunci.toml"), format!("data = {:?}\n{settings}", path("data"))).unwrap();
        let checked = kunci(&format!("config check --config {}", path("kunci.toml")));
        (checked.status.code(), words(&checked))
    };
    let missing = path("missing");

    assert_eq!(check("").0, Some(0));
    for (settings, code, why) in [
        ("lisen = \"x\"".to_owned(), 2, "listen"),
        (format!("tls_cert = {missing:?}\ntls_key = {missing:?}"), 1, &*missing),
        (format!("peer_ca = {missing:?}\npeer_cert = {missing:?}\npeer_key = {missing:?}"), 1, &*missing),
        (format!("node_token_file = {missing:?}"), 1, &*missing),
        ("expect_data = true".to_owned(), 1, "is its volume mounted?"),
    ] {
        let (found, said) = check(&settings);
        assert!(found == Some(code) && said.contains(why), "{settings}: {found:?} {said}");
    }
    assert!(!directory.path().join("data").exists());
}
