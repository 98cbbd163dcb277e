//! The work of a caller whose rights change.
//!
//! It calls with its own access token, an unknown one or none, for its own resources, shared ones and those of others.

use super::sender::{CallContent, Sender, SentCall};
use super::{CALLERS, SHARED};
use crate::randomness::Seeded;
use crate::report::SentOver;
use crate::workload::finish::Finish;
use kunci_process::sleep;
use std::time::Duration;

/// An access token that the cluster doesn't know.
const UNKNOWN: &str = "unknown";
/// How long all callers share one owner and request id in `hold_with_common_id`, before they move on to a new id.
const COMMON_FOR: Duration = Duration::from_secs(4);

struct CallerWork {
    sender: Sender,
    random: Seeded,
}

/// Sends calls until the load finishes.
pub(super) async fn work(sender: Sender, finish: Finish) {
    let random = sender.sim.random(&format!("caller {}", sender.name));
    let mut caller = CallerWork { sender, random };
    while !finish.is_finished() {
        match caller.random.below(20) {
            0..10 => caller.hold().await,
            10..14 => caller.hold_with_common_id().await,
            14..18 => caller.read(CallContent::Status).await,
            18 => caller.read(CallContent::List).await,
            _ => caller.read(CallContent::ReadAccess).await,
        }
        caller.pause(50, 700).await;
    }
}

impl CallerWork {
    async fn pause(&mut self, from_ms: u64, to_ms: u64) {
        sleep(Duration::from_millis(self.random.between(from_ms, to_ms))).await;
    }

    fn token(&mut self) -> Option<&'static str> {
        match self.random.below(16) {
            0 => None,
            1 => Some(UNKNOWN),
            _ => Some(self.sender.name),
        }
    }

    fn prefix(&mut self) -> String {
        match self.random.below(10) {
            0..5 => format!("{}/", self.sender.name),
            5..8 => SHARED.to_owned(),
            _ => format!("{}/", CALLERS[self.random.index(CALLERS.len())]),
        }
    }

    fn resource(&mut self, prefix: &str) -> String {
        format!("{prefix}{}", self.random.below(3))
    }

    /// Sends a call to any node over either protocol. Returns the lease id of a grant.
    async fn send(&mut self, call: SentCall) -> Option<String> {
        let over = if self.random.below(2) == 0 { SentOver::Http } else { SentOver::Native };
        let node = self.random.pick(&self.sender.sim.announced_names()).cloned()?;
        self.sender.send(&node, over, &call).await?.lease
    }

    async fn read(&mut self, content: CallContent) {
        let (shown, prefix) = (self.token(), self.prefix());
        let scope = match content {
            CallContent::ReadAccess => String::new(),
            CallContent::List => prefix,
            _ => self.resource(&prefix),
        };
        drop(self.send(SentCall { shown, scope, content }).await);
    }

    async fn hold(&mut self) {
        let (shown, prefix) = (self.token(), self.prefix());
        let scope = self.resource(&prefix);
        let request = format!("{:016x}{:016x}", self.random.bits(), self.random.bits());
        let ttl_ms = self.random.between(1_000, 3_000);
        let wait_ms = if self.random.below(2) == 0 { self.random.between(200, 5_000) } else { 0 };
        let content = CallContent::Acquire { owner: self.sender.name, request, ttl_ms, wait_ms };
        let Some(lease) = self.send(SentCall { shown, scope: scope.clone(), content }).await else { return };
        // Half of the leases are released or transferred. The rest expire, perhaps after the caller has lost its right.
        if self.random.below(2) == 0 {
            self.pause(0, 800).await;
            let content = match self.random.below(3) {
                0 => CallContent::TransferToLimited(lease),
                _ => CallContent::Release(lease),
            };
            drop(self.send(SentCall { shown, scope, content }).await);
        }
    }

    /// Sends an acquire with the same owner and request id as other callers. The cluster must treat each caller's as separate.
    async fn hold_with_common_id(&mut self) {
        let number = self.sender.sim.began().elapsed().as_secs() / COMMON_FOR.as_secs();
        let (scope, request) = (format!("{SHARED}common-{number}"), format!("common-{number}"));
        // The lease lasts long enough for the others to ask for it too.
        let content = CallContent::Acquire { owner: "common", request, ttl_ms: 3_000, wait_ms: 4_000 };
        drop(self.send(SentCall { shown: Some(self.sender.name), scope, content }).await);
    }
}
