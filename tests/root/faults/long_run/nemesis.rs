//! Injects the faults in rounds: up to three at once, then their repair, and then a few calm seconds.

use super::clients::LoadClient;
use super::deployment::{CELLS, CellName, Deployment, NODES};
use crate::clock::now_us;
use crate::testbed::{CutDirection, DiskFault, SlowDisk};
use kunci_oracle::Random;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The exit codes of a node whose disk fails: before it has opened its data directory, and afterwards.
const DISK_FAILED: [Option<i32>; 2] = [Some(1), Some(70)];
/// A node may need this long to exit after its disk's fault has ended.
const EXITS_WITHIN_US: u64 = kunci_harness::HANG.as_secs() * 1_000_000;

#[derive(Clone, Copy, Debug)]
enum LongRunFault {
    KillNode,
    KillCell,
    PauseNode,
    IsolateNode,
    CutOneWay,
    IsolateCell,
    CutClients,
    LosePackets,
    SlowLink,
    SlowSync,
    FailedSync,
    FullDisk,
    PauseClient,
    KillClient,
}

/// Those that stand twice are drawn twice as often.
const FAULTS: [LongRunFault; 17] = [
    LongRunFault::KillNode,
    LongRunFault::KillNode,
    LongRunFault::KillCell,
    LongRunFault::PauseNode,
    LongRunFault::PauseNode,
    LongRunFault::IsolateNode,
    LongRunFault::IsolateNode,
    LongRunFault::CutOneWay,
    LongRunFault::IsolateCell,
    LongRunFault::CutClients,
    LongRunFault::LosePackets,
    LongRunFault::SlowLink,
    LongRunFault::SlowSync,
    LongRunFault::FailedSync,
    LongRunFault::FullDisk,
    LongRunFault::PauseClient,
    LongRunFault::KillClient,
];

pub(super) struct Nemesis {
    random: Random,
    /// When the next round or repair is due. Without a time, none is.
    due_us: Option<u64>,
    round: Option<FaultRound>,
    /// The nodes that may exit because of their disks, and until when.
    may_exit: BTreeMap<usize, u64>,
}

/// What has to be repaired.
#[derive(Default)]
struct FaultRound {
    /// The nodes with a fault of their process or disk.
    nodes: BTreeSet<usize>,
    tracers: Vec<SlowDisk>,
    has_network_fault: bool,
}

pub(super) fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.between(1, choices.len() as u64)).unwrap() - 1]
}

impl Nemesis {
    pub(super) fn new(random: Random) -> Self {
        Self { random, due_us: None, round: None, may_exit: BTreeMap::new() }
    }

    pub(super) fn begin(&mut self) {
        self.due_us = Some(now_us());
    }

    /// Sometimes begins the next round at once. Most commands are so quick that no fault would begin during them by chance.
    pub(super) fn notice_command(&mut self) {
        if self.round.is_none() && self.random.percent(40) {
            self.due_us = self.due_us.map(|_| now_us() + self.random.between(0, 200_000));
        }
    }

    pub(super) fn end(&mut self, deployment: &mut Deployment, clients: &[LoadClient]) {
        self.repair(deployment, clients);
        self.due_us = None;
    }

    /// Does what is due.
    pub(super) fn tick(&mut self, deployment: &mut Deployment, clients: &mut [LoadClient]) {
        self.check_exits(deployment);
        if self.due_us.is_none_or(|due_us| now_us() < due_us) {
            return;
        }
        let next_ms = if self.round.is_some() {
            self.repair(deployment, clients);
            self.random.between(2_000, 10_000)
        } else {
            // The leaders are looked up before the first fault makes that slow.
            let targets: Vec<_> =
                (0..self.random.between(1, 3)).filter_map(|_| self.draw_target(deployment)).collect();
            for target in targets {
                self.inject(target, deployment, clients);
            }
            // The long ones outlast the 10 s of a waiter's grace and of a move's silent target.
            if self.random.percent(10) { 15_000 } else { self.random.between(300, 6_000) }
        };
        self.due_us = Some(now_us() + next_ms * 1_000);
    }

    /// Ends the present faults.
    pub(super) fn repair(&mut self, deployment: &mut Deployment, clients: &[LoadClient]) {
        let Some(FaultRound { nodes, tracers, has_network_fault }) = self.round.take() else { return };
        drop(tracers);
        if has_network_fault {
            deployment.testbed.network().heal();
        }
        for number in nodes {
            deployment.testbed.node(number).free_disk();
            self.may_exit.entry(number).and_modify(|until| *until = (*until).min(now_us() + EXITS_WITHIN_US));
            if !deployment.testbed.node(number).is_answering() {
                deployment.testbed.node(number).go_on();
            }
        }
        clients.iter().for_each(|client| client.signal(Signal::CONT));
        deployment.note("all faults are repaired");
    }

