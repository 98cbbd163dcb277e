//! The basic types of kunci, a distributed lock service: names, ids, fencing tokens, times and limits.
//!
//! Each type has functions that check a raw value and wrap it. The crate is `no_std`, and has no protocol, storage
//! format, clock or randomness.
#![warn(missing_docs)]
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod access;
mod caller;
mod closure;
mod host;
mod ids;
mod job;
mod key;
mod lock_set;
mod mode;
mod name;
mod origin;
mod policy;
mod raft;
mod scope;
mod session;
mod slot;
mod time;
mod token;
mod visible;
mod words;

pub use access::{
    AccessMode, AccessNote, AccessRight, AccessRights, AccessRule, AccessTokenHash, AccessTokenId,
    CallerName, Credentials, Identity, RoleName, ShownToken,
};
pub use caller::{AccessTokenKind, AccessTokenRecord, CallerLimits, CallerRecord};
pub use closure::{CLOSED_RANGE_ID, RESTORE_CLOSURE};
pub use host::{host_of, is_this_machine};
pub use ids::{Attempt, Caller, ClosureId, LeaseId, Owner, Reason, RequestId};
pub use job::{Calendar, JobError, JobFields, JobOptions, Schedule};
pub use key::{KeyValue, SessionId, ValueForm};
pub use lock_set::{InvalidLockSet, LockSet, Pool};
pub use mode::{InvalidPermits, LockMode, Permits};
pub use name::{InvalidText, Metadata, Namespace, ResourceName};
pub use origin::{ClientAddress, ClientNetwork, Origin, WallTime};
pub use policy::{ClusterPolicy, InvalidPolicy, OutOfPolicy};
pub use raft::{LogIndex, NodeId, RaftTerm};
pub use scope::ResourceScope;
pub use session::{SecretHash, SessionSecret};
pub use slot::{SlotRange, slot_of};
pub use time::{CloseFor, ClusterTime, LockDelay, Ttl, Wait};
pub use token::{FencingToken, InvalidToken, Revision};
pub use visible::{Escaped, Quoted, Visible, is_hidden};
pub use words::{
    AuditKind, EventName, LeaseEnd, LimitName, ModeName, NodeRole, ProofFault, ReplicationMode, SessionEnd,
    SessionFault, WaitEnd,
};
