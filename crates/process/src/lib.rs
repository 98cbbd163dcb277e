//! Tasks, time, network, randomness and files for kunci, either real or simulated.
//!
//! In a real program, everything here calls tokio or the system, at the cost of one branch. A simulation runs many
//! processes on one thread, each with its own clocks and its [`Host`], and the simulator decides when one is paused
//! or killed. The tasks that a task starts belong to its process.
//!
//! The crate also limits the share of a process's resources that one client may take: see [`SharedSlots`] and [`MemoryBudget`].
#![warn(missing_docs)]

pub mod fair;
pub mod files;
pub mod stall;
pub mod text_file;

mod ancestors;
mod boot;
mod clock;
mod exit_warning;
mod host;
mod inline;
mod log_throttle;
mod memory;
mod moment;
mod network;
mod proc_stat;
mod process;
mod random;
mod slots;
mod stream;
mod system_clocks;
mod task_thread;
mod tcp;
mod time;

pub use ancestors::ProcessIdentity;
pub use boot::{Alarm, BootClock, MachineDeadline, boot_now};
pub use exit_warning::ExitWarning;
pub use host::Host;
pub use host::Randomness;
pub use host::network::{Arrivals, SimulatedNetwork};
pub use inline::{poll_tasks_inline, wake_inline};
pub use log_throttle::LogThrottle;
pub use memory::{ClientMemory, MemoryBudget, MemoryPool, MemoryUse, NoMemory, Reservation};
pub use moment::Moment;
pub use network::{LOOKUP_WITHIN, Listener, Network, listen, timeout_after_lookup};
pub use proc_stat::ProcStat;
pub use process::task::{blocking, spawn, spawn_into};
pub use process::{Killed, Process};
pub use random::{fill_random, random_u64};
pub use slots::{NoSlot, SharedSlots, Slot};
pub use stream::{BoxedStream, ByteStream, Keepalive, Readiness, SimulatedStream, Stream};
pub use task_thread::TaskThread;
pub use tcp::set_tcp_user_timeout;
pub use time::{
    Elapsed, Interval, Sleep, Timeout, interval, now, raw_now, since, since_1970, sleep, sleep_until,
    timeout, timeout_at, wall_now, wall_time,
};
