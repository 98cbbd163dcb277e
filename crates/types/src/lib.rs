//! kunci's vocabulary: names, ids, tokens, times and limits.
//!
//! Owns: what each word of the contract may be, and the only functions that make one of a raw value.
//! Never: a protocol, a storage format, a clock, randomness.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod access;
mod caller;
mod host;
mod ids;
mod name;
mod origin;
mod policy;
mod raft;
mod time;
mod token;
mod visible;
mod words;

pub use access::{
    AccessMode, AccessNote, AccessRight, AccessRights, AccessRule, AccessScope, AccessTokenHash,
    AccessTokenId, CallerName, Credentials, Identity, RoleName, ShownToken,
};
pub use caller::{AccessTokenKind, AccessTokenRecord, CallerLimits, CallerRecord};
pub use host::{host_of, is_this_machine};
pub use ids::{Attempt, Caller, LeaseId, Owner, Reason, RequestId};
pub use name::{InvalidText, Metadata, Namespace, ResourceName};
pub use origin::{ClientAddress, ClientNetwork, Origin, WallTime};
pub use policy::{InvalidPolicy, OutOfPolicy, Policy};
pub use raft::{LogIndex, NodeId, RaftTerm};
pub use time::{ClusterTime, LockDelay, Ttl, Wait};
pub use token::{FencingToken, InvalidToken, Revision};
pub use visible::{Escaped, Quoted, Visible, is_hidden};
pub use words::{AuditKind, EventName, LeaseEnd, LimitName, NodeRole, ProofFault, WaitEnd};
