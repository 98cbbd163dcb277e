//! Builds the tokio runtime of a simulation run, whose own random choices follow the seed. Examples are the first branch of a
//! `select!`, and which receiver of a `watch` channel wakes first.
//!
//! Tokio seeds that generator from a counter of the whole program, and lets it be set only with `--cfg tokio_unstable`. `cargo
//! xtask sim` builds with this flag. Without it the simulator works too, but a seed isn't reproducible.

use std::io;
use tokio::runtime::{Builder, Runtime};

/// Whether the same seed gives the same run again.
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
