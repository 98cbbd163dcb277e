//! Tests that a simulated process uses what its host simulates, and the real system for the rest.

use futures::StreamExt as _;
use futures::future::BoxFuture;
use kunci_process::{
    Arrivals, Host, Network, Process, Randomness, SimulatedNetwork, Stream, listen, random_u64, spawn,
};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
const STRANGER: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 7), 1));

struct Always(u8);

impl Randomness for Always {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill(self.0);
    }
}

#[tokio::test]
async fn a_process_and_its_tasks_draw_from_their_host() {
    let process = Host::default().with_randomness(Always(1)).start("one");
    let drawn = process.run(async { spawn(async { random_u64() }).await }).await;
    assert_eq!(drawn.unwrap().unwrap().unwrap(), 0x0101_0101_0101_0101);
    assert_ne!(random_u64().unwrap(), random_u64().unwrap());
    let plain = Process::new("plain");
    assert_ne!(plain.enter(random_u64).unwrap(), plain.enter(random_u64).unwrap());
}

/// A simulated network on which every listener gets two connections, and every connect fails.
struct Knocking;

impl SimulatedNetwork for Knocking {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        let streams = [(); 2].map(|()| Ok(Stream::simulated(tokio::io::duplex(1).0, Some(STRANGER))));
        Ok(Arrivals { address, streams: futures::stream::iter(streams).boxed() })
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async { Err(io::ErrorKind::HostUnreachable.into()) })
    }
}

#[tokio::test]
async fn a_process_listens_and_connects_on_the_network_of_its_host() {
    let real = listen(ANY_PORT).unwrap();
    let process = Host::default().with_network(Knocking).start("one");
    let mut listener = process.enter(|| listen(real.address())).unwrap();
    assert_eq!(listener.accept().await.unwrap().peer_address(), Some(STRANGER));
    for network in [process.enter(Network::current), listener.network().clone().remembering_names()] {
        let refused = network.connect(&real.address().to_string()).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::HostUnreachable);
    }
    assert_eq!(listener.left_over().len(), 1);
}

#[tokio::test]
async fn over_tcp_a_connection_that_was_not_taken_outlives_its_listener() {
    let listener = listen(ANY_PORT).unwrap();
    let mut near = Network::current().connect(&listener.address().to_string()).await.unwrap();
    near.write_all(b"unread").await.unwrap();
    drop(near);
    let mut far = listener.left_over().pop().unwrap();
    assert!(far.peer_address().is_some_and(|peer| peer.ip().is_loopback()));
    let mut read = Vec::new();
    far.read_to_end(&mut read).await.unwrap();
    assert_eq!(read, b"unread");
}
