//! The lock table: a deterministic state machine without I/O, clock, randomness or async code.
//!
//! This crate defines what every command does, and the encoding of entries and snapshots. It knows nothing of Raft, client
//! protocols or a node's settings. Equal entries in equal order give equal states, answers and bytes on every node.
//!
//! It has four parts, and each uses only those before it: `records`, `state`, `rules` and `interface`.
#![no_std]
#![forbid(unsafe_code)]
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

extern crate alloc;

mod broken;
#[cfg(kunci_inject)]
pub mod injected;
mod interface;
mod maps;
mod records;
mod rules;
mod state;

pub use interface::codec::{DecodeError, SNAPSHOT_FORMAT};
pub use interface::frozen::{FrozenRead, LARGE_REQUEST_NAMES};
pub use interface::restore_tokens::{RestoreDoubt, RestoreInputs, RestoredKind};
pub use interface::salvage::UnappliedEffects;
pub use interface::snapshot::{Restore, Snapshot};
pub use records::closure::CLOSURES_MAX;
pub use records::feature_level::FeatureLevel;
pub use records::request_key::RequestKey;
pub use records::{access, event, import, reply};
pub use state::budget::DUE_PER_ENTRY_MAX;
pub use state::table::LockTable;

/// The commands and records of a cell in a federation.
pub mod cell {
    pub use crate::records::cell::*;
    pub use crate::rules::migration::{NamePage, OutcomeCursor, ShardSurvey};
}

/// The commands of the lock table, and the log entry that carries them.
pub mod command {
    pub use crate::records::access_change::AccessChange;
    pub use crate::records::command::*;
    pub use crate::records::entry::{Entry, Provenance, Ticket};
    pub use crate::records::handover::Handover;
    pub use crate::records::merge::Merge;
}

/// Jobs: one success in each period.
pub mod job {
    pub use crate::records::clock::CLOCK_NOISE_MS;
    pub use crate::records::job::{
        EndedRun, JobRefusal, JobStart, Occurrence, RemoveJobReply, Run, RunOutcome, ScheduledTime,
    };
    pub use crate::rules::job::view::{JobState, JobView};
}

/// Keys, sessions and transactions: the locks as clients of Redis and etcd know them.
pub mod key {
    pub use crate::records::key::*;

    /// The tree of znodes: the locks as ZooKeeper's clients know them.
    pub mod tree {
        pub use crate::records::key::tree::*;
        pub use crate::rules::tree::read::ChildListing;
    }
}

/// Native sessions: one keep extends all leases of a client.
pub mod session {
    pub use crate::records::session::*;
    pub use crate::rules::session::read::{NativeSessionView, SessionLease};
}

/// Read-only views of the lock table.
pub mod view {
    pub use crate::records::closure::ClosureView;
    pub use crate::rules::forced::ForcedView;
    pub use crate::rules::status::{
        HeldView, ListedResource, PoolNeed, ResourceStatus, WITHOUT_END_MS, WaiterView,
    };
    pub use crate::state::view::View;
}
