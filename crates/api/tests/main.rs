//! The integration tests of this crate, as one program.

mod errors_page;
mod fairness;
mod fuzzed_bodies;
mod http_tables;
mod json;
mod native_lines;
