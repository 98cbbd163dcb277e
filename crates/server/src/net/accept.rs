//! The accept loop of every protocol: it serves connections up to a limit, and refuses the others.

use super::streams::{ClientStream, refuse};
use crate::metrics::ProtocolMeasures;
use crate::service::Payer;
use futures::FutureExt as _;
use futures::future::select;
use kunci_process::fair::Accounts;
use kunci_process::{MemoryUse, Reservation, SharedSlots, Slot, timeout};
use kunci_types::ClientAddress;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How many connections over the limit get an error response at a time. Further ones are just closed.
const REFUSALS_AT_A_TIME: usize = 64;
/// What TLS adds to a connection's memory: its keys, and a record that has arrived in part.
pub(crate) const TLS_BYTES: usize = 16 << 10;

pub(crate) struct AcceptLoop<'a> {
    /// The protocol's name in messages. In lower case, it begins the name of the setting for the limit.
    pub(crate) name: &'static str,
    /// One slot for each open connection.
    pub(crate) connections: &'a Arc<SharedSlots>,
    /// The memory of one connection without TLS.
    pub(crate) connection_bytes: usize,
    pub(crate) measures: &'a ProtocolMeasures,
    pub(crate) accounts: &'a Arc<Accounts>,
    /// How long a stop waits for open connections.
    pub(crate) drain_within: Duration,
}

impl AcceptLoop<'_> {
    /// Accepts connections until their source ends, then waits for those that are open.
    ///
    /// The future from `serve` must end soon after its token is cancelled. `too_many` encodes the error for a connection over the
    /// limit.
    pub(crate) async fn run<S: ClientStream, F: Future + Send + 'static>(
        self,
        mut streams: mpsc::Receiver<S>,
        serve: impl Fn(S, CancellationToken) -> F,
        too_many: impl Fn(&str) -> Vec<u8>,
    ) {
        let (tasks, cut, name) = (TaskTracker::new(), CancellationToken::new(), self.name);
        let refusals = Arc::new(Semaphore::new(REFUSALS_AT_A_TIME));
        while let Some(stream) = streams.recv().await {
            let address = stream.peer_address().map(ClientAddress::from);
            match self.admit(&stream, address) {
                Ok(slot) => {
                    if let Err(error) = stream.prepare() {
                        tracing::debug!(%error, "a connection was gone before it was served");
                        continue;
                    }
                    self.measures.opened.count();
                    let served = self.accounts.task(Payer::at(address), serve(stream, cut.clone()));
                    kunci_process::spawn(tasks.track_future(served.map(|_| drop(slot))));
                }
                Err(why) => {
                    self.measures.too_many.count();
                    let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() else { continue };
                    let error = too_many(&why);
                    kunci_process::spawn(tasks.track_future(async move {
                        let _permit = permit;
                        refuse(&error, &stream).await;
                    }));
                }
            }
        }
        tasks.close();
        if timeout(self.drain_within, tasks.wait()).await.is_err() {
            tracing::info!(open = tasks.len(), "the stop doesn't wait longer for open {name} connections");
            cut.cancel();
            tasks.wait().await;
        }
    }

    /// Takes a slot and memory for a connection, or says why there is none.
    fn admit(
        &self,
        stream: &impl ClientStream,
        address: Option<ClientAddress>,
    ) -> Result<(Slot, Reservation), String> {
        let slot = self.connections.take(address).map_err(|no_slot| {
            let why = no_slot.detail(format_args!("{} connections", self.name));
            let setting = format!("{}_connections_max", self.name.to_lowercase());
            format!("{why}; close some, or raise {setting}")
        })?;
        let bytes = self.connection_bytes + if stream.has_tls() { TLS_BYTES } else { 0 };
        Ok((slot, stream.memory().reserve(MemoryUse::Connection, bytes).map_err(|why| why.to_string())?))
    }
}

/// Runs a connection until it ends or `cut` is cancelled. Unlike `run_until_cancelled`, this stores its future only once.
pub(crate) fn until_cut(
    served: impl Future<Output = ()> + Send,
    cut: CancellationToken,
) -> impl Future<Output = ()> + Send {
    select(Box::pin(served), Box::pin(cut.cancelled_owned())).map(drop)
}
