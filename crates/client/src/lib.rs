//! Locks of a kunci cluster, for Rust programs on tokio.
//!
//! A [`Client`] keeps connections to a cluster and renews all its locks in the background. A [`HeldLock`] knows at any
//! time whether it is still held, even when no server answers.
//!
//! ```
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
//! # async fn write_report(token: u64) -> String { format!("written under {token}") }
//! # fn main() { node::run(async |address| {
//! use kunci_client::Client;
//! use std::time::Duration;
//!
//! // Usually three addresses: ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"].
//! let client = Client::connect([address]).await?;
//!
//! let report = client
//!     .lock("reports/nightly")
//!     .ttl(Duration::from_secs(10))
//!     .with(async |lock| write_report(lock.token().get()).await)
//!     .await?;
//! # assert_eq!(report, "written under 1");
//! # Ok(()) }) }
//! ```
//!
//! Programs without async code use [`blocking`], and tests use [`testing`].
//! `docs/clients.md` explains what a client must do, and why.

mod access;
mod access_secret;
mod acquire;
mod adopt;
mod attempts;
mod backup;
pub mod blocking;
mod builder;
mod call_error;
mod calls;
mod cancel;
mod cell_calls;
mod cells;
mod client;
mod clock;
pub mod cluster;
mod cluster_calls;
mod connector;
mod context;
mod decide;
mod decision;
mod deprecated;
mod election;
mod endpoints;
mod error;
mod grant;
mod held;
mod hooks;
mod http;
mod http_call;
mod insist;
mod keep;
mod keeper;
mod links;
mod lock;
mod once;
mod overview;
mod random;
mod release;
mod renew;
mod renewer;
mod request;
mod retry;
mod route;
mod session;
mod session_calls;
mod sessions;
mod shared;
mod state;
mod status;
pub mod testing;
mod timing;
mod tls;
mod transfer;
mod transferred;
mod trouble;
#[doc(hidden)]
pub mod unstable;
mod watch;
mod wire;

pub use builder::ClientBuilder;
pub use client::Client;
pub use cluster::Cluster;
pub use election::{Election, Leader};
pub use endpoints::{ENDPOINTS_DEFAULT, Endpoints, InvalidEndpoints};
pub use error::{Certainty, Error, ErrorKind, Retry};
pub use held::{HeldLock, InDoubt, States};
pub use hooks::LockHooks;
pub use kunci_api::Code;
pub use kunci_types::{FencingToken, LeaseId, LockMode, NodeId, Owner, Permits, ResourceName};
pub use lock::LockRequest;
pub use once::RunOnce;
pub use overview::{ListedResource, LockEvent, LockEvents, QueuedOwner, ResourceListing};
pub use state::{Ending, Loss, State};
pub use status::{Sharing, Status};
pub use transfer::NextHolder;
pub use transferred::Transferred;
