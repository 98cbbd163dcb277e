//! Checks `--ttl` against `--grace`, the time that work gets to stop before its lease ends.

use kunci_client::unstable::safety_margin;
use kunci_process::Moment;
use std::time::Duration;

/// How long the kernel may take after KILL until the command's last process is gone, on a busy machine.
const KILL_TAKES: Duration = Duration::from_millis(100);
/// The time between TERM and KILL when another client may hold the lock already.
pub(crate) const ENDED_GRACE_MAX: Duration = Duration::from_millis(500);
/// The longest default grace.
pub(crate) const GRACE_DEFAULT_MAX: Duration = Duration::from_secs(5);

/// The limit on a lease's age, as messages name it.
pub(crate) const HOLD_LIMIT: &str = "its hold limit, the policy's totalHoldMsMax";

/// A TTL and a grace that fit together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GraceSettings {
    ttl: Duration,
    grace: Duration,
}

/// Why a TTL and a grace don't fit together.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSettings {
    /// The safety margin for clock drift would take most of the TTL.
    #[error("--ttl {ttl:?} is too short for a safety margin of {margin:?}: use at least 1s")]
    TtlTooShort {
        /// The value that was given.
        ttl: Duration,
        /// The safety margin.
        margin: Duration,
    },
    /// TERM would come before a failed renewal could be repeated.
    #[error("--grace {grace:?} is too long for --ttl {ttl:?}: use at most {max:?}, or a longer --ttl")]
    GraceTooLong {
        /// The value that was given.
        grace: Duration,
        /// The lease's length.
        ttl: Duration,
        /// The longest grace for this TTL.
        max: Duration,
    },
}

impl GraceSettings {
    /// Checks a TTL and a grace against each other. The default grace is a quarter of the TTL, at most 5 s.
    pub fn new(ttl: Duration, grace: Option<Duration>) -> Result<Self, InvalidSettings> {
        let settings = grace.map_or(Self::with_default_grace(ttl), |grace| Self { ttl, grace });
        // Renewals begin after a third of the TTL. Half of the TTL is reserved for them, so that one lost response doesn't stop
        // the command.
        let max = (ttl / 2).saturating_sub(settings.margin() + KILL_TAKES);
        let max = Duration::from_millis(u64::try_from(max.as_millis()).unwrap_or(u64::MAX));
        if max.is_zero() {
            return Err(InvalidSettings::TtlTooShort { ttl, margin: settings.margin() });
        }
        if settings.grace > max {
            return Err(InvalidSettings::GraceTooLong { grace: settings.grace, ttl, max });
        }
        Ok(settings)
    }

    /// For a lease that exists already, whatever its TTL.
    pub(crate) fn with_default_grace(ttl: Duration) -> Self {
        Self { ttl, grace: GRACE_DEFAULT_MAX.min(ttl / 4) }
    }

    /// The safety margin that is subtracted from each remaining time that the server reports, since the clocks of two
    /// machines run at different speeds.
    pub fn margin(self) -> Duration {
        safety_margin(self.ttl)
    }

    /// How long the lease lasts without renewal.
    pub fn ttl(self) -> Duration {
        self.ttl
    }

    /// The time between TERM and KILL.
    pub fn grace(self) -> Duration {
        self.grace
    }

    /// How long before the deadline the work is asked to stop.
    pub fn notice(self) -> Duration {
        self.grace + KILL_TAKES
    }

    /// When the command gets TERM if no renewal moves the deadline.
    pub fn terminate_at(self, deadline: Moment) -> Moment {
        deadline.minus(self.notice())
    }

    /// When the reapers of a leader's hooks kill `--on-gain`, and when they start `--on-loss`. A sidecar that runs is earlier.
    pub(crate) fn reapers_step_down_at(self, deadline: Moment) -> (Moment, Moment) {
        let at = self.terminate_at(deadline);
        (at.plus(KILL_TAKES / 2), at.plus(KILL_TAKES))
    }

    /// How often a reaper learns of renewals.
    pub(crate) fn reaper_update_interval(self) -> Duration {
        (self.ttl / 20).min(Duration::from_secs(1))
    }
}

/// The latest moment for KILL: the command is dead before the deadline.
pub(crate) fn kill_at(deadline: Moment) -> Moment {
    deadline.minus(KILL_TAKES)
}

/// When the reaper sends KILL. A wrapper that runs has sent its own by then.
pub(crate) fn reaper_kills_at(deadline: Moment) -> Moment {
    kill_at(deadline).plus(KILL_TAKES / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each refusal names the two values that don't fit.
    #[test]
    fn times_that_cannot_work_together_are_refused() {
        let ms = Duration::from_millis;
        assert!(GraceSettings::new(ms(1_000), None).is_ok());
        assert!(GraceSettings::new(ms(2_000), Some(Duration::ZERO)).is_ok());
        assert_eq!(
            GraceSettings::new(ms(100), None),
            Err(InvalidSettings::TtlTooShort { ttl: ms(100), margin: ms(21) })
        );
        let too_long = GraceSettings::new(ms(10_000), Some(ms(5_000))).unwrap_err();
        assert_eq!(
            too_long.to_string(),
            "--grace 5s is too long for --ttl 10s: use at most 4.78s, or a longer --ttl"
        );
    }
}
