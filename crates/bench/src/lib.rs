//! Puts load on a cluster and measures it: the library behind `kunci bench`.
//!
//! It uses `kunci-client`, as any program would, and only takes locks under `bench/<random>`. Each request is sent alone, so
//! that it has its own latency. One workload measures renewals.
//!
//! In a closed loop, each client waits for its answer before it goes on. This finds the highest throughput, and hides the length
//! of stalls. In an open loop, each operation has a start time, and its latency counts from then, even if no client was free. So
//! the latencies include the time that operations waited for a slow cluster.
#![forbid(unsafe_code)]

mod bench;
mod caller;
mod error;
mod phases;
mod plan;
mod progress;
mod recorder;
mod report;
mod schedule;
mod timeline;
mod worker;

pub use bench::{Bench, BenchedCluster};
pub use error::BenchError;
pub use plan::{InvalidPlan, Pace, Plan, Workload};
pub use progress::{Phase, Progress};
pub use report::{EndedBy, KindReport, Latency, Report};
