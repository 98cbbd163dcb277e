//! Checks that the memory, descriptors and disk use of all processes stay bounded, and that those of the long-lived node level off.

use super::clients::LoadClient;
use super::deployment::{Deployment, NODES};
use crate::vitals::Vitals;
use std::io::Write as _;

const SAMPLE_EVERY_S: u64 = 5;
/// A process that is younger is still filling its buffers, above all that of the last 65,536 events.
const JUDGED_AFTER_S: u64 = 45 * 60;

/// What is measured, and the most that any process may have at any time.
const MEASURES: [(&str, u64); 3] = [("MiB of memory", 512), ("descriptors", 512), ("MiB of disk", 512)];

/// The samples of the long-lived node's present process.
#[derive(Default)]
pub(super) struct Growth {
    process: u32,
    first_s: u64,
    last_s: u64,
    samples: [Vec<u64>; 3],
}

impl Growth {
    pub(super) fn tick(&mut self, deployment: &mut Deployment, clients: &[LoadClient]) {
        let now_s = deployment.age_s();
        if now_s < self.last_s + SAMPLE_EVERY_S {
            return;
        }
        self.last_s = now_s;
        for (name, vitals) in clients.iter().filter_map(|client| Some((&client.name, client.vitals()?))) {
            record(deployment, name, vitals, 0);
        }
        for number in 1..=NODES {
            let Some(process) = deployment.testbed.node(number).process_id() else { continue };
            let Some(vitals) = Vitals::of(process) else { continue };
            let disk_mib = deployment.testbed.node(number).used_kib() >> 10;
            let sample = record(deployment, &format!("node {number}"), vitals, disk_mib);
            if number == deployment.long_lived {
                if process != self.process {
                    (self.process, self.first_s, self.samples) = (process, now_s, Default::default());
                }
                self.samples.iter_mut().zip(sample).for_each(|(samples, value)| samples.push(value));
            }
        }
    }

    pub(super) fn expect_level(&self) {
        let age_s = self.last_s - self.first_s;
        if age_s < JUDGED_AFTER_S {
            println!(
                "growth is NOT judged: the long-lived node has run for {age_s} s, and needs {JUDGED_AFTER_S} s"
            );
            return;
        }
        for (samples, (what, _)) in self.samples.iter().zip(MEASURES) {
            println!("{what} of the long-lived node, in each third of {age_s} s: {:?}", thirds(samples));
        }
        for (samples, (what, _)) in self.samples.iter().zip(MEASURES) {
            assert!(levels_off(samples), "the {what} don't level off: see usage.log");
        }
    }
}

/// Writes a sample to `usage.log`, and fails if it is above a limit.
fn record(deployment: &Deployment, process: &str, vitals: Vitals, disk_mib: u64) -> [u64; 3] {
    let line = format!("{} s {vitals} {disk_mib:>4} MiB of disk: {process}\n", deployment.age_s());
    deployment.log("usage").write_all(line.as_bytes()).unwrap();
    let sample = [vitals.memory_mib, vitals.files as u64, disk_mib];
    for (value, (what, most)) in sample.into_iter().zip(MEASURES) {
        assert!(value <= most, "{process} has {value} {what}, expected at most {most}");
    }
    sample
}

/// The 90th percentile of each third. It ignores a short peak, and the phase of a log that grows and is cut.
fn thirds(samples: &[u64]) -> [u64; 3] {
    [0, 1, 2].map(|third| {
        let mut part = samples[samples.len() * third / 3..samples.len() * (third + 1) / 3].to_vec();
        part.sort_unstable();
        part[part.len() * 9 / 10]
    })
}

/// Whether the last third is at most 15 % above the higher of the others.
fn levels_off(samples: &[u64]) -> bool {
    let [first, second, last] = thirds(samples);
    last * 100 <= first.max(second) * 115
}

#[test]
fn a_leak_is_told_from_a_log_that_is_cut_and_from_a_buffer_that_fills() {
    let levels = |value: fn(u64) -> u64| levels_off(&Vec::from_iter((0..600).map(value)));
    assert!(levels(|time| 50 + time % 70));
    assert!(levels(|time| 50 + time.min(300)));
    assert!(!levels(|time| 50 + time / 10));
    assert!(!levels(|time| 50 + time % 70 + time / 5));
}
