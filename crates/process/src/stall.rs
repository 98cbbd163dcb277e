//! Measures for how long a process has stood still since a request may have reached it.
//!
//! A stall is a time in which the process ran no tasks, for example after SIGSTOP or while its machine was swapping. The kernel goes
//! on receiving bytes meanwhile, so what the process reads afterwards may be as old as the stall. If the whole machine was paused,
//! the client's kernel keeps those bytes and sends them again later. So a *long* stall, one that makes writes late, also counts for
//! further input of the connections that were open during it. They are called *stale*. A connection stays stale until TCP has had the
//! time to send everything again, and the next input after that time has been read.

mod input;

pub use input::InputWatch;

use crate::boot::boot_now;
use crate::moment::Moment;
use crate::time::sleep;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// The delay from which a write is late. It is below the default timeouts of the Redis, etcd and ZooKeeper clients, and above the time
/// after which a silent link is closed.
pub const DELAY_MAX: Duration = Duration::from_secs(1);

const TICK: Duration = Duration::from_millis(100);
/// A longer time between two ticks is a stall, and counts in full.
const GAP_MAX: Duration = Duration::from_millis(250);
/// After a stall, the runtime gets this many turns to report the sockets that became readable during it. A timer fires only after
/// such a turn, and a turn reports up to 1,024 sockets.
const TURNS_AFTER_STALL: u32 = 16;
const TURN: Duration = Duration::from_millis(1);
/// TCP doubles its timeout with each attempt. So the next one comes after at most the length of the stall, plus the first timeout.
const FIRST_RESEND_WITHIN: Duration = Duration::from_secs(1);
/// Linux's longest time between two attempts.
const RESEND_WITHIN_MAX: Duration = Duration::from_secs(120);

/// A clock that advances only during stalls. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct StallClock(Arc<Stalls>);

#[derive(Debug, Default)]
struct Stalls {
    /// The last tick, and the sum of the stalls before it.
    counted: Mutex<Option<(Moment, Duration)>>,
    /// The sum of the stalls whose input the runtime has reported, in ns.
    reported_ns: AtomicU64,
    /// The number of whole ticks. Wakers read it in place of a clock, because a simulation calls them outside their process.
    ticks: AtomicU64,
    /// That number at the last stall.
    stalled_at: AtomicU64,
    /// The length from which a stall is long, if that isn't [`DELAY_MAX`].
    long_from: Option<Duration>,
    last_long: watch::Sender<LongStall>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LongStall {
    /// What the stall clock showed at its end.
    until: Duration,
    /// The tick by which the clients' kernels have sent again what they sent during it.
    resent_at: u64,
}

impl StallClock {
    /// A clock for a process whose limit for late writes is `delay_max`, and not [`DELAY_MAX`].
    pub fn with_delay_max(delay_max: Duration) -> Self {
        Self(Arc::new(Stalls { long_from: Some(delay_max), ..Stalls::default() }))
    }

    /// Ticks until it is dropped. It must run on the runtime that watches the sockets.
    pub async fn run(self) {
        let (mut sum, mut turns_left) = (Duration::ZERO, 0_u32);
        loop {
            let before = std::mem::replace(&mut sum, self.tick());
            turns_left = if sum > before { TURNS_AFTER_STALL } else { turns_left.saturating_sub(1) };
            if turns_left == 0 {
                self.report(sum);
                self.0.ticks.fetch_add(1, Ordering::Relaxed);
            } else {
                self.0.stalled_at.store(self.ticks(), Ordering::Relaxed);
            }
            sleep(if turns_left == 0 { TICK } else { TURN }).await;
        }
    }

    /// The delay of a request that another process has passed on. `so_far` measures it up to this moment.
    pub fn delay_after(&self, so_far: impl FnOnce() -> Duration) -> RequestDelay {
        let stalled_before = self.sum();
        // The caller's clock may not have counted a suspend that has just ended.
        let earlier = so_far().max(stalled_before.saturating_sub(self.reported()));
        RequestDelay { clock: self.clone(), stalled_before, earlier, input: None }
    }

    /// A long stall is published first, so that whoever sees the new sum also sees that stall.
    fn report(&self, sum: Duration) {
        let length = sum.saturating_sub(self.reported());
        if length >= self.0.long_from.unwrap_or(DELAY_MAX) {
            // The timeouts go on doubling if the wait after an earlier stall isn't over.
            let within = (self.time_to_resend() + length).min(RESEND_WITHIN_MAX) + FIRST_RESEND_WITHIN;
            let resent_at = self.ticks() + within.as_millis().div_ceil(TICK.as_millis()) as u64;
            self.0.last_long.send_replace(LongStall { until: sum, resent_at });
        }
        self.0.reported_ns.store(sum.as_nanos().try_into().unwrap_or(u64::MAX), Ordering::Release);
    }

    /// For how much longer TCP may deliver what was sent during the last long stall.
    fn time_to_resend(&self) -> Duration {
        let ticks = self.0.last_long.borrow().resent_at.saturating_sub(self.ticks());
        TICK * ticks.try_into().unwrap_or(u32::MAX)
    }

    fn tick(&self) -> Duration {
        let (mut counted, now) = (self.counted(), boot_now());
        let sum = sum_at(*counted, now);
        counted.insert((now, sum)).1
    }

    /// The sum of all stalls, including one that no tick has seen yet.
    fn sum(&self) -> Duration {
        let counted = self.counted();
        sum_at(*counted, boot_now())
    }

    fn reported(&self) -> Duration {
        Duration::from_nanos(self.0.reported_ns.load(Ordering::Acquire))
    }

    fn ticks(&self) -> u64 {
        self.0.ticks.load(Ordering::Relaxed)
    }

    fn ticks_since_stall(&self) -> u64 {
        self.ticks().saturating_sub(self.0.stalled_at.load(Ordering::Relaxed))
    }

    fn counted(&self) -> MutexGuard<'_, Option<(Moment, Duration)>> {
        self.0.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sum_at(counted: Option<(Moment, Duration)>, now: Moment) -> Duration {
    let Some((tick, sum)) = counted else { return Duration::ZERO };
    if now.since(tick) > GAP_MAX { sum + now.since(tick) } else { sum }
}

/// The time for which a request has been held up. It grows with each further stall, but not while the process runs.
#[derive(Clone, Debug)]
pub struct RequestDelay {
    clock: StallClock,
    /// The sum of the stalls that certainly were over when the request arrived.
    stalled_before: Duration,
    /// The delay with which it arrived.
    earlier: Duration,
    input: Option<InputWatch>,
}

impl RequestDelay {
    /// The most that the request may have been held up until now.
    pub fn so_far(&self) -> Duration {
        self.earlier + self.clock.sum().saturating_sub(self.stalled_before)
    }

    /// Its client's connection, if that ends in this process.
    pub fn into_input(self) -> Option<InputWatch> {
        self.input
    }

    /// Whether its client was kept waiting, and has closed the connection. A close alone says nothing, because some clients close
    /// their side right after their last request.
    pub fn is_abandoned(&self) -> bool {
        let closed = self.input.as_ref().filter(|input| input.is_closed());
        closed.is_some_and(|input| input.is_kept_waiting() || !self.so_far().is_zero())
    }
}
