//! Counts the allocations that an acquire causes in whole nodes, with their logs and audit logs, and the memory of a waiter.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(unsafe_code, reason = "an allocator that counts can't be written without")]

use crate::foreign::support::WholeNode;
use kunci_core::LockTable;
use kunci_harness::http_node::until;
use kunci_harness::is_in_own_process;
use kunci_harness::native_node::Node;
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

/// The load: each round, each connection sends its acquires in one write.
const CONNECTIONS: u64 = 8;
const LINES: u64 = 64;
const ROUNDS: u64 = 16;
const ACQUIRES: u64 = CONNECTIONS * LINES * ROUNDS;

struct Counting;

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static ALLOCATED_BYTES: AtomicU64 = AtomicU64::new(0);

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: every call is passed on to the system's allocator as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
        ALLOCATED_BYTES.fetch_add(layout.size() as u64, Ordering::Relaxed);
        // SAFETY: the caller keeps the contract of `alloc`, which is the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED_BYTES.fetch_sub(layout.size() as u64, Ordering::Relaxed);
        // SAFETY: the caller keeps the contract of `dealloc`, which is the same.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// The allocations of the whole process for each acquire at the first node. The client makes none while they are counted, and
/// those of heartbeats and timers are left out.
async fn allocations_per_acquire(nodes: &[WholeNode]) -> f64 {
    let line = |number| format!("A orders/{number} 600 try req={number:022} owner=worker-7 #{number}\n");
    let writes: Vec<String> =
        (0..ACQUIRES / LINES).map(|write| (write * LINES..(write + 1) * LINES).map(line).collect()).collect();
    let (mut connections, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    for _ in 0..CONNECTIONS {
        let mut connection = TcpStream::connect(nodes[0].address).await.unwrap();
        connection.write_all(b"H 2\n").await.unwrap();
        read_lines(&mut connection, &mut buffer, 1).await;
        connections.push(connection);
    }
    let idle = Count::begin();
    sleep(Duration::from_secs(1)).await;
    let (idle, idle_seconds) = idle.end();
    let busy = Count::begin();
    for round in writes.chunks(connections.len()) {
        for (connection, lines) in connections.iter_mut().zip(round) {
            connection.write_all(lines.as_bytes()).await.unwrap();
        }
        for connection in &mut connections {
            read_lines(connection, &mut buffer, LINES).await;
        }
    }
    for node in nodes {
        let replica = node.replica().await;
        until("all are held", async || replica.local_view(LockTable::held_count).value == ACQUIRES).await;
    }
    let (busy, seconds) = busy.end();
    (busy - idle * seconds / idle_seconds) / ACQUIRES as f64
}

struct Count(u64, Instant);

impl Count {
    fn begin() -> Self {
        Self(ALLOCATIONS.load(Ordering::Relaxed), Instant::now())
    }

    /// The allocations and the seconds since the beginning.
    fn end(self) -> (f64, f64) {
        ((ALLOCATIONS.load(Ordering::Relaxed) - self.0) as f64, self.1.elapsed().as_secs_f64())
    }
}

async fn read_lines(connection: &mut TcpStream, buffer: &mut [u8], mut missing: u64) {
    while missing > 0 {
        let count = connection.read(buffer).await.unwrap();
        assert!(count > 0, "the node has closed the connection");
        missing -= buffer[..count].iter().filter(|byte| **byte == b'\n').count() as u64;
    }
}

/// What replication costs the leader is counted for the followers. A name above 23 bytes takes one more allocation on each node.
///
/// In real time, an unoptimised write would use up its caller's slice of time, and get an entry of its own.
#[kunci_harness::virtual_time::test]
async fn an_acquire_allocates_at_most_six_times_on_the_leader_and_twice_on_a_follower() {
    if !is_in_own_process() {
        return;
    }
    let alone = [WholeNode::start().await];
    let leader = allocations_per_acquire(&alone).await;
    futures::future::join_all(alone.map(WholeNode::stop)).await;
    let three = WholeNode::three().await;
    let follower = (allocations_per_acquire(&three).await - leader) / 2.0;

    println!("allocations of an acquire: {leader:.2} on the leader, {follower:.2} on a follower");
    assert!(leader <= 6.0 && follower <= 2.0);
    futures::future::join_all(three.map(WholeNode::stop)).await;
}

/// This includes its record in the lock table, and its entry in the log's cache.
#[tokio::test]
async fn a_native_waiter_takes_at_most_2_kb_at_the_leader() {
    // These make the ring of events grow to its final size.
    const FIRST_NAMES: u64 = 2;
    const NAMES: u64 = 6;
    const WAITERS: u64 = 1_000;
    if !is_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let (mut clients, mut before) = (Vec::new(), 0);
    for name in 0..FIRST_NAMES + NAMES {
        if name == FIRST_NAMES {
            before = ALLOCATED_BYTES.load(Ordering::Relaxed);
        }
        let mut client = node.connect().await;
        client.ask(&format!("A orders/{name} 600 try req=first")).await;
        let waits: Vec<String> =
            (0..WAITERS).map(|tag| format!("A orders/{name} 30 600 req={tag:022} #{tag}")).collect();
        let held = client.ask(&format!("{}\nA orders/{name} 30 try req=last", waits.join("\n"))).await;
        assert!(held.contains(&format!(" queue={WAITERS} ")), "{held}");
        clients.push(client);
    }
    let bytes = (ALLOCATED_BYTES.load(Ordering::Relaxed) - before) / (NAMES * WAITERS);
    println!("a waiter takes {bytes} bytes");
    assert!(bytes <= 2_000, "a waiter takes {bytes} bytes");
    node.stop().await;
}
