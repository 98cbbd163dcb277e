//! Links each event to the one before it in its chain, so that a history doesn't read the events of all other resources.
//!
//! The resources share a fixed number of chains, by the hashes of their names. Closures have one more, since they may cover any name.

use kunci_core::event::{Event, EventKind};
use kunci_types::{ResourceName, Revision};

const NAME_CHAINS: usize = 4_096;
const OF_CLOSURES: usize = NAME_CHAINS;

/// The revision of each chain's newest event.
#[derive(Debug)]
pub(super) struct Chains(Vec<Revision>);

impl Default for Chains {
    fn default() -> Self {
        Self(vec![Revision::ZERO; NAME_CHAINS + 1])
    }
}

impl Chains {
    /// Returns the revision of the event before this one in its chain, or zero.
    pub(super) fn add(&mut self, event: &Event) -> Revision {
        let chain = match &event.kind {
            EventKind::Resource { resource, .. } => chain_of(resource),
            EventKind::Closed(_) | EventKind::Opened { .. } => OF_CLOSURES,
            _ => return Revision::ZERO,
        };
        std::mem::replace(&mut self.0[chain], event.revision)
    }

    /// The newest events of the chains that have the history of a resource.
    pub(super) fn newest_of(&self, resource: &ResourceName) -> [Revision; 2] {
        [chain_of(resource), OF_CLOSURES].map(|chain| self.0[chain])
    }
}

fn chain_of(resource: &ResourceName) -> usize {
    crc32fast::hash(resource.as_str().as_bytes()) as usize % NAME_CHAINS
}
