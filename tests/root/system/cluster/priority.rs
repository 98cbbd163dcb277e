//! A priority cluster on the command line: it says what it is, and gives locks only to those who accept that.

use crate::helpers::has;
use kunci_harness::cluster::{Dev, acquire, cluster, done, kunci, refused, words};
use kunci_harness::node::call;
use kunci_harness::{Cluster, free_base_port, tempdir, until_some};
use serde_json::json;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::Command;

/// All that a node answers to these bytes.
fn answer(node: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(node).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    // Shut down the sending side, except for HTTP: the node would drop that request, which asks it to close anyway.
    if !request.starts_with("GET") {
        stream.shutdown(Shutdown::Write).unwrap();
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_priority_dev_cluster_shows_the_flag_that_its_locks_need() {
    let directory = tempdir();
    let dev = Dev::start_with(directory.path(), free_base_port(), 2, &["--replication", "priority"]);
    has(&dev.words(), "kunci acquire demo --best-effort");
}

#[test]
fn commands_lock_in_a_priority_cluster_only_with_best_effort() {
    let nodes = Cluster::of(2).priority().start();

    for at in [nodes.address(1).to_string(), format!("http://{}", nodes.address(1))] {
        for (code, verb, command) in
            [(1, "acquire r", ""), (77, "exec r", " -- true"), (1, "elect r", ""), (1, "bench hand-off", "")]
        {
            let said = refused(code, &format!("{verb} --endpoints {at}{command}"));
            assert!(said.contains("two holders") && said.contains("set --best-effort"), "{verb}: {said}");
        }
    }
    let at = format!("--endpoints {}", nodes.address(1));
    assert!(!done(&format!("history r --json {at}")).contains("granted"));

    assert_eq!(done(&format!("exec r --best-effort {at} -- echo ran")), "ran\n");
    let with_variable = |value| {
        let mut kunci = Command::new(kunci_harness::program());
        kunci.args(["acquire", "r", "--endpoints", &format!("http://{}", nodes.address(1))]);
        kunci.env("KUNCI_BEST_EFFORT", value).output().unwrap().status.code()
    };
    assert_eq!(["", "0", "sure", "1"].map(with_variable), [1, 1, 2, 0].map(Some));
}

#[test]
fn priority_nodes_report_their_replication_mode_and_wait_for_cluster_form() {
    let nodes = Cluster::of(2).priority().unformed();
    let [first, second] = [0, 1].map(|index| nodes.address(index));

    let waiting = until_some("the node answers", || cluster(first));
    assert!(waiting["clusterId"].is_null() && waiting["agreement"] == "priority", "{waiting}");
    assert!(answer(first, "H 2\n").contains(" agreement=priority "));
    let metrics = answer(first, "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    assert!(metrics.contains("kunci-agreement: priority\r\n"), "{metrics}");
    assert!(metrics.contains("kunci_agreement{agreement=\"priority\"} 1"), "{metrics}");

    let at = format!("--endpoints {second},{first}");
    let [formed, again] = [(); 2].map(|()| done(&format!("cluster form --open {at}")));
    assert!(formed.ends_with("has all these nodes, and 2 members\n") && again == formed, "{formed}{again}");
    assert_eq!([first, second].map(|node| cluster(node).unwrap()["nodeId"].as_u64()), [Some(1), Some(2)]);
    assert!(done(&format!("cluster status {at}")).contains("\nreplication priority, best effort: "));
    assert!(done(&format!("top --once {at}")).contains("(priority, BEST EFFORT)"));
    assert!(done(&format!("cluster repair {at}")).starts_with("nothing to do"));
    assert!(refused(1, &format!("cluster remove 1 {at}")).contains("peers"));
    let findings = words(&kunci(&format!("doctor {at}")));
    assert!(findings.contains("looked at 2 nodes") && !findings.contains("voter"), "{findings}");
}

#[test]
fn a_client_whose_hello_was_refused_gets_no_lock_without_a_welcome() {
    const TOKEN: &str = "kunci_5f0c19a2b7d4e680_mR3vXq8LhK2cJ0fWdT7pYbN5sGzE1uAoQ9iVx4kBtCw";
    const SHA256: &str = "95a32410ec97f32fc993290b63ac4e6c5421a29f0096db126d44392e56cc51bf";
    let nodes = Cluster::of(2).priority().start();
    let (at, file) =
        (format!("--endpoints {}", nodes.address(0)), nodes.directory().join("token").display().to_string());
    let as_admin = format!("--access-token-file {file} {at}");
    done(&format!("access caller put late --role admin {at}"));
    done(&format!("access token new late --file {file} {at}"));
    done(&format!("access mode required {as_admin}"));
    let mut connection = BufReader::new(TcpStream::connect(nodes.address(0)).unwrap());
    let mut ask = |line: &str| {
        writeln!(connection.get_mut(), "{line}").unwrap();
        (&mut connection).lines().next().map(Result::unwrap)
    };
    for line in [&format!("H 2 token={TOKEN}"), "A r 30 try"] {
        assert!(ask(line).unwrap().contains("code=unauthenticated"), "{line}");
    }

    done(&format!("access mode open {as_admin}"));
    let token = json!({ "caller": "late", "sha256": SHA256 });
    assert_eq!(
        call(nodes.address(0), "PUT", "/access/tokens/5f0c19a2b7d4e680", Some(&token)).unwrap().0,
        200
    );

    assert_eq!(ask("A r 30 try"), None);
    assert!(
        answer(nodes.address(0), &format!("H 2 token={TOKEN}\n"))
            .contains(" caller=late agreement=priority ")
    );
}

/// Guarantee S2: fencing tokens keep growing, also across a restore. Any node of the peers can begin the new cluster.
#[test]
fn a_restored_priority_cluster_grants_larger_tokens() {
    let (old, mut new) = (Cluster::of(2).priority().start(), Cluster::of(2).priority().stopped());
    let [file, data] = [new.directory().join("nightly"), new.data(1)].map(|path| path.display().to_string());
    done(&format!("close db --reason migration --endpoints {}", old.address(0)));
    done(&format!("backup save {file} --endpoints {}", old.address(1)));
    done(&format!("cluster transfer 2 --endpoints {}", old.address(0)));
    let later = acquire(old.address(1), "later", "a")["fencingToken"].as_u64();
    drop(old);

    done(&format!("backup restore {file} --data {data} --close-for 0s --replication priority"));
    new.start_all();
    new.form("--open");

    assert!(acquire(new.address(1), "later", "b")["fencingToken"].as_u64() > later);
    assert!(done(&format!("closures --endpoints {}", new.address(1))).contains("migration"));
}
