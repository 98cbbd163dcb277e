//! A cluster that requires access tokens.

use kunci_harness::Cluster;
use kunci_harness::processes::run;

/// The flag with which a command of the cluster runs as its administrator.
pub(crate) const AS_ADMIN: &str = "--access-token-file admin";

/// Forms the cluster, and returns the access tokens of the callers `one` and `two`, which may lock what is under `jobs/`.
pub(crate) fn form_with_callers(nodes: &mut Cluster) -> [String; 2] {
    nodes.form("--admin-token-file admin");
    let mut role = nodes.command(&format!("access role put jobs {AS_ADMIN} --rule"));
    assert_eq!(run(role.arg("lock prefix jobs/")).code, Some(0));
    ["one", "two"].map(|caller| {
        nodes.done(&format!("access caller put {caller} --role jobs {AS_ADMIN}"));
        nodes.done(&format!("access token new {caller} --file {caller} {AS_ADMIN}"));
        std::fs::read_to_string(nodes.directory().join(caller)).unwrap().trim().to_owned()
    })
}
