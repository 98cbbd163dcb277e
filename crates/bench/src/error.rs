//! The errors that end a bench without a report.

use crate::plan::InvalidPlan;

/// Why a bench has no report.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BenchError {
    /// The plan can't work.
    #[error(transparent)]
    Plan(#[from] InvalidPlan),
    /// No server answers.
    #[error("connect: {0}")]
    Connect(String),
    /// The workload can't get the locks that it needs.
    #[error("prepare: {0}")]
    Prepare(String),
    /// The system gives no random bits, or the benchmark has an internal error.
    #[error("begin: {0}")]
    Begin(String),
}
