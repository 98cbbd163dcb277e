//! A reverse proxy that compares fencing tokens in front of any HTTP service.
//!
//! This module starts and stops the listeners, the connections and the gate, which keeps the largest token of each
//! resource. The module `passage` decides which requests may run.

mod admin;
mod body;
mod body_timeout;
mod connection;
mod doubt;
mod exchange;
mod head;
mod parts;
mod problems;
mod rules;
mod settings;
mod table;
mod traffic;
mod upload;
mod upstream;

pub use settings::{LogFormat, ProxySettings, SettingsError};

use crate::gate::{AdmitError, FileGate, OpenError};
use crate::passage::{PassageTimes, Passages};
use crate::report::{Reporter, reporter};
use doubt::Doubt;
use parts::ProxyParts;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::Duration;
use std::{io, pin::Pin};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use traffic::Traffic;

/// The pause after the system refused to accept a connection.
const ACCEPT_REST: Duration = Duration::from_millis(50);
/// The most connections over the connection limit that get an error response at a time; others are closed without one.
const REFUSALS_AT_A_TIME: usize = 64;

/// Why a proxy didn't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The gate can't be opened.
    #[error(transparent)]
    Gate(#[from] OpenError),
    /// The floor, the configured lower bound for all tokens, can't be written to disk.
    #[error("raise the gate's floor: {0}")]
    Floor(AdmitError),
    /// An address can't be listened at.
    #[error("listen at {address}: {source}; is something else there?")]
    Listen {
        /// Where the proxy tried to listen.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The file that shows whether the last stop was clean can't be used.
    #[error("note in the gate's directory that a proxy runs: {0}")]
    Note(io::Error),
    /// An address for reports of rejections is invalid.
    #[error("report_to: {0}")]
    Report(#[from] kunci_client::Error),
}

/// How a proxy ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyEnd {
    /// Every request has ended.
    Clean,
    /// A request may still have an effect on the service. After the next start, requests wait until it no longer can.
    Unfinished,
}

/// A proxy that listens.
pub struct Proxy {
    front: Arc<ProxyParts>,
    listener: TcpListener,
    admin: Option<TcpListener>,
    doubt: Doubt,
    reports: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Proxy {
    /// Opens the gate and begins to listen.
    ///
    /// # Errors
    /// - [`StartError::Gate`] or [`StartError::Floor`] if the gate can't be opened, or its floor can't be raised.
    /// - [`StartError::Listen`] if an address can't be bound.
    /// - [`StartError::Note`] if the file that marks a running proxy can't be written.
    /// - [`StartError::Report`] if the settings of `report_to` are invalid.
    ///
    /// # Example
    /// ```no_run
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use kunci_fence::proxy::{Proxy, ProxySettings};
    ///
    /// let proxy = Proxy::start(ProxySettings::read("fence.toml".as_ref())?).await?;
    /// println!("listening at {}", proxy.address()?);
    /// let end = proxy.run(async { drop(tokio::signal::ctrl_c().await) }).await;
    /// # Ok(()) }
    /// ```
    pub async fn start(settings: ProxySettings) -> Result<Self, StartError> {
        let was_open = std::fs::metadata(&settings.gate).is_ok_and(|directory| directory.mode() & 0o077 != 0);
        let was_empty = !std::fs::read_dir(&settings.gate).is_ok_and(|mut files| files.next().is_some());
        let gate = FileGate::open_keeping(&settings.gate, settings.limits.resources_max)?;
        if was_empty {
            let directory = settings.gate.display();
            tracing::warn!(%directory, "began a new gate, which knows no earlier token: unless this is the first start, set gate_floor");
        }
        if was_open {
            let directory = settings.gate.display();
            tracing::warn!(%directory, "other accounts had access to the gate's directory: now only its owner has");
        }
        if let Some(floor) = settings.gate_floor {
            let forgotten = gate.raise_floor(floor).map_err(StartError::Floor)?;
            tracing::info!(%floor, forgotten, "no token below the floor is admitted");
        }
        let report_to = settings.report_to.as_ref();
        let reports = report_to.map(|to| reporter(to.client(), &to.endpoints)).transpose()?;
        let (reporter, reports): (Option<Reporter>, _) = match reports {
            Some((reporter, sending)) => (Some(reporter), Some(Box::pin(sending) as Pin<Box<_>>)),
            None => (None, None),
        };
        let listener = listen(settings.listen).await?;
        let admin = match settings.admin {
            Some(address) => Some(listen(address).await?),
            None => None,
        };
        let doubt = Doubt::begin(&settings.gate).map_err(StartError::Note)?;
        let times = PassageTimes { drain: settings.times.drain, settle: settings.times.settle };
        let passages = if doubt.is_there() {
            let settle_ms = settings.times.settle.as_millis();
            tracing::warn!(
                settle_ms,
                "the proxy before this one didn't end cleanly: for so long, writes wait for what it may have left on \
                 the way"
            );
            Passages::in_doubt(gate, times)
        } else {
            Passages::new(gate, times)
        };
        let front = Arc::new(ProxyParts::new(settings, passages, Traffic::default(), reporter));
        Ok(Self { front, listener, admin, doubt, reports })
    }

    /// The address that the proxy listens at.
    ///
    /// # Errors
    /// An I/O error if the system can't report the socket's address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// The address of its metrics and health checks, if the settings have one.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().and_then(|admin| admin.local_addr().ok())
    }

    /// Serves until `stop`. Then it takes no more connections and waits for running requests, for a limited time.
    pub async fn run(mut self, stop: impl Future<Output = ()> + Send) -> ProxyEnd {
        let (stopping, cut) = (CancellationToken::new(), CancellationToken::new());
        let connections = TaskTracker::new();
        let reports = self.reports.take().map(tokio::spawn);
        let admin = self.admin.take().map(|admin| tokio::spawn(admin::serve(admin, Arc::clone(&self.front))));
        let refusals = Arc::new(Semaphore::new(REFUSALS_AT_A_TIME));
        let mut stop = std::pin::pin!(stop);
        loop {
            let accepted = tokio::select! {
                () = stop.as_mut() => break,
                accepted = next(&self.listener) => accepted,
            };
            let Some((stream, peer)) = accepted else { continue };
            let place = match self.front.connections.take(Some(peer.into())) {
                Ok(place) => place,
                Err(no_place) => {
                    if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
                        tokio::spawn(async move {
                            let _permit = permit;
                            connection::refuse(stream, no_place).await;
                        });
                    }
                    continue;
                }
            };
            let serving = connection::serve(stream, peer, Arc::clone(&self.front), stopping.clone());
            let cut = cut.clone();
            connections.spawn(async move {
                let _place = place;
                tokio::select! {
                    () = serving => {}
                    () = cut.cancelled() => {}
                }
            });
        }
        drop(self.listener);
        stopping.cancel();
        connections.close();
        self.front.exchanges.close();
        let all_over = async {
            connections.wait().await;
            self.front.exchanges.wait().await;
        };
        if timeout(self.front.settings.times.stop, all_over).await.is_err() {
            let open = self.front.exchanges.len();
            tracing::warn!(open, "the stop doesn't wait longer for requests that are on the way");
            cut.cancel();
        }
        admin.inspect(tokio::task::JoinHandle::abort);
        reports.inspect(tokio::task::JoinHandle::abort);
        if self.front.passages.is_quiet() && self.doubt.end().is_ok() {
            return ProxyEnd::Clean;
        }
        ProxyEnd::Unfinished
    }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, StartError> {
    TcpListener::bind(address).await.map_err(|source| StartError::Listen { address, source })
}

/// The next connection.
async fn next(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    match listener.accept().await {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            tracing::debug!(%error, "a connection can't be taken");
            sleep(ACCEPT_REST).await;
            None
        }
    }
}
