//! The cells of a federation that a client knows, each with its own connections, keeper and sessions.
//!
//! The home cell is the one that the given addresses reach. A lone cluster is a home cell that never redirects.

pub(crate) mod cancel;
mod route;
mod table;

use crate::error::Error;
use crate::keeper::{self, KeeperCommand, Orders};
use crate::links::Links;
use crate::network::endpoints::is_host_and_port;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::retry::fixed::send_briefly;
use crate::session::AskOwner;
use crate::session::pool::Sessions;
use futures::future::BoxFuture;
use kunci_api::wire::native::OwningCell;
use kunci_types::ResourceName;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use table::RouteTable;
use tokio::sync::oneshot;

pub(crate) use route::CellRoute;

/// What a client has for each cell. Cells share no task and no queue, so a slow one delays no other.
#[derive(Debug)]
pub(crate) struct CellClient {
    /// The connections, by the protocol that the addresses ask for.
    pub(crate) links: Links,
    pub(crate) orders: Orders,
    /// `None` if every lock is renewed singly.
    pub(crate) sessions: Option<Sessions>,
    /// Its name, once a redirect has named it.
    name: OnceLock<String>,
}

impl CellClient {
    fn start(links: Links, sessions: Option<Sessions>) -> Arc<Self> {
        let orders = keeper::start(links.clone(), links.clock().clone());
        Arc::new(Self { links, orders, sessions, name: OnceLock::new() })
    }
}

/// Each cell exists once in a client.
impl PartialEq for CellClient {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

/// All cells of one client, and the routes to them.
#[derive(Debug)]
pub(crate) struct ClientCells {
    pub(crate) home: Arc<CellClient>,
    /// Unset for a lone cluster, whose requests then take no lock here.
    learned: OnceLock<Mutex<LearnedCells>>,
}

#[derive(Debug, Default)]
struct LearnedCells {
    /// The cells other than home, by cluster id.
    others: BTreeMap<String, Arc<CellClient>>,
    routes: RouteTable<Arc<CellClient>>,
}

impl LearnedCells {
    /// The cells other than home, first those to which a given address has led.
    fn given_first(&self, given: &BTreeMap<String, Vec<String>>) -> Vec<&Arc<CellClient>> {
        let mut cells: Vec<_> = self.others.iter().collect();
        cells.sort_by_key(|(cluster, _)| !given.contains_key(*cluster));
        cells.into_iter().map(|(_, cell)| cell).collect()
    }
}

impl ClientCells {
    /// Must be called inside a runtime.
    pub(crate) fn new(home: Links, sessions: Option<Sessions>) -> Self {
        Self { home: CellClient::start(home, sessions), learned: OnceLock::new() }
    }

    fn learned(&self) -> MutexGuard<'_, LearnedCells> {
        self.learned.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Why renewals fail in one of the cells.
    pub(crate) fn renewal_failure(&self) -> Option<String> {
        let of = |cell: &Arc<CellClient>| cell.links.renewal_failure().clone();
        of(&self.home)
            .or_else(|| self.learned.get().and_then(|_| self.learned().others.values().find_map(of)))
    }

    /// The addresses of all native connections that are up, first those of the home cell.
    pub(crate) fn connected_addresses(&self) -> Vec<Arc<str>> {
        let mut addresses = self.home.links.connected_addresses();
        if self.learned.get().is_some() {
            addresses
                .extend(self.learned().others.values().flat_map(|cell| cell.links.connected_addresses()));
        }
        addresses.dedup();
        addresses
    }

    /// The cell to ask first about a resource.
    fn first_for(&self, resource: &ResourceName) -> Arc<CellClient> {
        if self.learned.get().is_none() {
            return self.home.clone();
        }
        let learned = self.learned();
        let found = learned.routes.find(resource).or_else(|| {
            if self.home.links.are_up() {
                return None;
            }
            learned.given_first(&self.home.links.other_cells()).into_iter().find(|cell| cell.links.are_up())
        });
        found.unwrap_or(&self.home).clone()
    }

    /// Notes a redirect. Returns its cell, and whether that has a new address; `None` if it has no address at all.
    fn learn(&self, resource: &ResourceName, owner: &OwningCell) -> Option<(Arc<CellClient>, bool)> {
        let mut addresses = self.home.links.other_cells().remove(&owner.cluster).unwrap_or_default();
        addresses.extend(owner.members.iter().filter(|member| is_host_and_port(member)).cloned());
        let mut learned = self.learned();
        let is_home = self.home.links.cluster().as_ref() == Some(&owner.cluster);
        let cell =
            if is_home { self.home.clone() } else { self.open(&mut learned, &owner.cluster, &addresses)? };
        // The given addresses may be a proxy's, so they aren't bypassed while they work.
        let has_new_address = !(is_home && cell.links.are_up()) && cell.links.add_addresses(&addresses);
        let LearnedCells { others, routes } = &mut *learned;
        if cell.name.set(owner.cell.clone()).is_ok() {
            // A restored cell has its old name and a new cluster id.
            let is_replaced =
                |old: &Arc<CellClient>| *old != cell && old.name == cell.name && !old.links.are_up();
            for (_, old) in others.extract_if(.., |_, old| is_replaced(old)) {
                routes.forget(&old);
                old.links.mark_replaced();
            }
        }
        routes.learn(resource, owner.slots, cell.clone());
        Some((cell, has_new_address))
    }

    fn open(
        &self,
        learned: &mut LearnedCells,
        cluster: &str,
        addresses: &[String],
    ) -> Option<Arc<CellClient>> {
        if let Some(cell) = learned.others.get(cluster) {
            return Some(cell.clone());
        }
        // The caller may run on another runtime, which may end before the client does.
        let _inside = self.home.links.runtime().enter();
        let links = self.home.links.to_cell(cluster, addresses)?;
        let cell = CellClient::start(links, self.home.sessions.as_ref().map(Sessions::for_other_cell));
        learned.others.insert(cluster.to_owned(), cell.clone());
        Some(cell)
    }

    /// The next cell to ask in place of those that have `failed`. Connected cells come first, and among equals the home cell.
    fn other_than(&self, failed: &[Arc<CellClient>]) -> Option<Arc<CellClient>> {
        let mut learned = self.learned();
        let reached = self.home.links.other_cells();
        // A cell without a name is known only by its addresses. After a restore, those lead to a new cluster.
        learned.others.retain(|cluster, cell| {
            cell.name.get().is_some() || reached.contains_key(cluster) || cell.links.are_up()
        });
        for (cluster, addresses) in &reached {
            self.open(&mut learned, cluster, addresses);
        }
        let all = std::iter::once(&self.home).chain(learned.given_first(&reached));
        all.filter(|cell| !failed.contains(cell)).min_by_key(|cell| !cell.links.are_up()).cloned()
    }

    /// Waits until the work in the background is done, and ends the sessions that nothing uses.
    pub(crate) async fn settle(&self) {
        let settle = |cell: &Arc<CellClient>| {
            let (reply, done) = oneshot::channel();
            cell.orders.send(KeeperCommand::Settle { reply }).ok().map(|()| done)
        };
        let mut settling = vec![settle(&self.home)];
        if self.learned.get().is_some() {
            settling.extend(self.learned().others.values().map(settle));
        }
        for done in settling.into_iter().flatten() {
            // If the background task is gone, there is no work to wait for.
            let _ = done.await;
        }
    }
}

impl AskOwner for ClientCells {
    fn ask_owner<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Decision, Error>> {
        Box::pin(async move { send_briefly(&mut CellRoute::to(self, request.resource()), request).await })
    }
}
