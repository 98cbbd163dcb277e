//! Members that prove to each other who they are.

use kunci_harness::cluster::{
    Single, acquire, cluster, done, endpoints, holder, kunci, refused, until, voters,
};
use kunci_harness::node::{Node, free_port};
use std::path::{Path, PathBuf};

/// An authority made by `kunci cert` for one test.
struct Authority {
    directory: PathBuf,
}

impl Authority {
    fn new(directory: &Path) -> Self {
        done(&format!("cert ca --dir {}", directory.display()));
        Self { directory: directory.to_owned() }
    }

    /// Makes a certificate for this id, and returns the flags of a node that has it.
    fn flags(&self, node_id: u64) -> [String; 3] {
        let at = self.directory.display();
        done(&format!("cert node {node_id} --replace --dir {at}"));
        [
            format!("--peer-ca={at}/ca.pem"),
            format!("--peer-cert={at}/node-{node_id}.pem"),
            format!("--peer-key={at}/node-{node_id}.key"),
        ]
    }

    /// Starts a node with a certificate for this id.
    fn start(&self, name: &str, node_id: u64) -> Single {
        Single::start(&self.directory, name, &self.flags(node_id).each_ref().map(String::as_str))
    }

    /// Starts a node again, with the data directory `name` and a certificate for this id.
    fn restart(&self, node: Single, name: &str, node_id: u64) -> Single {
        node.with_directory(&self.directory.join(name), &self.flags(node_id).each_ref().map(String::as_str))
    }
}

#[test]
fn an_authority_is_never_written_over_and_a_certificate_only_when_asked() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path().display();
    done(&format!("cert ca --dir {at}"));
    let ca = std::fs::read(directory.path().join("ca.key")).unwrap();
    assert!(refused(1, &format!("cert ca --dir {at}")).contains("is there already"));
    assert_eq!(std::fs::read(directory.path().join("ca.key")).unwrap(), ca);

    let said = done(&format!("cert node 4 --host db4 --dir {at}"));
    assert!(said.contains("node-4.kunci, db4, good until "), "{said}");
    assert!(refused(1, &format!("cert node 4 --dir {at}")).contains("--replace"));
    let key = directory.path().join("node-4.key");
    let before = std::fs::read(&key).unwrap();
    done(&format!("cert node 4 --replace --dir {at}"));
    assert_ne!(std::fs::read(&key).unwrap(), before);
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&key.metadata().unwrap()) & 0o777, 0o600);
}

/// A certificate names its member. A node without one, or with another member's, isn't let in.
#[test]
fn only_a_node_whose_certificate_names_its_id_joins() {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new(directory.path());
    let a = authority.start("a", 1);
    done(&format!("cluster init --open --endpoints {}", a.url()));

    let plain = Single::start(directory.path(), "plain", &[]);
    refused(69, &format!("cluster add {} --retry-timeout 0s --endpoints {}", plain.peer, a.url()));
    let other = authority.start("other", 7);
    let said = refused(69, &format!("cluster add {} --retry-timeout 0s --endpoints {}", other.peer, a.url()));
    assert!(said.contains("node-2.kunci"), "{said}");
    assert_eq!(voters(&a.cluster()), [1]);

    let b = authority.start("b", 2);
    assert_eq!(done(&format!("cluster add {} --endpoints {}", b.peer, a.url())), "node 2 is a voter\n");
    acquire(b.http(), "r", "w");
}

#[test]
fn an_emptied_node_comes_back_with_its_old_certificate_or_with_that_of_its_new_id() {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new(directory.path());
    let nodes = [("a", 1), ("b", 2), ("c", 3)].map(|(name, node_id)| authority.start(name, node_id));
    let all = endpoints(&nodes);
    done(&format!("cluster form --open {all}"));
    let token = acquire(nodes[0].http(), "kept", "w")["fencingToken"].as_u64().unwrap();
    let [a, b, _c] = nodes;
    let mend = |old: u64, new: u64| {
        let mended = done(&format!("cluster mend --after 0s {all}"));
        assert_eq!(mended, format!("node {new} is a voter, in the place of node {old}\n"));
        until("the old member is gone", || (!voters(&a.cluster()).contains(&old)).then_some(()));
    };

    let b = authority.restart(b, "emptied", 2);
    mend(2, 4);
    let b = authority.restart(b, "emptied-again", 2);
    mend(4, 5);

    // After a restart it calls the others, and they call it.
    let b = authority.restart(b, "emptied-again", 2);
    for leader in [5, 1] {
        let transfer = format!("cluster transfer {leader} {all}");
        until("the lead has moved", || kunci(&transfer).status.success().then_some(()));
        assert_eq!(until("a lock is read", || holder(b.http(), "kept")), ("w".to_owned(), token));
    }

    let _b = authority.restart(b, "with-a-new-certificate", 6);
    mend(5, 6);
}

#[test]
fn a_founder_whose_certificate_is_anothers_says_so_and_ends() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Authority::new(directory.path()).start("a", 5);

    let said = refused(69, &format!("cluster init --open --retry-timeout 0s --endpoints {}", node.url()));

    assert!(said.contains("node-1.kunci"), "{said}");
    let ended = until("it ends", || node.node.ended());
    assert_eq!(ended.code(), Some(1), "{}", node.node.words());
}

#[test]
fn in_a_priority_cluster_a_certificate_names_the_place_in_peers() {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new(directory.path());
    let peers = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let list = peers.join(",");
    let [first, second, third] = [(0, 1), (1, 2), (2, 7)].map(|(index, node_id)| {
        let [ca, cert, key] = authority.flags(node_id);
        let flags =
            ["--peer", &peers[index], "--replication", "priority", "--peers", &list, &ca, &cert, &key];
        Node::spawn(&directory.path().join(index.to_string()), free_port(), &flags)
    });
    until("the second node answers", || cluster(second.http()));
    done(&format!("cluster init --open --endpoints {}", second.http()));

    let token = acquire(first.http(), "r", "w")["fencingToken"].as_u64().unwrap();
    let transfer = format!("cluster transfer 1 --endpoints {}", second.http());
    until("the first node is in sync, and takes the lead", || {
        kunci(&transfer).status.success().then_some(())
    });
    until("the third node's certificate is refused", || {
        second.words().contains("node-3.kunci").then_some(())
    });
    second.kill();

    assert_eq!(until("the first node answers", || holder(first.http(), "r")), ("w".to_owned(), token));
    assert!(until("the third node answers", || cluster(third.http()))["clusterId"].is_null());
}
