//! The fault tests, each of which runs on a real cluster.

mod asking;
mod day;
mod disks;
mod everything;
mod flood;
mod isolation;
mod late_writer;
mod leader_death;
mod leases;
mod members;
mod priority;
mod queues;
mod restarts;
mod scene;
mod single;
mod soak;
mod stalled_leader;
mod wall_clocks;
