//! Part 1, plain data: the records that the table stores, and the commands, replies and events that carry them.

pub mod access;
pub mod cell;
pub(crate) mod closure;
pub mod command;
pub(crate) mod countdown;
pub(crate) mod entry;
pub mod event;
pub(crate) mod feature_level;
pub(crate) mod federation;
pub(crate) mod fingerprint;
pub(crate) mod head;
pub(crate) mod holding;
pub mod import;
pub(crate) mod key;
pub(crate) mod merge;
pub(crate) mod obstacle;
pub(crate) mod outcome;
pub(crate) mod repeated;
pub mod reply;
pub(crate) mod request;
pub(crate) mod request_key;
pub(crate) mod session;
pub(crate) mod session_record;
pub(crate) mod state_bytes;
pub(crate) mod time_of_day;
pub(crate) mod znode;
