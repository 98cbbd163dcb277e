//! Formats wall-clock times for display, such as `expiresAt`. The wall clock may jump, so no decision depends on it.

use jiff::Timestamp;
use kunci_process::wall_now;
use kunci_types::WallTime;
use std::time::{Duration, SystemTime};

/// Now, in ms since 1970; 0 for a clock that is before that.
pub fn now_ms() -> u64 {
    kunci_process::wall_time().map_or(0, WallTime::as_ms)
}

/// The time `ms` from now in RFC 3339, UTC, to the millisecond.
pub(crate) fn in_ms(ms: u64) -> String {
    text(wall_now().checked_add(Duration::from_millis(ms)))
}

/// The time `ms` ago in RFC 3339, UTC, to the millisecond.
pub(crate) fn ms_ago(ms: u64) -> String {
    text(wall_now().checked_sub(Duration::from_millis(ms)))
}

/// A time in ms since 1970 in RFC 3339, UTC, to the millisecond.
pub(crate) fn at_ms(ms: u64) -> String {
    text(SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms)))
}

/// A clock outside the years -9999 to 9999 is broken, so the latest time that can be written is used.
fn text(at: Option<SystemTime>) -> String {
    let at = at.and_then(|at| Timestamp::try_from(at).ok()).unwrap_or(Timestamp::MAX);
    format!("{at:.3}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_in_utc_to_the_millisecond() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_700_000_000_000);
        assert_eq!(text(Some(at)), "2023-11-14T22:13:20.000Z");
        assert_eq!(text(None), "9999-12-30T22:00:00.999Z");
    }
}
