//! An alarm of the boot clock on Linux, whose timers go on during suspend.
//!
//! If the system gives no timer, the alarm reads the clock at intervals instead, so it never fails.

use super::polling::PollingAlarm;
use super::system::now;
use crate::moment::Moment;
use crate::system_clocks::{SystemClock, read};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::io::unix::AsyncFd;

/// An alarm is first set an eighth of its time early, because a time daemon can slow the timer's clock down by up to a tenth.
const SOONER_BY: u32 = 8;
/// An alarm this close isn't set early: the difference between the clocks' rates no longer matters.
const SOON: Duration = Duration::from_millis(4);

fn timer() -> io::Result<AsyncFd<OwnedFd>> {
    let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
    let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
    #[expect(unsafe_code, reason = "tokio can't know that the descriptor stays the same and stays open")]
    // SAFETY: an `OwnedFd` always gives the same descriptor and keeps it open until it is dropped, which is after its
    // registration ends; nothing takes it out before.
    let timer = unsafe { AsyncFd::register(timer)? };
    Ok(timer)
}

/// A timer of the boot clock.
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
        PollingAlarm::new().ring_at(at).await;
    }
}

async fn ring_by(timer: &AsyncFd<OwnedFd>, at: Moment) -> io::Result<()> {
    loop {
        // Read before `now()`, so that a suspend between the two readings makes the timer ring too early, never too late.
        let boot = read(SystemClock::Boot);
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
}
