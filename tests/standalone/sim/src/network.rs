//! The network of a simulation run: byte streams between hosts, with all faults that TCP allows.
//!
//! As in TCP, bytes within a stream are never lost or reordered. Lost data is sent again later, and late data may arrive after
//! that of newer connections.
//!
//! One task delivers everything: it sleeps until the next arrival, delivers all data that is due, and wakes the
//! receivers.

mod connection;
mod delivery;
mod faults;
mod listener;
mod replay;
mod route;
mod state;
mod stream;

pub use listener::{HostNetwork, SimListener};
pub use route::RouteQuality;
pub use stream::SimStream;

use crate::randomness::Seeded;
use crate::trace::Trace;
use state::NetworkState;
use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Where every node listens for clients.
pub const CLIENTS: u16 = 7400;
/// Where every node listens for the other members.
pub const PEER: u16 = 7401;

/// How a host leaves the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostEnd {
    /// Its process ends: the system closes its connections, and refuses new ones.
    Process,
    /// Its machine ends: other hosts get no answer at all.
    Machine,
}

/// One run's network. A clone is another handle to the same.
#[derive(Clone)]
pub struct Network {
    shared: Arc<NetworkShared>,
}

/// What all handles share.
struct NetworkShared {
    state: Mutex<NetworkState>,
}

impl NetworkShared {
    /// Calls `work` with the state, and wakes the collected wakers after the lock is released.
    fn with<R>(&self, work: impl FnOnce(&mut NetworkState) -> R) -> R {
        let (result, woken) = {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            let result = work(&mut state);
            (result, std::mem::take(&mut state.woken))
        };
        woken.into_iter().for_each(Waker::wake);
        result
    }
}

impl Network {
    /// A network without hosts, whose every delay follows from the seed.
    pub fn new(seed: u64, quality: RouteQuality, trace: Trace) -> Self {
        let state = NetworkState::new(Seeded::of(seed, "network"), quality, trace);
        Self { shared: Arc::new(NetworkShared { state: Mutex::new(state) }) }
    }

    /// Delivers all data. Never returns.
    pub async fn run(self) {
        let began = self.shared.with(|state| state.trace.began());
        let mut timer = pin!(sleep_until(Instant::now() + NOT_SOON));
        poll_fn(|cx| {
            loop {
                let now = Instant::now();
                crate::clock::show(began);
                let next = self.shared.with(|state| {
                    state.move_all(now);
                    state.set_mover(cx.waker());
                    state.next_due()
                });
                timer.as_mut().reset(next.unwrap_or(now + NOT_SOON));
                if timer.as_mut().poll(cx).is_pending() {
                    return Poll::<()>::Pending;
                }
            }
        })
        .await;
    }

    /// Attaches a host to the network, or attaches it again. Connections of its earlier processes aren't known any
    /// more.
    pub fn attach_host(&self, name: &str) -> HostNetwork {
        let incarnation = self.shared.with(|state| state.attach_host(name));
        HostNetwork::new(Arc::clone(&self.shared), name.to_owned(), incarnation)
    }

    /// Detaches a host from the network. Data that its process still sends is lost.
    pub fn detach_host(&self, name: &str, how: HostEnd) {
        self.shared.with(|state| state.detach_host(name, how));
    }

    /// Cuts the route from one host to another, in one direction.
    pub fn cut(&self, from: &str, to: &str) {
        self.shared.with(|state| state.cut(from, to));
    }

    /// Ends a cut.
    pub fn mend(&self, from: &str, to: &str) {
        self.shared.with(|state| state.mend(from, to));
    }

    /// Makes a host refuse the new connections of another, though it listens.
    pub fn refuse(&self, from: &str, to: &str) {
        self.shared.with(|state| {
            let way = (state.host(from), state.host(to));
            state.refused.insert(way);
        });
    }

    /// Ends a refusal.
    pub fn admit(&self, from: &str, to: &str) {
        self.shared.with(|state| {
            let way = (state.host(from), state.host(to));
            state.refused.remove(&way);
        });
    }

    /// How many connections a host has refused though it listened.
    pub fn refusals(&self, host: &str) -> u64 {
        self.shared
            .with(|state| state.hosts.iter().find(|one| one.name == host).map_or(0, |host| host.refusals))
    }

    /// Breaks every open connection that one host has made to another.
    pub fn break_all(&self, from: &str, to: &str, random: &mut Seeded) {
        self.shared.with(|state| state.break_all(from, to, random));
    }

    /// Ends every cut and refusal, and gives every route its usual quality. Data that a slowed connection has in flight still
    /// arrives late, and delays later data on that connection until [`Self::last_arrival`].
    pub fn mend_all(&self) {
        self.shared.with(NetworkState::mend_all);
    }

    /// When the last of the data in flight is due, if there is any.
    pub fn last_arrival(&self) -> Option<Instant> {
        self.shared.with(|state| state.last_arrival())
    }

    /// Changes the quality of one route.
    pub fn set_quality(&self, from: &str, to: &str, quality: RouteQuality) {
        self.shared.with(|state| state.set_quality(from, to, quality));
    }

    /// Breaks an open connection of a host while data is in flight. Returns its two ends, if there was one.
    pub fn break_one(&self, host: &str, random: &mut Seeded) -> Option<String> {
        self.shared.with(|state| state.break_one(host, random))
    }

    /// Makes an open connection of a host slow: all its data arrives this much later.
    pub fn slow_one(&self, host: &str, by: Duration, random: &mut Seeded) -> Option<String> {
        self.shared.with(|state| state.slow_one(host, by, random))
    }

    /// The requests that a client sent on a random native connection that has ended. A fault replays them as duplicates.
    pub fn recorded(&self, random: &mut Seeded) -> Option<bytes::Bytes> {
        self.shared.with(|state| state.recordings.pick(random))
    }

    /// Every host that was ever attached, in that order.
    pub fn hosts(&self) -> Vec<String> {
        self.shared.with(|state| state.hosts.iter().map(|host| host.name.clone()).collect())
    }

    /// The quality of every route without a fault.
    pub fn usual(&self) -> RouteQuality {
        self.shared.with(|state| state.routes.usual())
    }

    /// The number of connections, open or half open.
    pub fn connection_count(&self) -> usize {
        self.shared.with(|state| state.connections.len())
    }
}

/// How long to sleep when no data is in flight.
const NOT_SOON: Duration = Duration::from_secs(60 * 60);

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("connections", &self.connection_count()).finish()
    }
}
