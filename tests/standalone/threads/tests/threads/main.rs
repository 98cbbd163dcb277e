//! The parts of a node that threads share, under shuttle: a scheduler that chooses which thread goes on at each lock and channel.
//!
//! The product's files are modules of this crate. `build.rs` copies them, `scheduled` gives them their locks, channels and
//! tasks, and `stand_ins` replaces the modules that need a disk or peers. The tests are in `of_*`.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a scenario fails by a panic")]

mod disk;
mod explore;
mod node;
mod of_audit;
mod of_batcher;
mod of_calls;
mod of_events;
mod of_log_writer;
mod of_task_thread;
mod races;
mod scheduled;
mod stalls;
mod stand_ins;
mod task_runtime;

use ::kunci_replica::raft_types;
use stand_ins::replication as mode;
use stand_ins::*;

/// Declares each file of the product as a module, in which `std`, `tokio` and `kunci_process` mean the versions in `scheduled`.
macro_rules! product_modules {
    ($($name:ident $({ $child:ident })?)*) => {$(
        #[allow(dead_code, unused_imports, unreachable_pub, clippy::all, reason = "checked in its own crate")]
        mod $name {
            use crate::scheduled::{kunci_process, std, tokio};
            use crate::stand_ins::kunci_replica;
            include!(concat!(env!("OUT_DIR"), "/", stringify!($name), ".rs"));
            $(product_modules! { $child })?
        }
    )*};
}

product_modules! {
    access_in_force batcher call chains clock events fair_queue holders keep_window late lead leadership log_answer observer sleepers
    own_entries pending_calls proposal read submit state_machine frozen_states snapshot_maker term ticket_check tickets
    denial_budget queue writer { thread }
}

#[allow(dead_code, unreachable_pub, clippy::all, reason = "checked in its own crate")]
mod task_thread {
    use crate::task_runtime::{LocalCell as _, scheduled_local as thread_local, std, tokio};
    include!(concat!(env!("OUT_DIR"), "/task_thread.rs"));
}

/// Metrics decide nothing, so their atomics stay the real ones, at which no thread is switched.
#[allow(dead_code, unreachable_pub, reason = "checked in its own crate")]
mod measures {
    include!(concat!(env!("OUT_DIR"), "/measures.rs"));
}

/// It decides only what the metrics count.
#[allow(dead_code, unreachable_pub, reason = "checked in its own crate")]
mod missed_entries {
    include!(concat!(env!("OUT_DIR"), "/missed_entries.rs"));
}
