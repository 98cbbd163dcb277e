//! The simulator, which runs many cluster-hours of the product's own replica, server and client code on one thread.
//!
//! The network, disks, clocks, processes, faults and load all follow from a seed. There is no model of the product: the real
//! code runs here, through interfaces that it has anyway.

pub mod bugs;
pub mod clock;
pub mod disk;
pub mod faults;
pub mod http;
pub mod invariants;
pub mod native;
pub mod network;
pub mod node;
pub mod plan;
pub mod randomness;
pub mod report;
pub mod runtime;
pub mod simulation;
pub mod trace;
pub mod workload;

mod cells;
mod late_writes;
mod log;
mod lone_voter;
mod operator;
mod trials;
mod upgrade;
mod written_once;
