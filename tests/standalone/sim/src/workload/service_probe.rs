//! Probes whether the cluster serves a program while it holds a lock.
//!
//! It reads the lock's status from the program's endpoints in turn, without the product's client. The reads run in the program's
//! process, so they are paused and cut off together with it.

use super::access;
use crate::http::{self, CallFrom};
use crate::network::HostNetwork;
use crate::node::member;
use crate::simulation::Simulation;
use ::http::Method;
use kunci_client::{HeldLock, State};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The interval of the reads.
const ASK_EVERY: Duration = Duration::from_millis(150);
/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_millis(300);
/// The program counts as not served after this time without an answer. Some nodes may be dead or cut off, one after
/// another.
const GAP_MAX: Duration = Duration::from_millis(1_200);

/// The probe of one held lock.
#[derive(Clone, Default)]
pub(super) struct ServiceProbe(Arc<Mutex<ServedTime>>);

#[derive(Default)]
struct ServedTime {
    since: Option<Instant>,
    last: Option<Instant>,
    /// How long the program had been served without a gap when the lock was lost.
    at_loss: Option<Duration>,
}

impl ServiceProbe {
    /// Begins the reads in the calling process. They end with the lock.
    pub(super) fn begin(
        sim: &Simulation,
        host: &HostNetwork,
        endpoints: &[String],
        lock: &Arc<HeldLock>,
    ) -> Self {
        let witness = Self::default();
        // Other cells would forward the reads, but renewals need a route to the lock's own cell.
        let granter = sim
            .ledger()
            .granter(lock.grant_token().get())
            .and_then(|place| sim.clusters().into_iter().nth(place));
        let of_cell = granter.map(|cell| cell.names().iter().map(|name| member(name).address).collect());
        kunci_process::spawn(witness.clone().ask(
            sim.clone(),
            host.clone(),
            of_cell.unwrap_or_else(|| endpoints.to_vec()),
            Arc::downgrade(lock),
        ));
        witness
    }

    /// How long the program had been served without a gap when the lock was lost.
    pub(super) fn served_for(&self) -> Duration {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).at_loss.unwrap_or_default()
    }

    async fn ask(self, sim: Simulation, host: HostNetwork, mut endpoints: Vec<String>, lock: Weak<HeldLock>) {
        let token = access::token(&sim);
        let from = CallFrom { host: &host, token: token.as_deref() };
        for turn in 0_usize.. {
            // Skip endpoints whose machines have left the run. A program with none left isn't served.
            let there = sim.addresses();
            endpoints.retain(|endpoint| there.contains(endpoint));
            let Some(address) = endpoints.get(turn % endpoints.len().max(1)) else { return };
            let Some(path) = lock.upgrade().map(|lock| lock.resource().to_string().replace('/', "%2F"))
            else {
                return;
            };
            let path = format!("/locks/{path}");
            let call = http::call(from, address, Method::GET, &path, None);
            let answer = kunci_process::timeout(ANSWER_WITHIN, call).await;
            self.note(matches!(answer, Ok(Ok(answer)) if answer.status == 200));
            match lock.upgrade().map(|lock| lock.state()) {
                Some(State::Lost) => return self.note_loss(),
                Some(_) => {}
                None => return,
            }
            kunci_process::sleep(ASK_EVERY).await;
        }
    }

    fn note(&self, is_served: bool) {
        let now = Instant::now();
        let mut served = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if served.last.is_none_or(|last| now - last > GAP_MAX) {
            served.since = None;
        }
        if is_served {
            served.since.get_or_insert(now);
            served.last = Some(now);
        }
    }

    fn note_loss(&self) {
        let mut served = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        served.at_loss = served.since.map(|since| since.elapsed());
    }
}
