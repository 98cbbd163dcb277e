//! The machine's clock since boot. It includes suspended time, and no time daemon can slow it down. It reads two system
//! clocks, `CLOCK_BOOTTIME` and `CLOCK_MONOTONIC_RAW`, and follows the one on which more time has passed.
//!
//! If the system gives no timer, an alarm reads the clock at intervals instead, so it never fails.

use crate::moment::Moment;
use crate::system_clocks::read;
use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::io::unix::AsyncFd;

/// Without a timer of the system, the clock is read this often, so a suspend is noticed this much later.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// How often the base readings of both clocks are renewed. Not at every reading: the clocks are read one after the other,
/// and each renewal adds that small gap to the time shown.
const EQUAL_EVERY: Duration = Duration::from_secs(1);
/// An alarm is first set an eighth of its time early, because a time daemon can slow the timer's clock down by up to a tenth.
const SOONER_BY: u32 = 8;
/// An alarm this close isn't set early: the difference between the clocks' rates no longer matters.
const SOON: Duration = Duration::from_millis(4);

static CLOCKS: Mutex<Option<EqualReadings>> = Mutex::new(None);

/// The base readings: both system clocks at one instant, and the time that this clock showed then.
struct EqualReadings {
    boot: Duration,
    raw: Duration,
    shown: Duration,
}

impl EqualReadings {
    /// The time to show at these later readings.
    fn show(&mut self, boot: Duration, raw: Duration) -> Duration {
        let passed = boot.saturating_sub(self.boot).max(raw.saturating_sub(self.raw));
        let shown = self.shown.saturating_add(passed);
        if passed >= EQUAL_EVERY {
            *self = Self { boot, raw, shown };
        }
        shown
    }
}

/// `CLOCK_BOOTTIME`, or `CLOCK_MONOTONIC_RAW` where more time has passed on that one. Only the first goes on during
/// suspend, and only the second is never made slower by a time daemon.
pub(super) fn now() -> Moment {
    let mut clocks = CLOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    // Read under the lock, so that no thread sees time go back.
    let (boot, raw) = (read(ClockId::Boottime), read(ClockId::MonotonicRaw));
    Moment::at(clocks.get_or_insert(EqualReadings { boot, raw, shown: boot }).show(boot, raw))
}

fn timer() -> io::Result<AsyncFd<OwnedFd>> {
    let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
    let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
    #[expect(unsafe_code, reason = "tokio can't know that the descriptor stays the same and stays open")]
    // SAFETY: an `OwnedFd` always gives the same descriptor and keeps it open until it is dropped, which is after its
    // registration ends; nothing takes it out before.
    let timer = unsafe { AsyncFd::register(timer)? };
    Ok(timer)
}

/// A timer of this clock.
#[derive(Debug)]
pub(super) struct SystemAlarm {
    /// `None` when the system has no more descriptors.
    timer: Option<AsyncFd<OwnedFd>>,
}

impl SystemAlarm {
    pub(super) fn new() -> Self {
        Self { timer: timer().ok() }
    }

    pub(super) async fn ring_at(&mut self, at: Moment) {
        if let Some(timer) = &self.timer
            && ring_by(timer, at).await.is_ok()
        {
            return;
        }
        while now() < at {
            crate::sleep(LOOK_EVERY.min(at.since(now()))).await;
        }
    }
}

async fn ring_by(timer: &AsyncFd<OwnedFd>, at: Moment) -> io::Result<()> {
    loop {
        // Read before `now()`, so that a suspend between the two readings makes the timer ring too early, never too late.
        let boot = read(ClockId::Boottime);
        let left = at.since(now());
        if left.is_zero() {
            return Ok(());
        }
        let left = if left > SOON { left - left / SOONER_BY } else { left };
        set(timer, boot.saturating_add(left))?;
        rung(timer).await?;
    }
}

fn set(timer: &AsyncFd<OwnedFd>, boot: Duration) -> io::Result<()> {
    let not_repeated = Timespec { tv_sec: 0, tv_nsec: 0 };
    let seconds = i64::try_from(boot.as_secs()).unwrap_or(i64::MAX);
    let first = Timespec { tv_sec: seconds, tv_nsec: boot.subsec_nanos().into() };
    let when = Itimerspec { it_interval: not_repeated, it_value: first };
    timerfd_settime(timer.get_ref(), TimerfdTimerFlags::ABSTIME, &when)?;
    Ok(())
}

async fn rung(timer: &AsyncFd<OwnedFd>) -> io::Result<()> {
    loop {
        let mut guard = timer.readable().await?;
        let mut rings = [0_u8; 8];
        match rustix::io::read(guard.get_inner(), &mut rings) {
            Ok(_) => return Ok(()),
            Err(rustix::io::Errno::AGAIN) => guard.clear_ready(),
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_alarm_rings_when_its_moment_has_come_and_not_before() {
        for timer in [timer().ok(), None] {
            let mut alarm = SystemAlarm { timer };
            for _ in 0..3 {
                let at = now().plus(Duration::from_millis(20));
                alarm.ring_at(at).await;
                assert!(now() >= at);
            }
            alarm.ring_at(Moment::at(Duration::ZERO)).await;
        }
    }
    /// The time that is shown to have passed while the two clocks advance by these seconds, in a thousand steps.
    fn passed(boot_s: f64, raw_s: f64) -> Duration {
        let start = Duration::from_secs(1_000);
        let mut clocks = EqualReadings { boot: start, raw: Duration::ZERO, shown: start };
        let mut shown = start;
        for step in 1..=1_000 {
            let part = f64::from(step) / 1_000.0;
            let later = clocks
                .show(start + Duration::from_secs_f64(boot_s * part), Duration::from_secs_f64(raw_s * part));
            assert!(later >= shown);
            shown = later;
        }
        shown - start
    }

    /// When a time daemon slows a clock down, a client must not believe for 32.5 s that it holds a lease of 30 s.
    #[test]
    fn the_clock_that_says_that_more_has_passed_counts() {
        let near = |found: Duration, expected: f64| (found.as_secs_f64() - expected).abs() < 0.001;
        assert!(near(passed(27.5, 30.0), 30.0), "slewed back");
        assert!(near(passed(32.5, 30.0), 32.5), "slewed forwards");
        assert!(near(passed(3_600.0, 10.0), 3_600.0), "suspended");
    }

    #[test]
    fn looking_often_adds_nothing() {
        let mut clocks = EqualReadings { boot: Duration::ZERO, raw: Duration::ZERO, shown: Duration::ZERO };
        let mut shown = Duration::ZERO;
        for look in 1..=1_000_000_u64 {
            // The two clocks are read 1 µs apart, in alternating order.
            let (at, later) = (Duration::from_micros(look * 10), Duration::from_micros(look * 10 + 1));
            shown = if look % 2 == 0 { clocks.show(at, later) } else { clocks.show(later, at) };
        }
        assert!(shown <= Duration::from_micros(10_000_020), "{shown:?} of 10 s");
    }
}
