//! The integration tests of this crate, as one program.

mod access_tokens;
mod asking;
mod cells;
mod discovery;
mod fake;
mod giving_back;
mod hooks;
mod keeping;
mod kinds;
mod new_leader;
mod outages;
mod sessions;
mod two_clusters;
