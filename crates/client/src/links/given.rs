//! Compares the clusters of the addresses that a client was given, before it takes one of them as its own.
//!
//! Unrelated clusters grant the same lock twice. If each client took the cluster that answers first, two clients with the same
//! addresses could take different ones.

use kunci_process::timeout;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How the reason for a refused connection begins.
pub(crate) const TWO_CLUSTERS: &str = "the endpoints belong to two clusters";
/// How long an answer waits for those of the other addresses. An address that is silent for longer isn't compared.
const COMPARED_WITHIN: Duration = Duration::from_millis(500);

/// The cluster that a node has named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NamedCluster {
    pub(super) id: String,
    pub(super) federation: Option<String>,
}

impl NamedCluster {
    /// Whether the two are one cluster, or cells that share the names among them.
    fn is_related_to(&self, other: &Self) -> bool {
        self.id == other.id || (self.federation.is_some() && self.federation == other.federation)
    }
}

/// How the latest attempt to connect to an address has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reached {
    /// No attempt has ended yet, or its connection has broken since.
    Unknown,
    NoCluster,
    Cluster(NamedCluster),
}

type ReachedByAddress = BTreeMap<String, Reached>;

#[derive(Debug, Default)]
pub(super) struct GivenAddresses {
    reached: watch::Sender<ReachedByAddress>,
    /// The last cluster to which most addresses have led. It objects to others also while its nodes are down.
    majority: Mutex<Option<NamedCluster>>,
    /// Notified when a comparison begins.
    comparing: Notify,
}

impl GivenAddresses {
    pub(super) fn new(addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let unknown = addresses.into_iter().map(|address| (address.into(), Reached::Unknown));
        Self { reached: watch::Sender::new(unknown.collect()), ..Self::default() }
    }

    pub(super) fn are_several(&self) -> bool {
        self.reached.borrow().len() > 1
    }

    /// Does nothing for an address that wasn't given.
    pub(super) fn record(&self, address: &str, reached: Reached) {
        self.reached.send_if_modified(|all| all.get_mut(address).map(|known| *known = reached).is_some());
        let all = self.reached.borrow();
        if let Some((_, cluster)) = clusters(&all).find(|(_, cluster)| has_majority(&all, cluster)) {
            *self.majority() = Some(cluster.clone());
        }
    }

    fn majority(&self) -> MutexGuard<'_, Option<NamedCluster>> {
        self.majority.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a comparison needs an answer from `address`, so that a broken connection to it doesn't rest meanwhile.
    pub(super) async fn awaited(&self, address: &str) {
        loop {
            self.comparing.notified().await;
            if self.reached.borrow().get(address) == Some(&Reached::Unknown) {
                return;
            }
        }
    }

    /// Waits until most addresses lead to `cluster`, which only one cluster can achieve, or until the others have answered.
    ///
    /// # Errors
    /// When it has no such majority, and another address leads to an unrelated cluster, or most addresses have done so.
    pub(super) async fn confirm(&self, address: &str, cluster: &NamedCluster) -> Result<(), String> {
        let is_settled = |all: &ReachedByAddress| {
            has_majority(all, cluster) || !all.values().any(|reached| *reached == Reached::Unknown)
        };
        self.comparing.notify_waiters();
        // An answer that has waited for this one goes first, so that the client's home is the nearest cell.
        tokio::task::yield_now().await;
        let _ = timeout(COMPARED_WITHIN, self.reached.subscribe().wait_for(is_settled)).await;
        let (all, majority) = (self.reached.borrow(), self.majority().clone());
        let mut others =
            clusters(&all).chain(majority.iter().map(|other| ("until now most endpoints", other)));
        match others.find(|(_, other)| !other.is_related_to(cluster)) {
            Some((other_address, other)) if !has_majority(&all, cluster) => Err(format!(
                "{TWO_CLUSTERS}, which can grant the same lock: {address} is in cluster {}, and \
                 {other_address} in cluster {}; give only the nodes of one cluster",
                cluster.id, other.id
            )),
            _ => Ok(()),
        }
    }
}

fn has_majority(all: &ReachedByAddress, cluster: &NamedCluster) -> bool {
    2 * clusters(all).filter(|(_, other)| other.is_related_to(cluster)).count() > all.len()
}

fn clusters(all: &ReachedByAddress) -> impl Iterator<Item = (&str, &NamedCluster)> {
    all.iter().filter_map(|(address, reached)| match reached {
        Reached::Cluster(cluster) => Some((address.as_str(), cluster)),
        Reached::Unknown | Reached::NoCluster => None,
    })
}
