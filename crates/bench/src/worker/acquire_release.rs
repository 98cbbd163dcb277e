//! Acquire and release, each client on a resource of its own.

use super::{Worker, noted};
use crate::caller::{Caller, Failed, Held};
use crate::recorder::{Kind, Recorder};
use kunci_client::ResourceName;
use kunci_process::Moment;

/// Each turn acquires the resource or releases it.
pub(crate) struct AcquireRelease {
    caller: Caller,
    key: ResourceName,
    held: Option<Held>,
}

impl AcquireRelease {
    pub(crate) fn new(caller: Caller, number: u32) -> Result<Self, Failed> {
        Ok(Self { key: caller.key(number)?, caller, held: None })
    }
}

impl Worker for AcquireRelease {
    async fn turn(&mut self, recorder: &Recorder, start: Moment) -> Result<(), Failed> {
        let Some(held) = &self.held else {
            let acquired = self.caller.acquire_free(&self.key).await;
            self.held = Some(noted(recorder, Kind::Acquire, start, acquired)?);
            return Ok(());
        };
        let released = noted(recorder, Kind::Release, start, self.caller.release(held).await);
        // If no server decided the release, the lease may still be current, so the next turn releases it again.
        if !released.as_ref().is_err_and(Failed::is_undecided) {
            self.held = None;
        }
        released
    }

    async fn give_back(self) -> u64 {
        self.caller.give_back(self.held).await
    }
}
