//! A thousand clients of `kunci-client` on three nodes, of which one after another is killed and started again.
//!
//! It checks only what is visible from outside a client: the library's results, the bytes on the wire, and what the nodes and the
//! kernel report.

mod beliefs;
mod member;
mod renewals;
mod tally;

use super::scene::Scene;
use crate::client::{begin, block_on, join};
use crate::clock::{ms, now_us, pause, since};
use crate::testbed::{Node, Testbed, address, get};
use crate::vitals::Vitals;
use beliefs::Beliefs;
use kunci_client::Client;
use kunci_harness::{eventually, is_in_own_process, until};
use kunci_oracle::Random;
use member::{Shared, live};
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::json;
use std::thread::JoinHandle;

const CLIENTS: u64 = 1_000;
/// The number of client groups. Each group has its own thread and runtime.
const CROWDS: u64 = 4;
/// How often a node dies. Each death takes about six seconds.
const DEATHS: usize = 10;
/// The limit on open files: one connection from each client to each node, and some to spare.
const FILES: u64 = 8_192;
/// The memory limit in MiB. A few hundred leases and a thousand connections need less.
const MEMORY_MAX_MIB: u64 = 512;

/// However often nodes die, no two clients believe at once that they hold the same lock (guarantee S1), tokens grow (S2), and
/// renewals keep their schedule. At the end no waiter, lease, task, connection or file is left.
#[test]
#[ignore = "long"]
fn a_thousand_clients_outlive_every_node_and_leave_nothing_behind() {
    // It measures the memory and the files of the whole process.
    if !is_in_own_process() {
        return;
    }
    more_files();
    // Not a `Scene::quiet`, which would keep a forgotten waiter for longer than the default policy does.
    let (mut scene, shared) = (Scene::prepare(3), Shared::default());
    scene.testbed.nodes().for_each(Node::start);
    scene.testbed.form(3);
    let (own_before, nodes_before) = (Vitals::own(), vitals(&mut scene.testbed));

    let crowds: Vec<_> = (0..CROWDS).map(|crowd| gather(crowd, shared.clone())).collect();
    let held_max = let_nodes_die(&mut scene.testbed, &shared);
    shared.ended.cancel();
    crowds.into_iter().for_each(join);

    let count = shared.renewals.count();
    println!("{}{count:?}\nat most {held_max} locks were held at one time", shared.tally);
    let violations = shared.beliefs.violations();
    assert!(violations.is_empty(), "{}: {:#?}", violations.len(), &violations[..violations.len().min(20)]);
    count.expect_no_storm(shared.tally.locks_had(), held_max);
    until("no lease or waiter is left", || get(1, "/locks?limit=10")["locks"] == json!([]));
    until("the clients have closed their files", || Vitals::own().files <= own_before.files + 8);
    until("the nodes have closed their files", || {
        let mut nodes = nodes_before.iter().zip(vitals(&mut scene.testbed));
        nodes.all(|(before, after)| after.files <= before.files + 64)
    });
    scene.close();
}

/// Tests the check itself: two unrelated clusters grant the same lock, and the check finds both holders.
#[test]
#[ignore = "long"]
fn two_who_believe_in_one_lock_are_found() {
    let mut testbed = Testbed::prepare(2);
    // The floor puts the first cluster's token above the second one's.
    for (number, request) in [(1, json!({ "tokenFloor": 2_000_000_000_000_000_u64 })), (2, json!({}))] {
        testbed.node(number).start();
        testbed.found(number, &request);
    }
    let violations = block_on(async {
        let (beliefs, mut held) = (Beliefs::default(), Vec::new());
        for number in 1..=2 {
            let client = Client::connect([address(number).to_string()]).await.unwrap();
            let lock = client.lock("soak/r").ttl(ms(600_000)).acquire().await.unwrap();
            held.push(beliefs.begin(lock).unwrap());
        }
        beliefs.violations()
    });
    assert!(violations.iter().any(|what| what.contains("both believed in")), "{violations:?}");
    assert!(violations.iter().any(|what| what.contains("comes after token")), "{violations:?}");
}

/// Starts one group of clients on its own thread and runtime. None of their tasks may be left when they have finished.
fn gather(crowd: u64, shared: Shared) -> JoinHandle<()> {
    begin(async move || {
        let numbers = (crowd..CLIENTS).step_by(usize::try_from(CROWDS).unwrap());
        let members: tokio::task::JoinSet<_> = numbers.map(|number| live(shared.clone(), number)).collect();
        members.join_all().await;
        let metrics = tokio::runtime::Handle::current().metrics();
        eventually("no task of a client is left", async || metrics.num_alive_tasks() == 0).await;
    })
}

/// Kills one node after another and starts it again. Returns the most locks that were held at one time.
fn let_nodes_die(testbed: &mut Testbed, shared: &Shared) -> usize {
    let (mut random, mut held_max) = (Random::new(crate::seed(), 1_000_000), 0);
    // Waits for so long, and until clients have had more locks.
    let mut watch = |time_ms: u64, testbed: &mut Testbed| {
        let (began_us, had) = (now_us(), shared.tally.locks_had());
        until("the clients get locks", || {
            pause(150);
            held_max = held_max.max(shared.beliefs.count());
            for process in vitals(testbed).into_iter().chain([Vitals::own()]) {
                assert!(process.memory_mib <= MEMORY_MAX_MIB, "{process}");
            }
            since(began_us) >= ms(time_ms) && shared.tally.locks_had() >= had + 20
        });
    };
    for number in (1..=3).cycle().take(DEATHS) {
        watch(random.between(2_500, 5_000), testbed);
        testbed.node(number).must_not_have_ended();
        testbed.node(number).kill();
        watch(random.between(300, 3_000), testbed);
        testbed.revive(number);
    }
    held_max
}

fn vitals(testbed: &mut Testbed) -> Vec<Vitals> {
    testbed.nodes().filter_map(|node| Vitals::of(node.process_id()?)).collect()
}

/// Raises the limit on open files to what a thousand clients need, for the nodes too, which inherit it.
fn more_files() {
    let mut limit = getrlimit(Resource::Nofile);
    assert!(
        limit.maximum.is_none_or(|most| most >= FILES),
        "{limit:?}: at least {FILES} open files are needed"
    );
    if limit.current.is_some_and(|current| current < FILES) {
        limit.current = Some(FILES);
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}
