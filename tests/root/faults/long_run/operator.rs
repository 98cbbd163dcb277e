//! What the operator does, with the commands of the manual. The faults go on meanwhile, and a command that fails is repeated.

use super::clients::{self, ClientKind};
use super::deployment::{CELLS, CellName, ROOT};
use super::experiment::Experiment;
use super::imports::{self, SYSTEMS};
use super::judge::CellLoss;
use super::nemesis::pick;
use crate::clock::now_us;
use crate::testbed::address;
use serde_json::Value;
use std::time::Duration;

/// The longest lease of any client, which is a ZooKeeper session.
const LONGEST_LEASE: Duration = Duration::from_secs(4);

/// Forms the first cluster with the earlier release, and starts the clients and the faults.
///
/// The libraries lock in the namespace `soak`, and HTTP, Redis, etcd and ZooKeeper clients compete in `mixed`.
pub(super) fn set_up(experiment: &mut Experiment) {
    experiment.deployment.run_offline("cert ca");
    form(experiment, ROOT);
    let rules =
        ["soak/", "mixed/", "from-", "bulk-"].map(|prefix| format!("--rule 'lock,read prefix {prefix}'"));
    experiment.kunci(ROOT, &format!("access role put worker {}", rules.join(" ")));
    experiment.kunci(ROOT, "access caller put worker --role worker");
    experiment.kunci(ROOT, "access token new worker --file worker.token");
    for (name, library) in clients::libraries() {
        experiment.start_client(&name, library);
    }
    for arguments in ["http soak", "http mixed", "redis mixed", "etcd mixed", "zookeeper mixed"] {
        experiment.start_client(&arguments.replace(' ', "-"), ClientKind::Protocol(arguments.to_owned()));
    }
    experiment.until_all_are_served();
    experiment.begin_faults();
}

/// Only a lone cluster takes imports, so they come first. The other cells join with the earlier release.
pub(super) fn upgrade_and_federate(experiment: &mut Experiment) {
    ROOT.nodes().into_iter().for_each(|number| upgrade(experiment, ROOT, number));
    SYSTEMS.into_iter().for_each(|system| imports::import(experiment, system));
    for cell in [CELLS[1], CELLS[2]] {
        form(experiment, cell);
        experiment.kunci(ROOT, &format!("cells join {cell} {} --root-name {ROOT}", cell.endpoints()));
        experiment.kunci(ROOT, &format!("cells assign bulk-{cell} {cell}"));
        for number in cell.nodes() {
            move_slots(experiment, cell);
            upgrade(experiment, cell, number);
        }
    }
    CELLS.into_iter().for_each(|cell| experiment.kunci(cell, "cluster raise-level --yes"));
    experiment.start_client("bulk", ClientKind::Protocol("bulk bulk".to_owned()));
}

/// Does each kind of operation once, and then draws them until the time is over.
pub(super) fn work_until_the_end(experiment: &mut Experiment) {
    let long_lived = experiment.deployment.long_lived;
    let restorable: Vec<_> = CELLS.into_iter().filter(|cell| !cell.nodes().contains(&long_lived)).collect();
    let (mut first, mut home_of_mixed) = (0..6, ROOT);
    while let Some(kind) =
        first.next().or_else(|| (!experiment.is_over()).then(|| experiment.random.between(0, 7)))
    {
        let cell = pick(&mut experiment.random, &CELLS);
        match kind {
            0 | 6 => move_slots(experiment, cell),
            1 | 7 => {
                home_of_mixed = other_than(experiment, home_of_mixed);
                experiment.kunci(cell, &format!("cells move mixed {home_of_mixed}"));
                let home = experiment.deployment.directory.join("mixed.home");
                std::fs::write(home, home_of_mixed.endpoints()).unwrap();
                experiment.deployment.count("operation move of keys and znodes");
            }
            2 => renew_certificates(experiment, cell),
            3 => replace_node(experiment, cell),
            4 => hand_over(experiment, cell),
            _ => {
                let lost = pick(&mut experiment.random, &restorable);
                lose_and_restore(experiment, lost, home_of_mixed);
            }
        }
        experiment.until_all_are_served();
    }
}

fn host(number: usize) -> String {
    address(number).ip().to_string()
}

fn other_than(experiment: &mut Experiment, cell: CellName) -> CellName {
    pick(&mut experiment.random, &Vec::from_iter(CELLS.into_iter().filter(|other| *other != cell)))
}

fn form(experiment: &mut Experiment, cell: CellName) {
    let deployment = &mut experiment.deployment;
    let hosts = cell.nodes().map(host).join(" ");
    deployment.run_offline(&format!("cert cluster {hosts} --dir {cell} --ca-dir ."));
    cell.nodes().into_iter().for_each(|number| deployment.testbed.node(number).start());
    experiment.kunci(
        cell,
        &format!("cluster form --access-token-file {cell}/node.token --admin-token-file admin.token"),
    );
    // Only now faults may strike it.
    experiment.deployment.started.push(cell);
}

/// Waits until the node is a healthy voter, and returns its id.
fn until_healthy(experiment: &mut Experiment, cell: CellName, number: usize) -> u64 {
    experiment.until(&format!("the health of node {number}"), |experiment| {
        let member = experiment.deployment.members(cell).remove(&number)?;
        member["id"].as_u64().filter(|_| member["healthy"] == true && member["role"] != "learner")
    })
}

