//! Parts of this client for kunci's own tools: single calls with the server's answers, and a clock that a test moves.
//!
//! The next release may change any of this. Programs use the crate's root.

pub use crate::calls::PageRequest;
pub use crate::calls::access::{AskedRight, LeasesOfCaller};
pub use crate::calls::backup::BackupStream;
pub use crate::calls::cells::ChangeInCells;
pub use crate::lease::clock::MovableClock;
pub use crate::lease::timing::safety_margin;
pub use crate::network::tls::is_tls_refusal;
pub use crate::protocol::request::AcquireOne;
pub use crate::retry::report::Trouble;
pub use kunci_api as api;

use crate::client::Client;
use crate::error::Error;
use kunci_types::{RequestId, ResourceName};
use std::time::Duration;

/// The calls of the HTTP API, with the bodies of [`kunci_api::wire`].
pub mod wire {
    pub use crate::calls::watch::{Watch, Watched};
    pub use crate::calls::{Calls, ClusterCalls};

    use crate::error::Error;
    use kunci_api::wire::Problem;

    /// The server's error response, if there was one.
    pub fn problem(error: &Error) -> Option<&Problem> {
        error.problem()
    }
}

/// The request id of the failed acquire or transfer. A repeat with this id finds out the outcome.
pub fn request_id(error: &Error) -> Option<&RequestId> {
    error.request_id()
}

/// The cell that owns the resource and can't be reached, although another cell has answered.
pub fn unreachable_cell(error: &Error) -> Option<&str> {
    error.unreachable_cell()
}

/// Why the client's renewals fail; `None` if the last one was decided.
pub fn renewal_failure(client: &Client) -> Option<String> {
    client.context().cells.renewal_failure()
}

/// Asks whether a release may keep the resource closed for `at_least`.
///
/// # Errors
/// [`Invalid`](crate::ErrorKind::Invalid) if the policy forbids it, and the [common errors](Error#common-errors).
pub async fn check_at_least(
    client: &Client,
    resource: &ResourceName,
    at_least: Duration,
) -> Result<(), Error> {
    crate::lock::once::check_at_least(client.context(), resource, at_least).await
}

/// The environment variable through which a guardian gives its secret to the programs that it runs.
pub mod guard {
    pub use crate::session::guard::{VARIABLE, inherited, of_ancestor, value};
}
