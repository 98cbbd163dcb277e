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

/// When and from where an entry came, for the audit log. It decides nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    wall: Option<WallTime>,
    /// One for each command, or empty when no origin is known.
    origins: Vec<Origin>,
}

impl Provenance {
    /// The leader's wall time when it formed the entry, and the origin of each command, in their order.
    pub fn new(wall: Option<WallTime>, mut origins: Vec<Origin>) -> Self {
        if origins.iter().all(Origin::is_unknown) {
            origins = Vec::new();
        }
        Self { wall, origins }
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
