//! The integration tests of this crate, as one program.

mod access;
mod clients;
mod doors;
mod http_calls;
mod http_cluster;
mod http_dashboard;
mod http_descriptors;
mod http_limits;
mod http_passed_on;
mod http_strangers;
mod http_support;
mod http_waiting;
mod metrics;
mod native_calls;
mod native_descriptors;
mod native_limits;
mod native_memory;
mod native_page;
mod native_storms;
mod native_support;
mod native_waiting;