fn upgrade(experiment: &mut Experiment, cell: CellName, number: usize) {
    experiment.repair();
    experiment.deployment.note(&format!("node {number} is upgraded"));
    let node = experiment.deployment.testbed.node(number);
    node.stop();
    node.set_program(kunci_harness::program());
    node.start();
    until_healthy(experiment, cell, number);
    experiment.wait(Duration::from_secs(3));
    experiment.deployment.count("operation upgrade of a node");
}

/// Moves a quarter of the libraries' namespace. Their locks have the slots from 559 to 917.
fn move_slots(experiment: &mut Experiment, target: CellName) {
    let first = experiment.random.between(6, 12) * 64;
    experiment.kunci(target, &format!("cells move soak {target} --slots {first}-{}", first + 255));
    experiment.deployment.count("operation move of slots");
}

fn hand_over(experiment: &mut Experiment, cell: CellName) {
    let number = pick(&mut experiment.random, &cell.nodes());
    let id = until_healthy(experiment, cell, number);
    experiment.kunci(cell, &format!("cluster transfer {id}"));
    experiment.deployment.count("operation transfer of the lead");
}

fn renew_certificates(experiment: &mut Experiment, cell: CellName) {
    const SHOWS_ITS_FILE: &str = "import ssl, sys; host, file = sys.argv[1:]; \
        sys.exit(ssl.get_server_certificate((host, 7400), timeout=1) not in open(file).read())";
    experiment.deployment.run_offline(&format!("cert renew --dir {cell} --ca-dir ."));
    experiment.wait(Duration::from_secs(10));
    for host in cell.nodes().map(host) {
        experiment.until(&format!("the new certificate of {host}"), |experiment| {
            let mut python = experiment.deployment.command(&clients::python(), "worker");
            python.args(["-c", SHOWS_ITS_FILE, &host, &format!("{cell}/{host}/node.pem")]);
            python.output().unwrap().status.success().then_some(())
        });
    }
    experiment.deployment.count("operation renewal of certificates");
}

/// A node loses its disk, and a new one takes its place at the same address.
fn replace_node(experiment: &mut Experiment, cell: CellName) {
    let long_lived = experiment.deployment.long_lived;
    let number = pick(
        &mut experiment.random,
        &Vec::from_iter(cell.nodes().into_iter().filter(|own| *own != long_lived)),
    );
    let (id, host) = (until_healthy(experiment, cell, number), host(number));
    destroy(experiment, &[number]);
    experiment.kunci(cell, &format!("cert add {host} --replaces {id} --dir {cell} --ca-dir ."));
    experiment.deployment.testbed.node(number).start();
    let peer = experiment.deployment.testbed.node(number).peer();
    // The replacement may also finish by itself after the command has failed.
    experiment.until("the replacement", |experiment| {
        let is_done = experiment.try_kunci(cell, &format!("cluster replace {id} {peer}"));
        let is_new_voter = |member: &Value| member["id"] != id && member["role"] != "learner";
        (is_done || experiment.deployment.members(cell).get(&number).is_some_and(is_new_voter)).then_some(())
    });
    experiment.deployment.count("operation replacement of a node");
}

fn destroy(experiment: &mut Experiment, numbers: &[usize]) {
    experiment.repair();
    numbers.iter().for_each(|number| experiment.deployment.testbed.node(*number).kill());
    numbers.iter().for_each(|number| experiment.deployment.testbed.node(*number).wipe());
    experiment.deployment.note(&format!("the nodes {numbers:?} have lost their disks"));
}

/// Saves a backup, moves slots so that it is outdated, destroys the cell, and restores it.
fn lose_and_restore(experiment: &mut Experiment, cell: CellName, home_of_mixed: CellName) {
    let saved_ns = now_us() * 1_000;
    experiment.kunci(cell, &format!("backup save {cell}.backup"));
    let target = pick(&mut experiment.random, &CELLS);
    move_slots(experiment, target);
    experiment.until_all_are_served();
    destroy(experiment, &cell.nodes());
    let imported = SYSTEMS.into_iter().filter(|_| cell == ROOT).map(|system| format!("from-{system}"));
    let namespaces = imported.chain((cell == home_of_mixed).then(|| "mixed".to_owned())).collect();
    experiment.judge.losses.push(CellLoss { namespaces, saved_ns, lost_ns: now_us() * 1_000 });

    let (deployment, [first, others @ ..]) = (&mut experiment.deployment, cell.nodes());
    let data = deployment.testbed.data_of(first);
    deployment
        .run_offline(&format!("backup restore {cell}.backup --data {data} --close-for {LONGEST_LEASE:?}"));
    for (id, number) in (1..).zip(cell.nodes()) {
        deployment.run_offline(&format!("cert add {} --id {id} --dir {cell} --ca-dir .", host(number)));
        deployment.testbed.node(number).start();
    }
    for number in others {
        let peer = experiment.deployment.testbed.node(number).peer();
        experiment.kunci(cell, &format!("cluster add {peer}"));
    }
    let (survivor, endpoints) = (other_than(experiment, cell), cell.endpoints());
    experiment.kunci(survivor, &format!("cells join {cell} {endpoints} --replace"));
    // The slots that moved in after the backup are closed.
    experiment.wait(LONGEST_LEASE);
    experiment.kunci(cell, &format!("open soak/ --prefix --cell {cell}"));
    experiment.deployment.count("operation backup and restore");
}
