//! The integration tests of this crate, as one program.

mod errors_page;
mod json;
mod native_lines;
