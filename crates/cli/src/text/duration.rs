//! Parses and formats durations such as `30s`.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use std::time::Duration;

/// Why a text can't be read as a duration.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidDuration {
    /// A number without a unit.
    #[error("`{0}` has no unit: write `{0}s` for seconds or `{0}ms` for milliseconds")]
    NoUnit(String),
    /// Not a number with a unit, negative, or finer than a millisecond.
    #[error("`{0}` is no duration: write a number and a unit, such as 500ms, 30s, 1h30m or 7d")]
    Malformed(String),
    /// Longer than [`LONGEST`].
    #[error("`{0}` is too long: the longest is 366d")]
    TooLong(String),
}

/// No policy allows more, so a longer duration is a mistake.
const LONGEST: Duration = Duration::from_secs(366 * 24 * 3600);

/// Reads a duration with units from `ms` to `w`, in either case: `500ms`, `30s`, `1h30m`. A day has 24 hours.
pub(crate) fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    parse_up_to(text, LONGEST)
}

fn parse_up_to(text: &str, longest: Duration) -> Result<Duration, InvalidDuration> {
    if text.parse::<f64>().is_ok() {
        return Err(InvalidDuration::NoUnit(text.to_owned()));
    }
    let malformed = || InvalidDuration::Malformed(text.to_owned());
    let lower = text.to_ascii_lowercase();
    let with_days = |_| lower.parse::<Span>()?.to_duration(SpanRelativeTo::days_are_24_hours());
    let found = lower.parse::<SignedDuration>().or_else(with_days).map_err(|_| malformed())?;
    match Duration::try_from(found) {
        Ok(duration) if duration > longest => Err(InvalidDuration::TooLong(text.to_owned())),
        // Calls carry whole milliseconds; the rest would be lost.
        Ok(duration) if duration.subsec_nanos().is_multiple_of(1_000_000) => Ok(duration),
        _ => Err(malformed()),
    }
}

/// Reads a duration above zero.
pub(crate) fn parse_positive(text: &str) -> Result<Duration, String> {
    match parse(text) {
        Ok(duration) if duration.is_zero() => {
            Err("found 0, expected more than nothing, such as 30s".to_owned())
        }
        Ok(duration) => Ok(duration),
        Err(error) => Err(error.to_string()),
    }
}

/// Reads how long to wait. Zero is refused: `--try` says that clearly. No wait is too long.
pub(crate) fn parse_wait(text: &str) -> Result<Duration, String> {
    match parse_up_to(text, Duration::MAX) {
        Ok(duration) if duration.is_zero() => {
            Err("a wait of 0 could mean two things: use --try to ask once, or leave \
            --wait out to wait as long as it takes"
                .to_owned())
        }
        Ok(duration) => Ok(duration),
        Err(error) => Err(error.to_string()),
    }
}

/// Whole milliseconds, as calls carry them.
pub(crate) fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Writes milliseconds for people: `950ms`, `12.3s`, `4m05s`, `2h00m`, `35d00h`.
pub(crate) fn human(ms: u64) -> String {
    let seconds = ms / 1_000;
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..60_000 if ms % 1_000 < 100 => format!("{seconds}s"),
        1_000..60_000 => format!("{seconds}.{}s", ms % 1_000 / 100),
        60_000..3_600_000 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3_600_000..172_800_000 => format!("{}h{:02}m", seconds / 3_600, seconds / 60 % 60),
        _ => format!("{}d{:02}h", seconds / 86_400, seconds / 3_600 % 24),
    }
}

/// False for the TTL and the remaining time of a key without an expiry.
pub(crate) fn has_end(ms: &u64) -> bool {
    *ms != kunci_api::wire::WITHOUT_END_MS
}

/// Writes the remaining time of a lease or a key.
pub(crate) fn ends_in(ms: u64) -> String {
    if has_end(&ms) { human(ms) } else { "never".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_numbers_with_units() {
        let simple = [("500ms", 500), ("30s", 30_000), ("1m", 60_000), ("1h", 3_600_000), ("0s", 0)];
        let compound = [("1h30m", 5_400_000), ("2m5s", 125_000), ("1h 30m", 5_400_000), ("1.5s", 1_500)];
        let others = [
            ("1d", 86_400_000),
            ("1d 1h", 90_000_000),
            ("366d", 31_622_400_000),
            ("30S", 30_000),
            ("PT1M", 60_000),
        ];
        for (text, ms) in simple.into_iter().chain(compound).chain(others) {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn a_plain_number_is_refused_with_the_unit_to_add() {
        let said = parse("30").unwrap_err().to_string();
        assert!(said.contains("`30s`") && said.contains("`30ms`"), "{said}");
    }

    #[test]
    fn what_cannot_be_a_duration_is_refused() {
        let malformed =
            ["", "s", "-1s", "1s ago", "1mo", "1y", "367d", "1h30", "30m1h", "5us", "99999999999999999999s"];
        for text in malformed.into_iter().chain(["8785h", "8783h61m"]) {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    /// Asking once and waiting without a limit are separate options, not a magic zero.
    #[test]
    fn a_wait_of_nothing_is_refused_and_names_both_meanings() {
        let said = parse_wait("0s").unwrap_err();
        assert!(said.contains("--try") && said.contains("leave --wait out"), "{said}");
    }

    #[test]
    fn a_wait_may_be_longer_than_any_other_duration() {
        assert_eq!(parse_wait("3660d"), Ok(LONGEST * 10));
    }

    #[test]
    fn a_key_without_an_expiry_never_ends() {
        assert_eq!([31_622_400_000, 3_000].map(ends_in), ["never", "3s"]);
    }

    #[test]
    fn people_read_the_two_largest_units() {
        let said: Vec<String> = [950, 12_340, 3_000, 245_000, 7_260_000, 3_027_600_000].map(human).to_vec();
        assert_eq!(said, ["950ms", "12.3s", "3s", "4m05s", "2h01m", "35d01h"]);
    }
}
