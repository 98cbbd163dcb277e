//! Runs the lock table on a replicated, durable log.
//!
//! This crate orders commands, gives them their time, and delivers the answers to waiting calls. It is the only shipped crate
//! that uses the consensus library, openraft. Client protocols and the rules of the locks are in other crates.

#![cfg_attr(
    test,
    expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")
)]

pub mod measures;
pub mod raft_types;

/// The entry points of the fuzz targets: readers of bytes from a disk or from another member. Only with `--cfg
/// fuzzing`.
#[cfg(fuzzing)]
pub mod fuzzing {
    pub use crate::quorum::network::fuzz::{body as peer_frame, stream as peer_stream};
    pub use crate::storage::log_store::fuzz::{log_file, sealed_record};
    pub use crate::storage::snapshot_store::format::fuzz::{sealed_snapshot, snapshot_file};
    pub use kunci_transport::fuzz::sealed_handshake;
}

mod config;
#[cfg(kunci_inject)]
pub mod injected;
mod lead;
mod leadership;
mod log_answer;
mod members;
mod mode;
mod priority;
mod quorum;
mod replica;
mod replica_parts;
mod replication;
mod requests;
mod state_machine;
mod storage;
mod tasks;
mod test_replica;
mod token_clock;

pub use config::{BatchLimits, OpenError, PrioritySettings, ReplicaConfig, ReplicationSettings};
pub use kunci_transport::{
    CallsFrom, ClusterId, InvalidPeers, Invited, Member, NodeVersion, PEERS_MAX, PeerEndpoint, PeerSecurity,
    PeerTls, Peers, StrayCall, StrayCalls, TlsError, random_cluster_id,
};
pub use kunci_types::NodeRole;
pub use lead::{Lead, LeadInTerm, NoLead};
pub use log_answer::{LogAnswer, Position, Refusal};
pub use members::membership::PendingChange;
pub use members::{Added, ChangeRefused, Removal, Removed};
pub use priority::BLOCKS_A_DAY_MAX;
pub use replica::Replica;
pub use replica::call::{Decision, QueuedCall, UndeliveredGrant};
pub use replica::forwarder_term::ForwarderTerm;
pub use replica::keys::RequestSize;
pub use replica::status::{DISK_RESERVE_BYTES, DiskState, MemberStatus, NodeStatus, Readings};
pub use replica::submit::Submitted;
pub use state_machine::StateMachine;
pub use state_machine::access_in_force::AccessInForce;
pub use state_machine::events::{Compacted, ScopedWatch, Watch};
pub use state_machine::holders::LeaseEndSender;
pub use state_machine::observer::{ObservedContent, ObservedEntry, Observer};
pub use state_machine::tickets::{AwaitedTicket, SentTicket, TicketKind, TicketOutcome};
pub use storage::{backup, data_directory, log_store, repair, snapshot_store};
pub use test_replica::TestReplica;
pub use token_clock::{WrongClock, revision_at};
