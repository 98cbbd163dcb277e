//! Locks of a kunci cluster, for Rust programs on tokio.
//!
//! A [`Client`] keeps connections to a cluster and renews all its locks on a thread of the library. A [`HeldLock`] knows at any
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
#![warn(missing_docs)]

// Each module imports only those above it in this list:
//
// runtime    the thread on which the tasks and timers of all clients run
// lease      the clock, the deadlines and the state of a lease, and when to renew it
// error      the errors, each with whether the request took effect
// protocol   requests and responses as data
// network    addresses, TLS, access tokens, and HTTP calls to one server
// links      the connections to one cluster, and the choice of one for each attempt
// retry      the loop that repeats a request, and its two policies
// session    the sessions, and the choice of one for each acquire
// keeper     the background task of each cell, which renews, releases and transfers leases
// cells      the cells of a federation, and the route to the owner of a resource
// context    what all requests of one client share
// lock       `LockRequest`, the acquire, and `HeldLock`
// client     `Client`, its builder, and elections
// calls      one function for each call of the server's API
// blocking, cluster, overview, testing, unstable: further public interfaces

pub mod blocking;
mod calls;
mod cells;
mod client;
pub mod cluster;
mod context;
mod error;
mod keeper;
mod lease;
mod links;
mod lock;
mod network;
mod overview;
mod protocol;
mod retry;
mod runtime;
mod session;
pub mod testing;
#[doc(hidden)]
pub mod unstable;

pub use client::Client;
pub use client::builder::ClientBuilder;
pub use client::election::{Election, Leader};
pub use cluster::Cluster;
pub use error::{Certainty, Error, ErrorKind, Retry};
pub use keeper::hooks::LockHooks;
pub use keeper::transfer::NextHolder;
pub use kunci_api::wire::Code;
pub use kunci_types::{FencingToken, LeaseId, LockMode, NodeId, Owner, Permits, ResourceName};
pub use lease::state::{Ending, Loss, State};
pub use lock::held::{HeldLock, InDoubt, States};
pub use lock::once::RunOnce;
pub use lock::options::LockRequest;
pub use lock::transferred::Transferred;
pub use network::endpoints::{ENDPOINTS_DEFAULT, Endpoints, InvalidEndpoints};
pub use overview::{ListedResource, LockEvent, LockEvents, QueuedOwner, ResourceListing};
pub use protocol::status::{Sharing, Status};
