//! Tests of the lock table that walk through millions of states, and so need an optimised build: `cargo xtask system model`.

mod every_command;
mod exhaustive;
mod jobs;
mod reference;
mod snapshot_cost;
