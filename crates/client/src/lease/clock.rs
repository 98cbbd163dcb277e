//! The clock by which a client times its leases: the boot clock, or a clock that a test moves. It is never a wall
//! clock.

mod movable;

use kunci_process::{Alarm, BootClock, Moment};
use movable::MovableAlarm;

pub use movable::MovableClock;

/// The clock of one client. It never goes back, and it goes on while the machine is suspended, because the lease goes on too.
#[derive(Clone, Debug)]
pub(crate) enum LeaseClock {
    Boot(BootClock),
    Movable(MovableClock),
}

impl LeaseClock {
    pub(crate) fn now(&self) -> Moment {
        match self {
            Self::Boot(clock) => clock.now(),
            Self::Movable(clock) => clock.now(),
        }
    }

    /// Makes a timer of this clock. Called inside the runtime that will wait for it.
    pub(crate) fn alarm(&self) -> LeaseAlarm {
        match self {
            Self::Boot(clock) => LeaseAlarm::Boot(clock.alarm()),
            Self::Movable(clock) => LeaseAlarm::Movable(clock.alarm()),
        }
    }
}

/// A timer of a client's clock.
pub(crate) enum LeaseAlarm {
    Boot(Alarm),
    Movable(MovableAlarm),
}

impl LeaseAlarm {
    /// Returns at the instant `at`, or at once when that has passed. May be dropped and called again.
    pub(crate) async fn ring_at(&mut self, at: Moment) {
        match self {
            Self::Boot(alarm) => alarm.ring_at(at).await,
            Self::Movable(alarm) => alarm.ring_at(at).await,
        }
    }
}
