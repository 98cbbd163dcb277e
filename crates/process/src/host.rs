//! The machine that a simulated process runs on: its files, its network and its randomness.

pub(crate) mod files;
pub(crate) mod network;

use crate::host::files::Files;
use crate::host::network::SimulatedNetwork;
use std::fmt;
use std::sync::Arc;

/// The simulated files, network and randomness of a process. For a part that isn't given, the process uses the real one.
#[derive(Clone, Default)]
#[must_use = "nothing happens before `start`"]
pub struct Host {
    pub(crate) files: Option<Arc<dyn Files>>,
    pub(crate) network: Option<Arc<dyn SimulatedNetwork>>,
    pub(crate) randomness: Option<Arc<dyn Randomness>>,
}

impl Host {
    /// Its processes keep their data in `files`.
    pub fn with_files(mut self, files: impl Files + 'static) -> Self {
        self.files = Some(Arc::new(files));
        self
    }

    /// Its processes listen and connect on `network`.
    pub fn with_network(mut self, network: impl SimulatedNetwork) -> Self {
        self.network = Some(Arc::new(network));
        self
    }

    /// Its processes draw their random bits from `randomness`.
    pub fn with_randomness(mut self, randomness: impl Randomness) -> Self {
        self.randomness = Some(Arc::new(randomness));
        self
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").finish_non_exhaustive()
    }
}

/// The random source of a simulated host.
pub trait Randomness: Send + Sync + 'static {
    /// Fills all of `bytes`.
    fn fill(&self, bytes: &mut [u8]);
}
