//! The network of one test, and its faults.
//!
//! Each node has a namespace. The test's own namespace has the clients, and a bridge that joins them with the nodes. Partitions are
//! DROP rules in the receiver's namespace. Delay is a token bucket, because some kernels have no netem.

use rustix::thread::{UnshareFlags, unshare_unsafe};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::process::Command;

/// Stands for the clients where a node's number is expected.
const CLIENTS: usize = 200;

/// The direction in which a cut between two nodes drops packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CutDirection {
    /// From the first to the second only.
    There,
    /// In both directions.
    Both,
}

/// The network namespaces of the nodes. Each exists as long as its file is open.
pub(crate) struct Network(Vec<File>);

impl Network {
    /// Moves this thread into its own network and mount namespaces, and creates the network for `count` nodes there.
    pub(super) fn enter(count: usize) -> Self {
        unshare(UnshareFlags::NEWNET | UnshareFlags::NEWNS);
        let namespace = || {
            unshare(UnshareFlags::NEWNET);
            File::open("/proc/thread-self/ns/net").unwrap()
        };
        let network = Self((0..count).map(|_| std::thread::spawn(namespace).join().unwrap()).collect());
        // Otherwise the test's mounts would spread to the machine.
        network.run(CLIENTS, "mount --make-rslave /");
        network.run(CLIENTS, "ip link add name hub type bridge");
        for number in 1..=count {
            let pair = format!("type veth peer name eth0 netns {}", network.namespace(number));
            network.run(CLIENTS, &format!("ip link add port{number} master hub up {pair}"));
            network.bring_up(number, "eth0");
        }
        network.bring_up(CLIENTS, "hub");
        network
    }

    fn bring_up(&self, number: usize, device: &str) {
        self.run(number, &format!("ip address add {}/24 dev {device}", host(number)));
        self.run(number, &format!("ip link set {device} up"));
        self.run(number, "ip link set lo up");
    }

    /// The path of a node's namespace.
    pub(super) fn namespace(&self, number: usize) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0[number - 1].as_raw_fd())
    }

    /// Drops everything from node `from` to node `to`, or between them.
    pub(crate) fn cut(&self, from: usize, to: usize, way: CutDirection) {
        self.drop_packets(from, to, "");
        if way == CutDirection::Both {
            self.drop_packets(to, from, "");
        }
    }

    /// Cuts a node off from the nodes named, both ways. Clients still reach it.
    pub(crate) fn isolate(&self, number: usize, others: &[usize]) {
        others.iter().for_each(|other| self.cut(number, *other, CutDirection::Both));
    }

    /// Drops everything between the clients and a node.
    pub(crate) fn cut_clients(&self, number: usize) {
        self.cut(CLIENTS, number, CutDirection::Both);
    }

    /// Drops this percentage of the packets between two nodes.
    pub(crate) fn lose(&self, one: usize, other: usize, of_hundred: u32) {
        let condition = format!("-m statistic --mode random --probability 0.{of_hundred:02}");
        self.drop_packets(one, other, &condition);
        self.drop_packets(other, one, &condition);
    }

    /// Limits a node's outgoing traffic to this many kilobits a second. Excess packets are queued for up to half a second.
    pub(crate) fn slow(&self, number: usize, kilobits: u32) {
        let bucket = format!("tbf rate {kilobits}kbit burst 16k latency 500ms");
        self.run(number, &format!("tc qdisc replace dev eth0 root {bucket}"));
    }

    /// Removes all network faults.
    pub(crate) fn heal(&self) {
        self.run(CLIENTS, "iptables -w -F");
        for number in 1..=self.0.len() {
            self.run(number, "iptables -w -F");
            // This fails unless the node was slow.
            drop(self.command(number, "tc qdisc del dev eth0 root").output());
        }
    }

    fn drop_packets(&self, from: usize, to: usize, condition: &str) {
        self.run(to, &format!("iptables -w -A INPUT -s {} {condition} -j DROP", host(from)));
    }

    fn command(&self, number: usize, words: &str) -> Command {
        let mut command = Command::new("env");
        if number != CLIENTS {
            command.args(["nsenter", &format!("--net={}", self.namespace(number))]);
        }
        command.args(words.split_whitespace());
        command
    }

    fn run(&self, number: usize, words: &str) {
        let output = self.command(number, words).output().unwrap();
        assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Where clients reach a node.
pub(crate) fn address(number: usize) -> SocketAddr {
    (host(number), 7400).into()
}

fn host(number: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, u8::try_from(number).unwrap())
}

#[expect(unsafe_code, reason = "no safe call gives a thread a new namespace")]
fn unshare(namespaces: UnshareFlags) {
    // SAFETY: only the flag `FILES` is unsound, and no caller passes it.
    unsafe { unshare_unsafe(namespaces) }.expect("these tests make network namespaces: run them as root");
}

#[cfg(test)]
mod tests;
