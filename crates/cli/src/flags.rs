//! The flags that several commands share. Nothing here imports a command.

mod access_token;
mod dashed;
mod endpoints;
mod job;
mod lock;
mod proof;
mod replication;
mod retry;
mod scope;

pub(crate) use access_token::AccessTokenArgs;
pub(crate) use dashed::with_plain_lease_ids;
pub(crate) use endpoints::{AskArgs, EndpointsArgs};
pub(crate) use job::JobArgs;
pub(crate) use lock::{LeaseArgs, LockArgs, ModeArgs, WaitArguments, Waiting};
pub(crate) use proof::{LeaseIdArgs, ProofArgs};
pub(crate) use replication::replication;
pub(crate) use retry::RetryArgs;
pub(crate) use scope::ClosureScopeArgs;
