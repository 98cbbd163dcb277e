//! Ports that no other test gets, in this process or in another one.
//!
//! A test claims a block of 100 TCP ports by binding the UDP port with the block's first number. The system ends the claim with the
//! process. All blocks are below the ephemeral ports, so no outgoing connection takes a port while its node is down.

use std::net::{TcpStream, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

const FIRST: u32 = 10_000;
const BLOCKS: u32 = 227;
const BLOCK_LENGTH: u16 = 100;

/// The distance between the ports of two nodes, as in `kunci dev-cluster`.
pub(crate) const PORTS_EACH: u16 = 10;

/// A block of ports, with room for ten nodes. Dropping it ends the claim.
pub(crate) struct PortBlock {
    pub(crate) first: u16,
    _claim: UdpSocket,
}

impl PortBlock {
    pub(crate) fn claim() -> Self {
        // Blocks are used in turn, so that a client of a test that has ended doesn't meet the nodes of the next one.
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let start = std::process::id() % BLOCKS * 77;
        let try_next = |_| {
            let block = (start + NEXT.fetch_add(1, Ordering::Relaxed)) % BLOCKS;
            let first = u16::try_from(FIRST + block * u32::from(BLOCK_LENGTH)).unwrap();
            let claim = UdpSocket::bind(("127.0.0.1", first)).ok()?;
            (first..first + BLOCK_LENGTH).all(is_unused).then_some(Self { first, _claim: claim })
        };
        (0..BLOCKS).find_map(try_next).expect("a block of ports is free")
    }
}

/// The first of 100 ports that this process keeps until it ends.
pub fn free_base_port() -> u16 {
    Box::leak(Box::new(PortBlock::claim())).first
}

/// A port that this process keeps until it ends.
pub fn free_port() -> u16 {
    static LEFT: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut left = LEFT.lock().unwrap();
    if left.is_empty() {
        let first = free_base_port();
        *left = first..first + BLOCK_LENGTH;
    }
    left.next().unwrap()
}

/// Whether nobody listens there. Not tried by listening: a child that another thread is just starting would keep that
/// socket open until its `exec`.
fn is_unused(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_err()
}
