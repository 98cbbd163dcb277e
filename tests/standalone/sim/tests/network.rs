//! The simulated network behaves as TCP does.
#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_sim::network::{
    CLIENTS, HostEnd, HostNetwork, Network, PEER, RouteQuality, SimListener, SimStream,
};
use kunci_sim::randomness::Seeded;
use kunci_sim::trace::{Trace, TraceLines};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

/// Two hosts and a connection between them.
struct Pair {
    network: Network,
    caller: HostNetwork,
    listener: SimListener,
    near: SimStream,
    far: SimStream,
}

impl Pair {
    async fn connected(port: u16) -> Self {
        let quality =
            RouteQuality { delay: Duration::from_millis(2), jitter: Duration::from_millis(5), loss_ppm: 0 };
        let network = Network::new(7, quality, Trace::new(TraceLines::Dropped));
        tokio::spawn(network.clone().run());
        let (caller, mut listener) = (network.attach_host("a"), network.attach_host("b").listen(port));
        let address = format!("b:{port}");
        let (near, far) = tokio::join!(caller.connect(&address), listener.accept());
        Self { network, caller, listener, near: near.unwrap(), far }
    }

    /// Sends from the caller's end, and returns the data that the other end reads within a minute.
    async fn carried(&mut self, text: &[u8]) -> Option<Vec<u8>> {
        self.near.write_all(text).await.unwrap();
        let mut read = vec![0; text.len()];
        timeout(Duration::from_secs(60), self.far.read_exact(&mut read)).await.ok()?.ok()?;
        Some(read)
    }
}

