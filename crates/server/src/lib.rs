//! A kunci node: its settings, its replica, the servers for its clients, and how the process starts and stops.

#![cfg_attr(
    test,
    expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")
)]

pub mod audit;
pub mod calendar;
mod certificates;
pub mod clients;
pub mod config;
mod credentials;
#[cfg(test)]
mod delivery_fixture;
mod foreign;
pub mod http;
mod http_format;
mod logged_errors;
pub mod metrics;
pub mod native;
mod net;
pub mod node;
pub mod protocols;
mod routing;
pub mod service;
pub mod signals;
pub mod stderr;
mod trace;
mod wall_clock;

pub use certificates::Certificates;
pub use credentials::ProofSettings;
pub use kunci_core::FeatureLevel;
pub use kunci_replica::backup;
pub use kunci_replica::repair::{RepairReport, repair};
pub use kunci_tls::{CertificateDescription, PemFile};
