//! Runs other programs under a lock, for `kunci exec`, `kunci guard` and `kunci elect`.
//!
//! Two rules hold for all three:
//!
//! - A lock is released only on proof that the work has ended. [`release`] is the one place that releases.
//! - Stopping the work needs no new thread, process or descriptor. What can't be had in advance is refused before the work begins.

pub mod core_dump;
pub mod elect;
pub mod exec;
pub mod grace;
pub mod guard;
pub mod orphans;
pub mod parent;
pub mod proc;
pub mod release;
pub mod signals;

mod environment;
mod leftovers;
mod messages;
mod term;
mod tree;

pub use environment::Environment;
pub use messages::Messages;
pub use tree::CommandEnd;
pub use tree::reaper::run_if_asked as run_reaper_if_asked;
