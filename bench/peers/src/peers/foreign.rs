//! Measures kunci's Redis and etcd protocols on three nodes, with the same callers that load Redis and etcd.

use super::kunci::{Kunci, Replication};
use super::{etcd, redis};
use crate::driver::{Caller, System};
use crate::servers::{Servers, Site};
use async_trait::async_trait;
use std::path::Path;

/// The system whose callers are used.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    Redis,
    Etcd,
}

/// Three nodes, and the protocol under test.
pub(crate) struct ForeignClient {
    kunci: Kunci,
    protocol: Protocol,
}

impl ForeignClient {
    pub(crate) async fn start(program: &Path, site: Site<'_>, protocol: Protocol) -> anyhow::Result<Self> {
        Ok(Self { kunci: Kunci::start(program, site, Replication::Quorum).await?, protocol })
    }
}

#[async_trait]
impl System for ForeignClient {
    fn servers(&mut self) -> &mut Servers {
        self.kunci.servers()
    }

    async fn callers(&self, count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>> {
        let mut addresses = self.kunci.addresses();
        match self.protocol {
            Protocol::Redis => {
                // The first caller connects to a follower, as two of three callers would behind a load balancer.
                addresses.rotate_left(self.leader().await? + 1);
                redis::callers(&addresses, count).await
            }
            Protocol::Etcd => etcd::callers(addresses, count).await,
        }
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        self.kunci.leader().await
    }
}
