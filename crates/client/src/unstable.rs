//! Parts of this client for kunci's own tools: single calls with the server's answers, and a clock that a test moves.
//!
//! The next release may change any of this. Programs use the crate's root.

pub use crate::calls::PageRequest;
pub use crate::calls::access::AskedRight;
pub use crate::calls::backup::BackupStream;
pub use crate::calls::cells::ChangeInCells;
pub use crate::calls::force::FORCE_ROUND;
pub use crate::lease::clock::MovableClock;
pub use crate::lease::timing::safety_margin;
pub use crate::network::tls::is_tls_refusal;
pub use crate::protocol::request::AcquireOne;
pub use crate::retry::report::Trouble;
pub use kunci_api as api;

use crate::client::Client;
use crate::error::Error;
use crate::lock::held::HeldLock;
use crate::lock::options::LockRequest;
use kunci_types::{JobOptions, RequestId};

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

/// Makes the request the start of a job, if there are options. A job that is done refuses it with [`Code::Done`](crate::Code::Done).
pub fn as_job(request: LockRequest, options: Option<JobOptions>) -> LockRequest {
    request.job(options)
}

/// Releases the lock of a job's run as a success. The release is repeated until it is answered, or the lease's deadline has passed.
///
/// # Errors
/// [`Unrecorded`](crate::ErrorKind::Unrecorded) if no server has confirmed it.
pub async fn release_as_done(lock: HeldLock) -> Result<(), Error> {
    lock.release_as_done().await
}

/// Releases the lock of a job's run as a failure, whose cause the job's record keeps.
///
/// # Errors
/// As [`HeldLock::release`].
pub async fn release_as_failed(lock: HeldLock, cause: &str) -> Result<(), Error> {
    lock.release_as_failed(cause).await
}

/// What the start of a job says about its process and its machine.
pub mod host {
    pub use crate::lock::host::{has_terminal, time_zone};
}

/// The environment variable through which a guardian gives its secret to the programs that it runs.
pub mod guard {
    pub use crate::session::guard::{VARIABLE, inherited, of_ancestor, value};
}
