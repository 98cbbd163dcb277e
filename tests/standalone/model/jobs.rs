//! Starts jobs on the lock table as fleets of hosts do, and checks which starts run them. A failure names its seed.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod calendars;
mod cron;
mod fleet;
mod periods;
#[cfg(kunci_inject)]
mod planted;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// 1 January 2027 at 00:00 UTC.
const NEW_YEAR_MS: u64 = 1_798_761_600_000;

/// The seed that CI keeps and the nightly job changes.
fn batch() -> u64 {
    std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap())
}
