//! Each fault of the network does what it says, shown with plain datagrams.

use super::{CutDirection, Network, host};
use kunci_harness::until;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::net::UdpSocket;
use std::os::fd::AsFd as _;
use std::time::Duration;
use tokio::time::Instant;

/// Two new sockets, for datagrams from one node to another.
struct Link {
    sender: UdpSocket,
    receiver: UdpSocket,
}

impl Link {
    fn new(network: &Network, from: usize, to: usize) -> Self {
        let bind = |number: usize| {
            let namespace = network.0[number - 1].as_fd();
            move_into_link_name_space(namespace, Some(LinkNameSpaceType::Network)).unwrap();
            UdpSocket::bind((host(number), 0)).unwrap()
        };
        let (sender, receiver) =
            std::thread::scope(|scope| scope.spawn(|| (bind(from), bind(to))).join()).unwrap();
        sender.connect(receiver.local_addr().unwrap()).unwrap();
        receiver.set_nonblocking(true).unwrap();
        Self { sender, receiver }
    }

    /// Sends one datagram of 1,000 bytes, and counts those that have arrived since the last call.
    fn send(&self) -> usize {
        self.sender.send(&[7; 1_000]).unwrap();
        self.arrived()
    }

    fn arrived(&self) -> usize {
        std::iter::from_fn(|| self.receiver.recv(&mut [0]).ok()).count()
    }
}

/// Expects that datagrams pass between the `open` pairs of nodes, and not between the `cut` ones.
#[track_caller]
fn expect_links(network: &Network, open: &[(usize, usize)], cut: &[(usize, usize)]) {
    for (from, to) in open {
        let link = Link::new(network, *from, *to);
        until("a datagram arrives", || link.send() > 0);
    }
    for (from, to) in cut {
        let link = Link::new(network, *from, *to);
        let arrived = link.send();
        std::thread::sleep(Duration::from_millis(300));
        assert_eq!(arrived + link.arrived(), 0, "from {from} to {to}");
    }
}

#[test]
fn cuts_are_one_way_or_both_and_heal() {
    let network = Network::enter(3);
    expect_links(&network, &[(1, 2), (2, 1)], &[]);

    network.cut(1, 2, CutDirection::There);
    expect_links(&network, &[(2, 1)], &[(1, 2)]);

    network.isolate(3, &[1, 2]);
    expect_links(&network, &[(2, 1)], &[(1, 3), (3, 1), (3, 2)]);

    network.heal();
    expect_links(&network, &[(1, 2), (3, 1), (2, 3)], &[]);
}

#[test]
#[ignore = "long"]
fn a_lossy_link_loses_about_what_it_should_and_a_slow_one_takes_its_time() {
    let network = Network::enter(2);
    expect_links(&network, &[(1, 2)], &[]);

    network.lose(1, 2, 30);
    let link = Link::new(&network, 1, 2);
    let arrived: usize = (0..1_000).map(|_| link.send()).sum();
    assert!((600..800).contains(&arrived), "{arrived} of 1000 arrived");
    network.heal();

    network.slow(1, 1_000);
    let (link, began_at) = (Link::new(&network, 1, 2), Instant::now());
    let mut arrived: usize = (0..40).map(|_| link.send()).sum();
    until("all datagrams arrive", || {
        arrived += link.arrived();
        arrived == 40
    });
    assert!(began_at.elapsed() > Duration::from_millis(100), "{:?}", began_at.elapsed());
}
