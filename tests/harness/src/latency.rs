//! Upper bounds on real time, which depend on the machine and so are checked only on request.

/// Whether `KUNCI_CHECK_LATENCY=1` asks for these bounds, as `cargo xtask ci --full` does.
pub fn is_checked() -> bool {
    std::env::var_os("KUNCI_CHECK_LATENCY").is_some_and(|value| value == "1")
}

/// Like `assert!`, for a condition that a slow or busy machine may miss. It fails only if [`latency::is_checked`](is_checked).
#[macro_export]
macro_rules! assert_latency {
    ($($condition_and_message:tt)+) => {
        if $crate::latency::is_checked() {
            assert!($($condition_and_message)+);
        }
    };
}
