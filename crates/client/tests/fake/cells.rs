//! A federation of three fake clusters of one node each.

use super::{A, B, C, Fake};
use futures::future::BoxFuture;
use kunci_api::wire::native::OwningCell;
use kunci_client::{Client, ClientBuilder};
use kunci_process::{Host, SimulatedNetwork, Stream};
use kunci_types::SlotRange;

/// The cells at the addresses A, B and C. Each has its address as its name and its cluster id.
#[derive(Clone, Debug)]
pub(crate) struct FakeCells(pub(crate) [Fake; 3]);

impl FakeCells {
    /// They own the namespaces `a`, `b` and `c`, and all know that.
    pub(crate) fn new() -> Self {
        let cells = Self([A, B, C].map(|address| {
            let cell = Fake::with(&[address]);
            address.clone_into(&mut cell.fixture().cluster);
            cell.fixture().federation = Some("federation".to_owned());
            cell
        }));
        for (namespace, owner) in [("a", A), ("b", B), ("c", C)] {
            cells.place(namespace, owner);
        }
        cells
    }

    pub(crate) fn place(&self, namespace: &str, owner: &str) {
        self.0.iter().for_each(|cell| cell.believe(namespace, owner));
    }

    pub(crate) fn builder(&self) -> ClientBuilder {
        Host::default().with_network(self.clone()).start("client").enter(Client::builder).owner("me")
    }
}

impl Fake {
    /// From now on this cell takes the cell `owner` for the owner of a namespace.
    pub(crate) fn believe(&self, namespace: &str, owner: &str) {
        let (cell, cluster, members) = (owner.to_owned(), owner.to_owned(), vec![owner.to_owned()]);
        let owner = OwningCell { cell, cluster, slots: SlotRange::ALL, members };
        self.fixture().owners.insert(namespace.to_owned(), owner);
    }
}

impl SimulatedNetwork for FakeCells {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, std::io::Result<Stream>> {
        let cell = self.0.iter().find(|cell| cell.fixture().weather.contains_key(address));
        cell.unwrap_or(&self.0[0]).connect(address)
    }
}
