//! The client's clock, by which it counts its leases.
//!
//! Owns: local instants that go on while the machine is suspended, and the trait by which a simulator provides its own
//! clock. Never: a wall clock; an instant never leaves the process.

mod boot;
mod movable;

use futures::future::BoxFuture;
use std::fmt;
use std::time::Duration;

pub use boot::BootClock;
pub use movable::MovableClock;

/// A local instant, as the time since the clock's beginning. Instants of different clocks can't be compared.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(Duration);

impl Moment {
    /// The instant `after` the clock's beginning.
    pub const fn at(after: Duration) -> Self {
        Self(after)
    }

    /// The time since the clock's beginning.
    pub const fn since_beginning(self) -> Duration {
        self.0
    }

    /// The instant `duration` later, or the last possible one.
    #[must_use]
    pub const fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    /// The instant `duration` earlier, or the clock's beginning.
    #[must_use]
    pub const fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }

    /// The time from `earlier` to this; zero if this isn't later.
    pub const fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{:?}", self.0)
    }
}

/// The source of a client's time.
///
/// It never goes back, and it goes on while the machine is suspended, because the lease goes on too.
pub trait Clock: fmt::Debug + Send + Sync + 'static {
    /// The current instant.
    fn now(&self) -> Moment;

    /// Makes a timer of this clock. Called inside the runtime that will wait for it.
    fn alarm(&self) -> Box<dyn Alarm>;
}

/// A timer of a clock.
pub trait Alarm: Send {
    /// Returns at the instant `at`, or at once when that has passed. May be dropped and called again.
    fn ring_at(&mut self, at: Moment) -> BoxFuture<'_, ()>;
}

/// The clock of tokio's runtime, for simulators and tests that own it. It stands still during suspend; in a simulated
/// process it is the clock that goes on.
#[derive(Clone, Copy, Debug)]
pub struct RuntimeClock {
    beginning: tokio::time::Instant,
}

impl RuntimeClock {
    /// A clock that begins now.
    pub fn new() -> Self {
        Self { beginning: kunci_process::longest_now() }
    }
}

impl Default for RuntimeClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for RuntimeClock {
    fn now(&self) -> Moment {
        Moment(kunci_process::longest_now().saturating_duration_since(self.beginning))
    }

    fn alarm(&self) -> Box<dyn Alarm> {
        Box::new(*self)
    }
}

impl Alarm for RuntimeClock {
    fn ring_at(&mut self, at: Moment) -> BoxFuture<'_, ()> {
        let until = self.beginning.checked_add(at.0);
        Box::pin(async move {
            match until {
                Some(until) => kunci_process::longest_sleep_until(until).await,
                None => std::future::pending().await,
            }
        })
    }
}
