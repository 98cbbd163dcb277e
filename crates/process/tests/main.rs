//! The integration tests of this crate, as one program.

mod host;
mod inline;
mod life;
mod time;
