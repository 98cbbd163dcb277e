//! The log entry that carries commands.

use crate::records::command::Command;
use alloc::vec::Vec;
use kunci_types::{ClusterTime, Origin, WallTime};

/// One entry of the log: commands that take effect together, at one instant.
///
/// An entry without commands advances the time and nothing else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Cluster time when the leader formed the entry; time never goes back, whatever this says.
    pub now: ClusterTime,
    /// The commands in order of arrival.
    pub commands: Vec<Command>,
    /// The origins of the commands, for the audit log.
    pub provenance: Provenance,
}

impl Entry {
    /// An entry without known origins.
    pub fn new(now: ClusterTime, commands: Vec<Command>) -> Self {
        Self { now, commands, provenance: Provenance::default() }
    }
}

/// The identity of one attempt at a write, by which the client's node recognizes the write in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// A random number that stands for one process of that node.
    pub issuer: u64,
    /// It grows with each ticket of the issuer.
    pub number: u64,
}

/// When and from where an entry came, for the audit log and for the nodes that wait for its commands. It decides nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    wall: Option<WallTime>,
    /// One for each command, or empty when no origin is known.
    origins: Vec<Origin>,
    /// Each with the index of its command, in the order of the commands.
    tickets: Vec<(usize, Ticket)>,
}

impl Provenance {
    /// The leader's wall time when it formed the entry, and the origin of each command, in their order.
    pub fn new(wall: Option<WallTime>, mut origins: Vec<Origin>) -> Self {
        if origins.iter().all(Origin::is_unknown) {
            origins = Vec::new();
        }
        Self { wall, origins, tickets: Vec::new() }
    }

    /// Adds tickets, each with the index of its command, in the order of the commands. They need
    /// [`FeatureLevel::TICKETS`](crate::FeatureLevel::TICKETS).
    #[must_use]
    pub fn with_tickets(self, tickets: Vec<(usize, Ticket)>) -> Self {
        Self { tickets, ..self }
    }

    /// The tickets, each with the index of its command.
    pub fn tickets(&self) -> &[(usize, Ticket)] {
        &self.tickets
    }

    /// The leader's wall time when it formed the entry.
    pub fn wall(&self) -> Option<WallTime> {
        self.wall
    }

    /// The origin of the command at index `at`.
    pub fn origin(&self, at: usize) -> &Origin {
        self.origins.get(at).unwrap_or(&Origin::UNKNOWN)
    }

    pub(crate) fn origins(&self) -> &[Origin] {
        &self.origins
    }
}
