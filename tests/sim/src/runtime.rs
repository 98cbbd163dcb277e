//! The runtime of a world.
//!
//! Owns: making tokio's own random choices follow the seed, such as the first branch of a `select!` and the first
//! waiter of a watch to wake. Never: waits for a socket or a thread of the system.
//!
//! Tokio seeds that generator from a counter of the whole program, and lets it be set only with `--cfg tokio_unstable`.
//! `cargo xtask sim` builds with this flag. Without it a world runs too, but the same seed gives another world.

use std::io;
use tokio::runtime::{Builder, Runtime};

/// Whether the same seed gives the same world again.
pub const IS_REPRODUCIBLE: bool = cfg!(tokio_unstable);

/// A runtime for this thread alone, whose time passes only when nothing can run.
pub(crate) fn of(seed: u64) -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    follow(&mut builder, seed);
    builder.build()
}

#[cfg(tokio_unstable)]
fn follow(builder: &mut Builder, seed: u64) {
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
}

#[cfg(not(tokio_unstable))]
fn follow(_: &mut Builder, _: u64) {}
