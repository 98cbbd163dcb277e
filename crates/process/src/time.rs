//! The clocks of the caller's process, and timers that follow them.
//!
//! The clocks of two processes are independent, so their instants must not be compared.

use crate::clock::ClockKind;
use crate::process::{Process, current};
use crate::system_clocks;
use crate::system_clocks::{SystemClock, system_wall_now};
use kunci_types::WallTime;
use pin_project_lite::pin_project;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime};
use tokio::task::coop;
use tokio::time::Instant;

/// Used for an instant that can't be represented: thirty years from now, as in tokio.
const FAR: Duration = Duration::from_secs(86_400 * 365 * 30);
/// A tick that is late by more than this shifts the following ticks.
const LATE: Duration = Duration::from_millis(5);

/// The process's time, by the clock that stands still during suspend. Outside a simulation this is `Instant::now`.
pub fn now() -> Instant {
    current::look(Process::now).unwrap_or_else(Instant::now)
}

/// The time since a fixed instant, by the clock that no time daemon slews. It stands still during suspend.
pub fn raw_now() -> Duration {
    current::look(Process::raw_now).unwrap_or_else(|| system_clocks::read(SystemClock::Raw))
}

/// The process's wall clock. It may jump in both directions, so nothing about a lock is decided by it.
pub fn wall_now() -> SystemTime {
    current::look(Process::wall_now).unwrap_or_else(system_wall_now)
}

/// The wall clock in ms since 1970; `None` before 1970, where it is certainly wrong.
pub fn wall_time() -> Option<WallTime> {
    let since = wall_now().duration_since(SystemTime::UNIX_EPOCH).ok()?;
    u64::try_from(since.as_millis()).ok().map(WallTime::from_ms)
}

/// The wall clock as the time since 1970; zero before 1970.
pub fn since_1970() -> Duration {
    wall_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// The time since `earlier`; zero when that is in the future. Outside a simulation this is `Instant::elapsed`.
pub fn since(earlier: Instant) -> Duration {
    now().saturating_duration_since(earlier)
}

/// Waits for `duration`. Outside a simulation this is tokio's `sleep`.
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(after(duration))
}

/// Waits until the process's clock shows `deadline`. Outside a simulation this is tokio's `sleep_until`.
pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep::new(deadline, current::current().map(|process| (process, ClockKind::Monotonic)))
}

/// Bounds the time of a future. Outside a simulation this is tokio's `timeout`.
pub fn timeout<F: IntoFuture>(duration: Duration, future: F) -> Timeout<F::IntoFuture> {
    timeout_at(after(duration), future)
}

/// Bounds a future by a deadline of the process's clock. Outside a simulation this is tokio's `timeout_at`.
pub fn timeout_at<F: IntoFuture>(deadline: Instant, future: F) -> Timeout<F::IntoFuture> {
    Timeout { future: future.into_future(), sleep: sleep_until(deadline) }
}

/// Ticks at once, then every `period`; after a late tick the next one is a whole period later. Outside a simulation this
/// is tokio's `interval` with `MissedTickBehavior::Delay`.
pub fn interval(period: Duration) -> Interval {
    Interval { sleep: Box::pin(sleep_until(now())), period }
}

fn after(duration: Duration) -> Instant {
    let now = now();
    now.checked_add(duration).unwrap_or_else(|| now + FAR)
}

pin_project! {
    /// A timer that rings at an instant of its process's clock.
    #[derive(Debug)]
    #[must_use = "it waits only while it is polled"]
    pub struct Sleep {
        #[pin]
        sleep: tokio::time::Sleep,
        deadline: Instant,
        // The process and its clock; `None` is the real process.
        by: Option<(Process, ClockKind)>,
    }
}

impl Sleep {
    pub(crate) fn by_boot_clock(process: Process, deadline: Instant) -> Self {
        Self::new(deadline, Some((process, ClockKind::Boot)))
    }

    fn new(deadline: Instant, by: Option<(Process, ClockKind)>) -> Self {
        Self { sleep: tokio::time::sleep_until(in_fixture(by.as_ref(), deadline)), deadline, by }
    }

    /// When it rings, by its process's clock.
    pub const fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Whether it rang.
    pub fn is_elapsed(&self) -> bool {
        self.sleep.is_elapsed()
    }

    /// Sets it to another instant, whether it has rung or not.
    pub fn reset(self: Pin<&mut Self>, deadline: Instant) {
        let this = self.project();
        *this.deadline = deadline;
        this.sleep.reset(in_fixture(this.by.as_ref(), deadline));
    }
}

/// The simulation's time when the clock will show `deadline`.
fn in_fixture(by: Option<&(Process, ClockKind)>, deadline: Instant) -> Instant {
    let Some((process, which)) = by else { return deadline };
    let fixture = Instant::now();
    process.clocks().when(fixture, deadline, *which).unwrap_or(fixture + FAR)
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        loop {
            ready!(this.sleep.as_mut().poll(context));
            let Some((process, which)) = this.by.as_ref() else { return Poll::Ready(()) };
            // The clock may have stopped or slowed down since the timer was set.
            let (clocks, fixture) = (*process.clocks(), Instant::now());
            if clocks.at(fixture, *which) >= *this.deadline {
                return Poll::Ready(());
            }
            let when = clocks.when(fixture, *this.deadline, *which).unwrap_or(fixture + FAR);
            this.sleep.as_mut().reset(when);
        }
    }
}

pin_project! {
    /// A future with a time limit.
    #[derive(Debug)]
    #[must_use = "it does nothing unless it is polled"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        #[pin]
        sleep: Sleep,
    }
}

/// The time limit was reached before the future was done.
#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the time was over before the answer came")
    }
}

impl std::error::Error for Elapsed {}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut this = self.project();
        let had_budget = coop::has_budget_remaining();
        if let Poll::Ready(output) = this.future.poll(context) {
            return Poll::Ready(Ok(output));
        }
        // A future that always uses up tokio's cooperative budget would keep the timer from firing, so poll the timer
        // without one.
        let rang = if had_budget && !coop::has_budget_remaining() {
            Pin::new(&mut coop::unconstrained(this.sleep.as_mut())).poll(context)
        } else {
            this.sleep.poll(context)
        };
        rang.map(|()| Err(Elapsed))
    }
}

/// Ticks each period.
#[derive(Debug)]
pub struct Interval {
    sleep: Pin<Box<Sleep>>,
    period: Duration,
}

impl Interval {
    /// Returns at the next tick. May be dropped and called again.
    pub async fn tick(&mut self) {
        self.sleep.as_mut().await;
        let (due, now) = (self.sleep.deadline(), now());
        let from = if now.saturating_duration_since(due) > LATE { now } else { due };
        let next = from.checked_add(self.period).unwrap_or(now + FAR);
        self.sleep.as_mut().reset(next);
    }
}