#[tokio::test(start_paused = true)]
async fn bytes_come_in_order_and_take_their_time() {
    let mut pair = Pair::connected(CLIENTS).await;
    let began = Instant::now();
    let sent: Vec<u8> = (0..=255).cycle().take(300_000).collect();
    let far = &mut pair.far;
    let read = async {
        let mut read = vec![0; sent.len()];
        far.read_exact(&mut read).await.unwrap();
        read
    };
    let (written, read) = tokio::join!(pair.near.write_all(&sent), read);
    written.unwrap();
    assert!(read == sent);
    // Data beyond the window has to wait for the reader.
    assert!(began.elapsed() >= Duration::from_millis(8), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn what_is_sent_into_a_cut_comes_after_it() {
    let mut pair = Pair::connected(CLIENTS).await;
    pair.network.cut("a", "b");
    pair.near.write_all(b"held up").await.unwrap();
    let mut read = [0; 7];
    assert!(timeout(Duration::from_secs(3), pair.far.read_exact(&mut read)).await.is_err());
    // The other direction is open.
    pair.far.write_all(b"back").await.unwrap();
    pair.near.read_exact(&mut read[..4]).await.unwrap();
    pair.network.mend("a", "b");
    pair.far.read_exact(&mut read).await.unwrap();
    assert_eq!(&read, b"held up");
}

#[tokio::test(start_paused = true)]
async fn an_end_that_hears_nothing_gives_up_and_the_other_learns_it_later() {
    let mut pair = Pair::connected(PEER).await;
    pair.network.cut("b", "a");
    let began = Instant::now();
    let error = pair.near.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    let took = began.elapsed();
    assert!((Duration::from_secs(5)..Duration::from_secs(6)).contains(&took), "{took:?}");
    pair.network.mend("b", "a");
    assert!(pair.far.read_u8().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_killed_process_resets_and_a_dead_machine_says_nothing() {
    let mut pair = Pair::connected(PEER).await;
    pair.network.detach_host("b", HostEnd::Process);
    assert_eq!(pair.near.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    // No process listens, and the system says so.
    let refused = pair.caller.connect(&format!("b:{PEER}")).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);

    let mut pair = Pair::connected(PEER).await;
    let began = Instant::now();
    pair.network.detach_host("b", HostEnd::Machine);
    assert_eq!(pair.near.read_u8().await.unwrap_err().kind(), ErrorKind::TimedOut);
    assert!(began.elapsed() >= Duration::from_secs(5));
    // The machine is off, so there is no answer.
    let address = format!("b:{PEER}");
    let asked = pair.caller.connect(&address);
    assert!(timeout(Duration::from_secs(30), asked).await.is_err());
    // The destructors of a dead process have no effect.
    let Pair { network, caller, listener, far, .. } = pair;
    drop((far, listener));
    let mut listener = network.attach_host("b").listen(PEER);
    let (near, mut far) = tokio::join!(caller.connect(&address), listener.accept());
    near.unwrap().write_u8(7).await.unwrap();
    assert_eq!(far.read_u8().await.unwrap(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_is_back_resets_what_its_dead_process_had() {
    let mut pair = Pair::connected(CLIENTS).await;
    pair.network.detach_host("b", HostEnd::Machine);
    let _listener = pair.network.attach_host("b").listen(CLIENTS);
    pair.near.write_all(b"hello?").await.unwrap();
    assert_eq!(pair.near.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[tokio::test(start_paused = true)]
async fn an_old_connections_bytes_may_come_after_a_newer_ones() {
    let mut pair = Pair::connected(CLIENTS).await;
    assert!(pair.network.slow_one("a", Duration::from_secs(5), &mut Seeded::new(1)).is_some());
    pair.near.write_all(b"old").await.unwrap();
    // The client drops the connection while its data is in flight.
    let old = std::mem::replace(&mut pair.near, {
        let address = format!("b:{CLIENTS}");
        let (near, _) = tokio::join!(pair.caller.connect(&address), sleep(Duration::ZERO));
        near.unwrap()
    });
    drop(old);
    let mut newer = pair.listener.accept().await;
    pair.near.write_all(b"new").await.unwrap();
    let mut read = [0; 3];
    newer.read_exact(&mut read).await.unwrap();
    assert_eq!(&read, b"new");
    pair.far.read_exact(&mut read).await.unwrap();
    assert_eq!(&read, b"old");
    assert_eq!(pair.far.read(&mut read).await.unwrap(), 0);
}

/// A slowed connection stays silent after its route is repaired, until its late data arrives. The simulator's checks must not
/// blame a node for that.
#[tokio::test(start_paused = true)]
async fn a_late_reset_keeps_a_mended_connection_silent_until_the_last_arrival() {
    let mut pair = Pair::connected(CLIENTS).await;
    pair.network.slow_one("a", Duration::from_secs(7), &mut Seeded::new(1)).unwrap();
    pair.network.break_one("a", &mut Seeded::new(1)).unwrap();
    pair.network.mend_all();
    let last = pair.network.last_arrival().unwrap();
    assert!(last > Instant::now() + Duration::from_secs(7));

    assert_eq!(pair.near.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);

    assert!(Instant::now().max(last) - Instant::now().min(last) < Duration::from_millis(20));
}

#[tokio::test(start_paused = true)]
async fn a_connection_may_break_in_the_middle_of_a_message() {
    let mut broken_in_the_middle = false;
    for seed in 0..40 {
        let mut pair = Pair::connected(CLIENTS).await;
        pair.near.write_all(b"a whole message").await.unwrap();
        assert!(pair.network.break_one("a", &mut Seeded::new(seed)).is_some());
        let mut read = Vec::new();
        let error = loop {
            match pair.far.read_u8().await {
                Ok(byte) => read.push(byte),
                Err(error) => break error,
            }
        };
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        assert!(b"a whole message".starts_with(&read));
        broken_in_the_middle |= (1..15).contains(&read.len());
        assert!(pair.near.read_u8().await.is_err());
    }
    assert!(broken_in_the_middle);
}

/// If a connection breaks while its route is cut, the reset is lost. Later bytes must not then follow half of a message.
#[tokio::test(start_paused = true)]
async fn a_break_during_a_cut_leaves_no_gap_in_the_bytes() {
    for seed in 0..40 {
        let mut pair = Pair::connected(CLIENTS).await;
        pair.network.cut("a", "b");
        pair.network.cut("b", "a");
        pair.near.write_all(b"one message, ").await.unwrap();
        assert!(pair.network.break_one("a", &mut Seeded::new(seed)).is_some());
        pair.near.write_all(b"and the next").await.unwrap();
        pair.network.mend_all();
        let mut read = Vec::new();
        while let Ok(Ok(byte)) = timeout(Duration::from_secs(60), pair.far.read_u8()).await {
            read.push(byte);
        }
        assert!(b"one message, and the next".starts_with(&read), "{}", String::from_utf8_lossy(&read));
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_client_said_is_kept_once_its_connection_is_over() {
    let mut pair = Pair::connected(CLIENTS).await;
    assert!(pair.carried(b"A job 30 0\n").await.is_some());
    assert!(pair.network.recorded(&mut Seeded::new(1)).is_none());
    let Pair { network, near, far, .. } = pair;
    drop((near, far));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(&network.recorded(&mut Seeded::new(1)).unwrap()[..], b"A job 30 0\n");
    assert_eq!(network.connection_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_host_that_refuses_keeps_its_open_connections_until_they_are_broken() {
    let mut pair = Pair::connected(PEER).await;
    let address = format!("b:{PEER}");
    pair.network.refuse("a", "b");

    assert_eq!(pair.caller.connect(&address).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(pair.network.refusals("b"), 1);
    assert_eq!(pair.carried(b"on").await.unwrap(), b"on");

    pair.network.break_all("a", "b", &mut Seeded::new(1));
    assert_eq!(pair.near.read(&mut [0]).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    pair.network.admit("a", "b");
    pair.caller.connect(&address).await.unwrap();
}
