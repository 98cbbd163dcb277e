//! A protected resource, as the zombie test sees it.
//!
//! A new target needs a file with both traits and a `#[test]` as in `redis.rs`, a `mod` line in `main.rs`, a test in
//! `without_the_fence.rs`, and an arm in `worker.rs` where a worker process finds its target.
//! A target sees only tokens, never locks or leases.

use serde::{Deserialize, Serialize};
use std::path::Path;

/// Whether reads and writes go through the fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Fence {
    /// Reads and writes go through the fence, as the documentation describes.
    On,
    /// Reads and writes bypass the fence. This is the control, which shows what the fence prevents.
    Off,
}

/// A read or write that the fence rejected, with the token that it was given and the larger one that it has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rejected {
    pub(crate) found: u64,
    pub(crate) kept: u64,
}

/// The protected side: a server that a user would have, with the fence that we ship. It is ended when it is dropped, also
/// by a panic.
///
/// An *item* is one value in it, guarded by the resource of the same name. Names have letters, digits, `-` and `/`.
pub(crate) trait Target: Sized + Sync {
    /// What it is called in reports: the name of its module.
    const NAME: &'static str;
    /// How a worker reads and writes it.
    type Handle: Handle;

    /// Starts it, with everything that it needs, in an empty directory of its own.
    fn start(directory: &Path) -> Self;

    /// All that a worker process needs to reach it, in one line.
    fn address(&self) -> String;

    /// An item's value as it is now; none before the first write.
    async fn value(&self, item: &str) -> Option<String>;
}

/// A worker's connection to a target, in the worker's own process. It is opened once, so a late writer's connection has been
/// open all the time.
pub(crate) trait Handle: Sized {
    /// Opens it for one item.
    async fn open(address: &str, item: &str) -> Self;

    /// Writes a value of one line under a token. Everything but a rejection is a panic.
    async fn write(&mut self, fence: Fence, token: u64, value: &str) -> Result<(), Rejected>;

    /// Reads the value under a token, atomically with the token's check. The item must have been written before.
    async fn read(&mut self, fence: Fence, token: u64) -> Result<String, Rejected>;
}
