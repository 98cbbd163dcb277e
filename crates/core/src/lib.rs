//! The lock table: a deterministic state machine without I/O, clock, randomness or async code.
//!
//! This crate defines what every command does, and the encoding of entries and snapshots. It knows nothing of Raft, client
//! protocols or a node's settings. Equal entries in equal order give equal states, answers and bytes on every node.
#![no_std]
#![forbid(unsafe_code)]
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

extern crate alloc;

pub mod access;
pub mod cell;
pub mod command;
pub mod event;
pub mod key;
pub mod reply;
pub mod session;
pub mod view;

mod apply;
mod backup;
mod broken;
mod budget;
mod closure;
mod codec;
mod countdown;
mod due;
mod effects;
mod entry;
mod federation;
mod fingerprint;
mod grace;
mod grant;
mod hand_off;
mod head;
mod holding;
#[cfg(kunci_inject)]
pub mod injected;
mod invariants;
mod limits;
mod maps;
mod merge;
mod obstacle;
mod outcome;
mod proof;
mod repeated;
mod request;
mod request_key;
mod session_record;
mod snapshot;
mod state_bytes;
mod store;
mod table;
mod time_of_day;
mod turn;
mod unchanged;
mod wait;
mod znode;

pub use budget::DUE_PER_ENTRY_MAX;
pub use closure::CLOSURES_MAX;
pub use codec::{DecodeError, ENTRY_FORMAT, SNAPSHOT_FORMAT};
pub use request_key::RequestKey;
pub use snapshot::{Restore, Snapshot};
pub use table::{FEATURE_LEVEL, FEATURE_LEVEL_FIRST, LockTable};
