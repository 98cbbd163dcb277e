//! Bounds on speed, which depend on the machine and so are checked only on request.

use std::fmt;
use std::time::Duration;

/// Fails if something `took` as long as `bound` or longer, and `KUNCI_CHECK_LATENCY=1` asks for such bounds, as
/// `cargo xtask ci --full` does. A message with its arguments may follow.
///
/// It takes two durations and no condition, because CI doesn't check it. Whatever guards safety, or shows that the test has
/// tested something, belongs in an `assert!`.
#[macro_export]
macro_rules! assert_latency {
    ($took:expr, $bound:expr $(,)?) => {
        $crate::assert_latency!($took, $bound, "{}", stringify!($took))
    };
    ($took:expr, $bound:expr, $($message:tt)+) => {
        $crate::latency::check($took, $bound, format_args!($($message)+))
    };
}

/// The body of [`assert_latency!`](crate::assert_latency).
#[track_caller]
pub fn check(took: Duration, bound: Duration, what: fmt::Arguments<'_>) {
    if std::env::var_os("KUNCI_CHECK_LATENCY").is_some_and(|value| value == "1") {
        assert!(took < bound, "{what}: took {took:?}, expected less than {bound:?}");
    }
}
