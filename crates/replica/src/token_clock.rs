//! Reads the wall clock for fencing tokens, which begin at the time in microseconds since 1970.
//!
//! No cluster uses a million tokens a second, so its tokens stay below the clock. A cluster that begins at the clock is therefore above
//! every earlier one, even if nothing of that one is left.

use kunci_types::{Revision, WallTime};
use std::ops::Range;

/// The years in which the clock is believed. A clock that was never set shows an earlier one. A clock that is far ahead would use up
/// tokens for good, and every later cluster would begin below them. Each release keeps the end ten years ahead.
const YEARS: Range<u64> = 2020..2038;
/// The mean length of a year.
const YEAR_MS: u64 = 31_556_952_000;

/// The machine's clock can't be right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this machine's clock shows the year {year}, expected {} to {}", YEARS.start, YEARS.end - 1)]
pub struct WrongClock {
    year: u64,
}

/// The time on this machine's clock, if it can be right.
pub(crate) fn time() -> Result<WallTime, WrongClock> {
    believed(kunci_process::wall_time())
}

/// The revision that the clock has reached.
pub(crate) fn revision() -> Result<Revision, WrongClock> {
    time().map(|now| revision_at(now).unwrap_or(Revision::FLOOR_MAX))
}

/// The revision that stands for this time, if the time can be right.
pub fn revision_at(time: WallTime) -> Option<Revision> {
    Revision::new(believed(Some(time)).ok()?.as_ms() * 1_000)
}

fn believed(shown: Option<WallTime>) -> Result<WallTime, WrongClock> {
    let year = shown.map_or(1969, |time| 1970 + time.as_ms() / YEAR_MS);
    shown.filter(|_| YEARS.contains(&year)).ok_or(WrongClock { year })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_was_never_set_or_is_far_ahead_is_not_believed() {
        let at = |seconds: u64| believed(Some(WallTime::from_ms(seconds * 1_000))).map(WallTime::as_ms);

        assert_eq!(at(1_800_000_000), Ok(1_800_000_000_000));
        assert_eq!(at(60), Err(WrongClock { year: 1970 }));
        assert_eq!(at(4_110_000_000), Err(WrongClock { year: 2100 }));
        assert_eq!(believed(None), Err(WrongClock { year: 1969 }));
    }

    #[test]
    fn every_believed_time_is_a_valid_token_floor() {
        assert!((YEARS.end - 1970) * YEAR_MS * 1_000 <= Revision::FLOOR_MAX.get());
    }
}
