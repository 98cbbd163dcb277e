//! A cluster that requires access tokens, for the tests of the Redis and etcd protocols.

use kunci_harness::cluster::{Single, done};
use std::path::Path;
use std::process::Command;

/// An admin, and the callers `one` and `two`, which may lock what is under `jobs/`.
pub(crate) struct Callers {
    /// The flags with which a command asks the node as the admin.
    pub(crate) as_admin: String,
    /// The access tokens of `one` and `two`.
    pub(crate) tokens: [String; 2],
}

impl Callers {
    /// Forms a cluster of this node. Each access token is also in a file of `directory`, with its caller's name.
    pub(crate) fn form(node: &Single, directory: &Path) -> Self {
        let file = |name: &str| directory.join(name).display().to_string();
        done(&format!("cluster init --endpoints {} --admin-token-file {}", node.url(), file("admin")));
        let as_admin = format!("--endpoints {} --access-token-file {}", node.url(), file("admin"));
        let mut role = Command::new(kunci_harness::program());
        role.args(["access", "role", "put", "jobs", "--rule", "lock prefix jobs/"]).args(as_admin.split(' '));
        assert!(role.output().unwrap().status.success());
        let tokens = ["one", "two"].map(|caller| {
            done(&format!("access caller put {caller} --role jobs {as_admin}"));
            done(&format!("access token new {caller} --file {} {as_admin}", file(caller)));
            std::fs::read_to_string(file(caller)).unwrap().trim().to_owned()
        });
        Self { as_admin, tokens }
    }
}
