//! The integration tests of this crate, as one program.

mod gate;
mod layer;
mod proxy;
mod report;
