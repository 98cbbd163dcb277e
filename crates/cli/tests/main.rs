//! The integration tests of this crate, as one program.

mod cluster;
mod command_line;
mod fence_report;
mod pages;
mod protocols;
mod reference;