    /// Fails if a node has exited, unless its disk has failed. Such a node is started again once the disk is repaired.
    fn check_exits(&mut self, deployment: &mut Deployment) {
        for number in 1..=NODES {
            let Some(status) = deployment.testbed.node(number).take_exit() else { continue };
            let had_disk_fault = self.may_exit.remove(&number).is_some_and(|until| now_us() < until);
            assert!(
                had_disk_fault && DISK_FAILED.contains(&status.code()),
                "node {number} has ended with {status}"
            );
            deployment.note(&format!("node {number} has exited because of its disk"));
            if !self.round.as_ref().is_some_and(|round| round.nodes.contains(&number)) {
                deployment.testbed.node(number).start();
            }
        }
    }

    /// Draws the target of a fault, which is a leader in two of three cases. There is none if its cell hasn't started yet.
    fn draw_target(&mut self, deployment: &Deployment) -> Option<(CellName, usize)> {
        let cell = Some(pick(&mut self.random, &CELLS)).filter(|cell| deployment.started.contains(cell))?;
        let any = pick(&mut self.random, &cell.nodes());
        let members = if self.random.percent(50) { deployment.members(cell) } else { BTreeMap::new() };
        let leader = members.into_iter().find(|(_, member)| member["role"] == "leader");
        Some((cell, leader.map_or(any, |(number, _)| number)))
    }

    /// Injects one fault, unless its target is unfit for it.
    fn inject(
        &mut self,
        (cell, number): (CellName, usize),
        deployment: &mut Deployment,
        clients: &mut [LoadClient],
    ) {
        let fault = pick(&mut self.random, &FAULTS);
        let index = pick(&mut self.random, &Vec::from_iter(0..clients.len()));
        let (client, mut round) = (&mut clients[index], self.round.take().unwrap_or_default());
        let target = match fault {
            LongRunFault::PauseClient => {
                client.signal(Signal::STOP);
                Some(client.name.clone())
            }
            LongRunFault::KillClient => {
                client.start(deployment);
                Some(client.name.clone())
            }
            LongRunFault::KillCell => {
                let killed =
                    cell.nodes().map(|number| self.strike_node(fault, number, deployment, &mut round));
                killed.contains(&true).then(|| format!("cell {cell}"))
            }
            _ if strike_network(fault, cell, number, deployment) => {
                round.has_network_fault = true;
                Some(format!("node {number}"))
            }
            _ => self.strike_node(fault, number, deployment, &mut round).then(|| format!("node {number}")),
        };
        if let Some(target) = target {
            deployment.note(&format!("fault {fault:?}: {target}"));
            deployment.count(&format!("fault {fault:?}"));
        }
        self.round = Some(round);
    }

    /// Returns whether the node's process or disk has got the fault.
    fn strike_node(
        &mut self,
        fault: LongRunFault,
        number: usize,
        deployment: &mut Deployment,
        round: &mut FaultRound,
    ) -> bool {
        let (may_end, node) = (number != deployment.long_lived, deployment.testbed.node(number));
        if !node.is_answering() || round.nodes.contains(&number) {
            return false;
        }
        match fault {
            LongRunFault::KillNode | LongRunFault::KillCell if may_end => node.kill(),
            LongRunFault::PauseNode => node.pause(),
            LongRunFault::SlowSync if node.has_log() => {
                let delay = Duration::from_millis(pick(&mut self.random, &[30, 300, 3_000]));
                round.tracers.push(node.spoil_disk(DiskFault::Slow(delay)));
            }
            LongRunFault::FailedSync if may_end && node.has_log() => {
                round.tracers.push(node.spoil_disk(DiskFault::Fails));
                self.may_exit.insert(number, u64::MAX);
            }
            LongRunFault::FullDisk if may_end => {
                // With 16 MiB a node is low on space, and goes on.
                node.fill_disk(pick(&mut self.random, &[4, 16 << 10]));
                self.may_exit.insert(number, u64::MAX);
            }
            _ => return false,
        }
        round.nodes.insert(number)
    }
}

/// Returns whether the fault is one of the network.
fn strike_network(fault: LongRunFault, cell: CellName, number: usize, deployment: &Deployment) -> bool {
    let network = deployment.testbed.network();
    let (peers, outside): (Vec<_>, Vec<_>) =
        deployment.testbed.others(number).into_iter().partition(|other| cell.nodes().contains(other));
    match fault {
        LongRunFault::IsolateNode => network.isolate(number, &peers),
        LongRunFault::CutOneWay => network.cut(number, peers[0], CutDirection::There),
        LongRunFault::IsolateCell => cell.nodes().into_iter().for_each(|own| network.isolate(own, &outside)),
        LongRunFault::CutClients => {
            cell.nodes().into_iter().filter(|own| *own <= number).for_each(|own| network.cut_clients(own));
        }
        LongRunFault::LosePackets => peers.iter().for_each(|peer| network.lose(number, *peer, 20)),
        LongRunFault::SlowLink => network.slow(number, 2_000),
        _ => return false,
    }
    true
}
