//! The integration tests of this crate, as one program.

mod meta;
mod network;
mod seeded;
mod simulated_disk;
