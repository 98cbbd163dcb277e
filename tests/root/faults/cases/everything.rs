//! Faults of all kinds, chosen by the seed.

use super::scene::Scene;
use crate::clock::{ms, now_us, pause};
use crate::testbed::{CutDirection, DiskFault, Node, Testbed, call};
use crate::workload::Plan;
use kunci_oracle::Random;
use serde_json::json;

/// How often faults are injected and repaired.
const ROUNDS: usize = 18;

/// The safety guarantees S1 to S8 (one holder, growing tokens and the others in docs/guarantees.md) hold under random faults:
/// kills, stalls, partitions, packet loss, slow disks, planned stops, leadership transfers and power cuts, one after another and
/// sometimes two at a time. Once all faults are repaired, every client is served again.
#[test]
fn no_mixture_of_faults_breaks_a_promise() {
    let mut scene = Scene::with(3, Node::use_default_timeouts).under(Plan::MIXED);
    let mut random = Random::new(crate::seed(), 5_000);
    for _ in 0..ROUNDS {
        pause(random.between(200, 1_500));
        let count = if random.percent(25) { 2 } else { 1 };
        for _ in 0..count {
            one_fault(&mut scene.testbed, &mut random);
        }
        pause(random.between(100, 2_500));
        scene.testbed.network().heal();
        scene.testbed.nodes().for_each(Node::go_on);
    }
    scene.close();
}

fn one_fault(testbed: &mut Testbed, random: &mut Random) {
    let number = usize::try_from(random.between(1, 3)).unwrap();
    let others = testbed.others(number);
    let other = others[usize::try_from(random.between(0, 1)).unwrap()];
    let (kind, is_answering) = (random.between(0, 11), testbed.node(number).is_answering());
    println!("{} ms: fault {kind} on node {number}, with {other}", now_us() / 1_000);
    match kind {
        0 | 1 => testbed.node(number).kill(),
        2 if is_answering => testbed.node(number).pause(),
        3 => testbed.network().isolate(number, &others),
        4 => testbed.network().cut(number, other, CutDirection::Both),
        5 => testbed.network().cut(number, other, CutDirection::There),
        6 => testbed.network().lose(number, other, 40),
        7 => testbed.network().cut_clients(number),
        8 if is_answering => {
            kunci_harness::until("the node opens its log", || testbed.node(number).has_log());
            let _slow = testbed.node(number).spoil_disk(DiskFault::Slow(ms(400)));
            pause(random.between(200, 1_500));
        }
        9 if is_answering => drop(testbed.node(number).stop()),
        // Whether or not this is refused, no client may notice. Another fault may delay its answer until the repair.
        10 => drop(std::thread::spawn(move || call(number, "POST", "/cluster/transfer", Some(&json!({}))))),
        11 if random.percent(30) => testbed.nodes().for_each(Node::kill),
        _ => {}
    }
}
