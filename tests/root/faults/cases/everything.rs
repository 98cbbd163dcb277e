//! Faults of all kinds, chosen by the seed.

use super::scene::Scene;
use crate::clock::{ms, now_us, pause, since};
use crate::testbed::{CutDirection, DiskFault, Testbed};
use kunci_harness::assert_latency;
use kunci_oracle::Random;
use std::time::Duration;

/// How long faults are injected. `KUNCI_FAULTS_SECONDS` overrides it for long runs.
const SECONDS: u64 = 40;

/// The safety guarantees S1 to S8 (one holder, growing tokens and the others in docs/guarantees.md) hold under random faults:
/// kills, stalls, partitions, packet loss, slow disks, planned stops, leadership transfers and power cuts, one after another and
/// sometimes two at a time. Once all faults are repaired, every client is served again.
#[test]
fn no_mixture_of_faults_breaks_a_promise() {
    let mut scene = Scene::mixed("no_mixture_of_faults_breaks_a_promise", 3);
    let mut random = Random::new(scene.run.seed(), 5_000);
    let seconds = std::env::var("KUNCI_FAULTS_SECONDS").ok().and_then(|text| text.parse().ok());
    let long = Duration::from_secs(seconds.unwrap_or(SECONDS));
    let begun_us = now_us();
    while since(begun_us) < long {
        pause(random.between(200, 1_500));
        let count = if random.percent(25) { 2 } else { 1 };
        for _ in 0..count {
            one_fault(&mut scene.testbed, &mut random);
        }
        pause(random.between(100, 2_500));
        mend(&mut scene.testbed);
    }
    let mended_us = now_us();
    pause(3_000);
    let next = scene.await_grant_ms(mended_us);
    println!("from the last repair to the next grant: {next} ms");
    assert_latency!(ms(next), ms(2_500));
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

fn one_fault(testbed: &mut Testbed, random: &mut Random) {
    let number = usize::try_from(random.between(1, 3)).unwrap();
    let others = testbed.others(number);
    let other = others[usize::try_from(random.between(0, 1)).unwrap()];
    let kind = random.between(0, 11);
    println!("{} ms: fault {kind} on node {number}, with {other}", now_us() / 1_000);
    match kind {
        0 | 1 => testbed.node(number).kill(),
        2 if testbed.node(number).is_answering() => testbed.node(number).pause(),
        3 => testbed.network().isolate(number, &others),
        4 => testbed.network().cut(number, other, CutDirection::Both),
        5 => testbed.network().cut(number, other, CutDirection::There),
        6 => testbed.network().lose(number, other, 40),
        7 => testbed.network().cut_clients(number),
        8 if testbed.node(number).is_answering() => {
            let _slow = testbed.node(number).spoil_disk(DiskFault::Slow(Duration::from_millis(400)));
            pause(random.between(200, 1_500));
        }
        9 if testbed.node(number).is_answering() => drop(testbed.node(number).stop(Duration::from_secs(15))),
        // Whether or not this is refused, no client may notice.
        10 => drop(testbed.ask(number, "POST", "/cluster/transfer", Some(serde_json::json!({})))),
        11 if random.percent(30) => (1..=testbed.count()).for_each(|number| testbed.node(number).kill()),
        _ => {}
    }
}

fn mend(testbed: &mut Testbed) {
    testbed.network().heal();
    for number in 1..=testbed.count() {
        testbed.node(number).go_on_or_start();
    }
}
