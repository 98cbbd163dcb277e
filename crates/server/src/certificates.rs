//! Reloads a node's certificates, for clients and for the other members, when their files change, and logs files that can't be
//! used.

pub(crate) mod client_tls;

use client_tls::ClientTls;
use kunci_process::{blocking, sleep};
use kunci_replica::{PeerSecurity, TlsError};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tracing::{error, info};

/// How often the files are checked. Their content is compared, not their modification times, which don't change when Kubernetes
/// points a link to another directory.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The certificates of a node. Clones share their state.
#[derive(Clone, Debug)]
pub struct Certificates(Arc<WatchedFiles>);

#[derive(Debug)]
struct WatchedFiles {
    clients: Option<ClientTls>,
    members: PeerSecurity,
    taken_up: AtomicU64,
    refused: AtomicU64,
    /// The last error logged about unusable files, so that it is logged only once.
    complaint: Mutex<String>,
}

impl Certificates {
    /// The certificates of a node with these TLS settings.
    pub fn new(clients: Option<ClientTls>, members: PeerSecurity) -> Self {
        let (taken_up, refused) = (AtomicU64::new(0), AtomicU64::new(0));
        Self(Arc::new(WatchedFiles { clients, members, taken_up, refused, complaint: Mutex::default() }))
    }

    /// The TLS settings for clients.
    pub(crate) fn clients(&self) -> Option<ClientTls> {
        self.0.clients.clone()
    }

    /// When the certificates for clients and for members expire, in seconds since 1970; `None` where there is no certificate.
    pub(crate) fn ends(&self) -> [Option<u64>; 2] {
        [self.0.clients.as_ref().and_then(ClientTls::ends_at), self.0.members.ends_at()]
    }

    /// How often changed files were loaded, and how often they couldn't be.
    pub(crate) fn reloads(&self) -> [u64; 2] {
        [&self.0.taken_up, &self.0.refused].map(|count| count.load(Ordering::Relaxed))
    }

    /// Checks the files, if there are any, for as long as the node runs.
    pub(crate) async fn keep_up(self) {
        if self.0.clients.is_none() && matches!(self.0.members, PeerSecurity::Plain) {
            return;
        }
        loop {
            sleep(LOOK_EVERY).await;
            let kept = self.clone();
            // It fails only by a panic, which ends the node.
            drop(blocking(move || kept.read_again()).await);
        }
    }

    /// Reads the files, and loads what has changed. New connections use it.
    pub(crate) fn read_again(&self) {
        let clients = self.0.clients.as_ref().map_or(Ok(false), ClientTls::read_again);
        let members = self.0.members.read_again();
        let mut complaints = Vec::new();
        for (whom, read) in [("clients", clients), ("the other members", members)] {
            match read {
                Ok(false) => {}
                Ok(true) => {
                    self.0.taken_up.fetch_add(1, Ordering::Relaxed);
                    info!("new connections with {whom} go by the files of TLS as they are now");
                }
                Err(why) => complaints.push(complaint(whom, &why)),
            }
        }
        self.complain(complaints.join("; "));
    }

    fn complain(&self, now: String) {
        let mut before = self.0.complaint.lock().unwrap_or_else(PoisonError::into_inner);
        if !now.is_empty() && *before != now {
            self.0.refused.fetch_add(1, Ordering::Relaxed);
            error!("{now}");
        }
        *before = now;
    }
}

fn complaint(whom: &str, why: &TlsError) -> String {
    format!("TLS with {whom} goes on with what was read before, since the files can't be used: {why}")
}
