//! Status requests about resources that the clients hold.

use super::{Worker, noted};
use crate::caller::{Caller, Failed, Held};
use crate::recorder::{Kind, Recorder};
use kunci_client::ResourceName;
use kunci_process::Moment;
use std::sync::Arc;

/// Holds one lock, whose renewals aren't counted, and reads the status of all clients' locks in turn.
pub(crate) struct Reads {
    caller: Caller,
    keys: Arc<[ResourceName]>,
    /// The index of its own lock.
    own: usize,
    /// The index of the next one to read.
    next: usize,
    held: Option<Held>,
    renewed_at: Moment,
}

impl Reads {
    pub(crate) fn new(caller: Caller, keys: Arc<[ResourceName]>, own: usize) -> Self {
        let renewed_at = caller.common.clock.now();
        Self { caller, keys, own, next: own, held: None, renewed_at }
    }

    /// Renews its lock in time. If that fails, the next status request shows it.
    async fn keep(&mut self) {
        let now = self.caller.common.clock.now();
        if let Some(held) = &self.held
            && now.since(self.renewed_at) >= self.caller.common.ttl / 3
        {
            let _ = self.caller.renew(held).await;
            self.renewed_at = now;
        }
    }
}

impl Worker for Reads {
    async fn prepare(&mut self) -> Result<(), Failed> {
        self.renewed_at = self.caller.common.clock.now();
        self.held = Some(self.caller.acquire_free(&self.keys[self.own]).await?);
        Ok(())
    }

    async fn turn(&mut self, recorder: &Recorder, start: Moment) -> Result<(), Failed> {
        self.next = (self.next + 1) % self.keys.len();
        let read = noted(recorder, Kind::Status, start, self.caller.status(&self.keys[self.next]).await);
        self.keep().await;
        read
    }

    async fn give_back(self) -> u64 {
        self.caller.give_back(self.held).await
    }
}
