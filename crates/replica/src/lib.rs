//! Agreement: the lock table behind a replicated, durable log.
//!
//! Owns: everything that names the consensus library; the order and time of commands, and the calls that wait for
//! answers. Never: a client protocol, or a rule of the locks.

#![cfg_attr(
    test,
    expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")
)]

pub mod backup;
pub mod data_folder;
pub mod log_store;
pub mod measures;
pub mod repair;
pub mod snapshot_store;

/// The entry points of the fuzz targets: readers of bytes from a disk or from another member. Only with `--cfg
/// fuzzing`.
#[cfg(fuzzing)]
pub mod fuzzing {
    pub use crate::log_store::fuzz::{log_file, sealed_record};
    pub use crate::quorum::network::fuzz::{body as peer_frame, stream as peer_stream};
    pub use crate::snapshot_store::format::fuzz::{sealed_snapshot, snapshot_file};
    pub use kunci_transport::fuzz::sealed_handshake;
}

mod access_in_force;
mod agreement;
mod batcher;
mod call;
mod clock;
mod clock_check;
mod config;
mod disk;
mod duties;
mod events;
mod fair_queue;
mod feature_level;
mod hand_over;
mod holders;
mod late;
mod lead;
mod leadership;
mod log_answer;
mod log_length;
mod member_health;
mod member_report;
mod members;
mod membership;
mod observer;
mod open;
mod pending_calls;
#[cfg(kunci_plants)]
pub mod planted;
mod priority;
mod quorum;
mod read;
mod readings;
mod replica;
mod replica_parts;
mod state_machine;
mod status;
mod term;
mod test_replica;

pub use access_in_force::AccessInForce;
pub use call::{AcquireCall, CallOutcome};
pub use config::{AgreementSettings, BatchLimits, OpenError, PrioritySettings, ReplicaConfig};
pub use events::{Compacted, Watch};
pub use holders::LeaseEndSender;
pub use kunci_transport::{
    CallsFrom, ClusterId, InvalidPeers, Invited, Member, NodeVersion, PEERS_MAX, PeerEndpoint, PeerSecurity,
    PeerTls, Peers, TlsError,
};
pub use kunci_types::NodeRole;
pub use lead::{Lead, NoLead};
pub use log_answer::{LogAnswer, Position, Refusal};
pub use members::{Added, ChangeRefused, Removal, Removed};
pub use observer::{ObservedContent, ObservedEntry, Observer};
pub use quorum::raft_types;
pub use replica::Replica;
pub use state_machine::StateMachine;
pub use status::{
    BLOCKS_A_DAY_MAX, DISK_RESERVE_BYTES, DiskState, MemberStatus, NodeStatus, PendingChange, Readings,
};
pub use test_replica::TestReplica;
