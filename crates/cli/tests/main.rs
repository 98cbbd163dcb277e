//! The integration tests of this crate, as one program.

mod cluster;
mod command_line;
mod fence_proxy;
mod fence_report;
mod guarantees;
mod main_job;
mod pages;
mod protocols;
mod server;
