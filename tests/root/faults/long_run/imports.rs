//! Imports from a real Redis, etcd and ZooKeeper, whose clients keep locking and counting meanwhile.

use super::clients::{ClientKind, OwnedProcess};
use super::deployment::ROOT;
use super::experiment::Experiment;

/// Each system's namespace is `from-` and its name.
pub(super) const SYSTEMS: [&str; 3] = ["redis", "etcd", "zookeeper"];

/// The old server's port in the clients' network namespace.
const PORT: &str = "7000";

pub(super) fn import(experiment: &mut Experiment, system: &str) {
    let (deployment, namespace) = (&experiment.deployment, format!("from-{system}"));
    let directory = deployment.directory.join(&namespace);
    std::fs::create_dir(&directory).unwrap();
    let script = kunci_harness::root().join(format!("tests/root/holders/originals/{system}.sh"));
    let mut server = crate::testbed::command("sh");
    server.arg(script).args(["start", "127.0.0.1", PORT, PORT]).current_dir(directory);
    server.stdout(deployment.log("old-servers")).stderr(deployment.log("old-servers"));
    let _server = OwnedProcess(server.spawn().unwrap());
    let arguments = format!("{system} {namespace} --old 127.0.0.1:{PORT}");
    experiment.start_client(&namespace, ClientKind::Protocol(arguments));
    experiment.until_all_are_served();

    let prefix = if system == "zookeeper" { format!("/{namespace}") } else { format!("{namespace}/") };
    let switches =
        format!("--switch 'touch {namespace}.switched' --switch-back 'rm -f {namespace}.switched'");
    // The leases are shorter than the import's pause. Their holders stop in time, as this flag requires.
    let risks = "--allow-lost-locks";
    experiment.kunci(
        ROOT,
        &format!("import {system} --from 127.0.0.1:{PORT} --prefix {prefix} {switches} {risks}"),
    );

    experiment.until_all_are_served();
    experiment.stop_client(&namespace);
    experiment.deployment.count("operation import");
}

/// Lets the judge see that the imported counters have outlasted the run.
pub(super) fn read_again(experiment: &mut Experiment) {
    for system in SYSTEMS {
        experiment.start_client(
            &format!("from-{system}-again"),
            ClientKind::Protocol(format!("{system} from-{system}")),
        );
    }
}
