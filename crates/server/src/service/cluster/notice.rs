//! The wording that the reasons and the warnings of a verdict share.

use crate::wall_clock;

/// Whether a message may quote what only some callers may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoticeDetail {
    Shown,
    Withheld,
}

/// The first full minute after `ms` from now, in UTC.
pub(super) fn minute_after(ms: u64) -> String {
    let minutes = wall_clock::now_ms().saturating_add(ms).div_ceil(60_000);
    wall_clock::at_ms(minutes.saturating_mul(60_000)).replace('T', " ").replace(":00.000Z", " UTC")
}

/// A time in the largest unit of which it has at least two, rounded down.
pub(super) fn time_left(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} minutes", seconds / 60),
        seconds @ ..172_800 => format!("{} hours", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
