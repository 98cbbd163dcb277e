//! The integration tests of this crate, as one program.

mod due;
mod measures;
mod replay;
mod seen_at;
mod sessions;
mod shares;
