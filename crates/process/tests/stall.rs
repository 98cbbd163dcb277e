//! The delay of input that a paused process reads later.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use futures::FutureExt as _;
use kunci_process::Process;
use kunci_process::stall::{InputWatch, RequestDelay, StallClock};
use std::future::poll_fn;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_secs(3);

/// A process that waits for input on a channel. Each message is one byte, and gives the size of the buffer for it.
struct WaitingProcess {
    process: Process,
    input: InputWatch,
    socket: (mpsc::Sender<usize>, mpsc::Receiver<usize>),
}

impl WaitingProcess {
    async fn start() -> Self {
        let mut this = Self::listening().await;
        this.accept();
        this
    }

    fn accept(&mut self) {
        self.input = self.process.enter(|| self.input.accepted());
        assert!(self.read().is_none());
    }

    async fn listening() -> Self {
        let (process, clock) = (Process::new("node"), StallClock::default());
        process.spawn(clock.clone().run());
        let mut this = Self { process, input: InputWatch::new(&clock), socket: mpsc::channel(8) };
        assert!(this.read().is_none());
        sleep(Duration::from_millis(50)).await;
        this
    }

    fn send(&self) {
        self.socket.0.try_send(1).unwrap();
    }

    fn read(&mut self) -> Option<RequestDelay> {
        let count = poll_fn(|cx| self.input.poll(cx, |cx| self.socket.1.poll_recv(cx))).now_or_never()??;
        self.process.enter(|| self.input.read(&mut vec![0; count], |_| Ok(1))).unwrap();
        Some(self.input.delay())
    }

    fn seconds_of_next(&mut self) -> u64 {
        let delay = self.read().unwrap();
        self.process.enter(|| delay.so_far()).as_secs()
    }
}

#[tokio::test(start_paused = true)]
async fn input_of_a_short_pause_is_old_until_the_socket_was_empty() {
    let mut node = WaitingProcess::start().await;
    node.process.suspend();
    node.send();
    sleep(Duration::from_millis(500)).await;
    node.process.resume();

    sleep(Duration::from_secs(60)).await;
    let old = node.read().unwrap();
    assert!(node.read().is_none());
    node.send();
    let new = node.read().unwrap();
    assert_eq!(node.process.enter(|| [old, new].map(|delay| delay.so_far().as_millis())), [600, 0]);
    assert!(node.input.stale().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_long_pause_counts_until_tcp_has_had_its_time_and_for_the_next_input() {
    let mut node = WaitingProcess::start().await;
    node.process.suspend();
    node.send();
    sleep(PAUSE).await;
    node.process.resume();

    assert_eq!(node.seconds_of_next(), 3, "before the clock has ticked");
    node.input.stale().await;
    for (after_ms, seconds) in [(100, 3), (1_000, 3), (2_500, 3), (60_000, 3), (0, 0)] {
        assert!(node.read().is_none());
        sleep(Duration::from_millis(after_ms)).await;
        node.socket.0.try_send(64).unwrap();
        assert_eq!(node.seconds_of_next(), seconds, "after {after_ms} ms more");
    }
    assert!(node.input.stale().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn the_time_for_tcp_grows_with_a_second_pause() {
    let node = WaitingProcess::start().await;
    for _ in 0..2 {
        node.process.pause();
        sleep(PAUSE).await;
        node.process.resume();
        sleep(Duration::from_millis(100)).await;
    }
    let began = tokio::time::Instant::now();
    node.input.stale_and_silent().await;
    assert_eq!(began.elapsed().as_secs(), 8);
}

#[tokio::test(start_paused = true)]
async fn input_of_a_connection_that_comes_after_a_pause_is_new_and_ages_only_in_the_next_pause() {
    let mut node = WaitingProcess::listening().await;
    node.process.pause();
    sleep(PAUSE).await;
    node.process.resume();
    sleep(Duration::from_millis(100)).await;
    node.send();
    node.read().unwrap();
    node.accept();
    node.send();
    let delay = node.read().unwrap();

    sleep(Duration::from_secs(60)).await;
    assert_eq!(node.process.enter(|| delay.so_far()), Duration::ZERO);
    node.process.pause();
    sleep(PAUSE).await;
    assert_eq!(node.process.enter(|| delay.so_far()).as_secs(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_has_closed_its_side_is_served_while_it_gets_answers() {
    let mut node = WaitingProcess::start().await;
    node.send();
    node.input.note_close();
    let delay = node.read().unwrap();

    for _ in 0..20 {
        sleep(Duration::from_millis(190)).await;
        assert!(!node.process.enter(|| delay.is_abandoned()));
        node.input.note_output();
    }
    sleep(Duration::from_millis(310)).await;
    assert!(node.process.enter(|| delay.is_abandoned()));
}

#[tokio::test(start_paused = true)]
async fn short_pauses_do_not_add_up_on_a_connection_that_is_never_empty() {
    let mut node = WaitingProcess::start().await;
    node.send();
    for _ in 0..10 {
        node.process.pause();
        sleep(Duration::from_millis(400)).await;
        node.process.resume();
        sleep(Duration::from_secs(1)).await;
        node.send();
        assert_eq!(node.seconds_of_next(), 0);
    }
}
