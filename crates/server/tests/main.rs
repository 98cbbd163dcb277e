//! The integration tests of this crate, as one program.

mod allocations;
mod cells;
mod client_memory;
mod clients;
mod forced;
mod foreign;
mod http_calls;
mod http_cluster;
mod http_dashboard;
mod http_descriptors;
mod http_limits;
mod http_passed_on;
mod http_strangers;
mod http_waiting;
mod job_starts;
mod job_views;
mod metrics;
mod native_calls;
mod native_page;
mod native_waiting;
mod sessions;
