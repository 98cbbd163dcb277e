//! Reports rejected tokens to a kunci cluster: `POST /fencing-rejections`.
//!
//! Reports wait in a bounded queue, so they never delay or change a rejection. A report that can't be sent is only
//! counted.

use crate::gate::Rejected;
use kunci_client::unstable::api::wire::FencingRejection;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, ClientBuilder};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// The most reports that wait to be sent; further ones are dropped.
pub const WAITING_MAX: usize = 1_024;

/// How long a report is retried while nodes answer but can't accept it.
const TAKEN_WITHIN: Duration = Duration::from_secs(2);

/// The sending end of the queue of reports. A clone is another handle to the same queue.
#[derive(Clone, Debug)]
pub struct Reporter {
    queue: mpsc::Sender<Rejected>,
    counted: Arc<Counted>,
}

#[derive(Debug, Default)]
struct Counted {
    told: AtomicU64,
    dropped: AtomicU64,
    failed: AtomicU64,
}

/// Counts of reports by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Received by a node.
    pub told: u64,
    /// Dropped because the queue was full.
    pub dropped: u64,
    /// Lost because no node could be reached.
    pub failed: u64,
}

/// Makes a reporter for the cluster at these addresses, as [`ClientBuilder::build`] takes them, and the future that sends its
/// reports; called inside a tokio runtime. Spawn the future; it ends once every handle is dropped and the queue is empty.
///
/// One report is sent at a time.
///
/// # Errors
/// A client error of the kind `Invalid` if there is no address, one is malformed, or the client's certificates or
/// access token can't be used.
///
/// # Example
/// ```no_run
/// # use kunci_fence::{AdmitError, Client, FencingToken, Gate, ResourceName};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
/// # let gate = Gate::default();
/// let (reporter, sending) = kunci_fence::report::reporter(Client::builder(), &["127.0.0.1:7400"])?;
/// tokio::spawn(sending);
///
/// if let Err(AdmitError::Rejected(late)) = gate.admit(&orders, token) {
///     reporter.report(late);
/// }
/// println!("{} reports were dropped", reporter.counts().dropped);
/// # Ok(()) }
/// ```
pub fn reporter<A: AsRef<str>>(
    client: ClientBuilder,
    addresses: &[A],
) -> Result<(Reporter, impl Future<Output = ()> + Send + use<A>), kunci_client::Error> {
    let client =
        client.on_callers_runtime().retry_timeout(TAKEN_WITHIN).build(addresses.iter().map(AsRef::as_ref))?;
    let (queue, waiting) = mpsc::channel(WAITING_MAX);
    let counted = Arc::<Counted>::default();
    Ok((Reporter { queue, counted: Arc::clone(&counted) }, send(client, waiting, counted)))
}

impl Reporter {
    /// Puts a report into the queue, or drops it when the queue is full. Never waits.
    pub fn report(&self, rejected: Rejected) {
        if self.queue.try_send(rejected).is_err() {
            self.counted.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts of the reports so far, without those that still wait.
    pub fn counts(&self) -> Counts {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let Counted { told, dropped, failed } = &*self.counted;
        Counts { told: count(told), dropped: count(dropped), failed: count(failed) }
    }
}

async fn send(client: Client, mut waiting: mpsc::Receiver<Rejected>, counted: Arc<Counted>) {
    let calls = Calls::of(&client);
    while let Some(Rejected { resource, found, kept }) = waiting.recv().await {
        let rejection = FencingRejection { resource, token: found, current: kept };
        let count = match calls.report_rejection(&rejection).await {
            Ok(_) => &counted.told,
            Err(error) => {
                tracing::debug!(%error, "a rejection couldn't be reported");
                &counted.failed
            }
        };
        count.fetch_add(1, Ordering::Relaxed);
    }
}
