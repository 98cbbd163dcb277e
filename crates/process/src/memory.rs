//! Shares a limited amount of memory among the connections, waits and unfinished requests of a process's clients.
//!
//! The budget has two pools, so that a flood of requests keeps nobody from connecting, and a crowd of waiters stops no request.
//! Within a pool, each [`MemoryUse`] leaves some room for the more urgent ones.

use kunci_types::{ClientAddress, ClientNetwork};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Reservations change in steps of this size, so that most changes take no lock.
const STEP_BYTES: usize = 4 << 10;
/// Requests of up to this size together may use the room that is kept for renewals.
const SMALL_REQUESTS_BYTES_MAX: usize = 64 << 10;

/// What memory is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryUse {
    /// A connection whose protocol isn't known yet. It has room when no connection has, so that it can be told so.
    Arrival,
    /// An open connection.
    Connection,
    /// A waiter, a watch, or anything else that a connection keeps for long.
    Wait,
    /// Unfinished requests, and responses that their client hasn't read.
    Request,
    /// A request that renews leases. It has room when no other large request has.
    Renewal,
    /// A response that shows an operator what is wrong. It has room when nothing else has.
    Monitoring,
}

/// A part of the budget that the other part can't take from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryPool {
    /// Connections and their waits: four fifths of the budget.
    Connections,
    /// Requests and responses: one fifth of the budget.
    Requests,
}

/// A number of bytes for all clients. One client address may use as much of a pool as it leaves for all others, unless it is on
/// this machine.
#[derive(Debug)]
pub struct MemoryBudget {
    bytes_max: usize,
    /// For each [`MemoryPool`]. They change only while `of_sources` is locked.
    used: [AtomicUsize; 2],
    /// Networks that use nothing have no entry.
    of_sources: Mutex<BTreeMap<(MemoryPool, ClientNetwork), usize>>,
    shortages: AtomicU64,
}

/// One client's access to a budget. The default has no limit.
#[derive(Clone, Debug, Default)]
pub struct ClientMemory {
    budget: Option<Arc<MemoryBudget>>,
    source: Option<ClientNetwork>,
}

/// Bytes of a budget. Dropping it gives them back.
#[derive(Debug)]
pub struct Reservation {
    memory: ClientMemory,
    purpose: MemoryUse,
    allowance: usize,
    counted: usize,
}

/// The budget has no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoMemory {
    purpose: MemoryUse,
    /// Whether there is room for other addresses.
    is_of_address: bool,
}

impl MemoryUse {
    const fn pool(self) -> MemoryPool {
        match self {
            Self::Arrival | Self::Connection | Self::Wait => MemoryPool::Connections,
            Self::Request | Self::Renewal | Self::Monitoring => MemoryPool::Requests,
        }
    }

    /// How full its pool may be with it.
    const fn sixteenths_max(self) -> usize {
        match self {
            Self::Arrival | Self::Monitoring => 16,
            Self::Connection | Self::Renewal => 15,
            Self::Wait => 14,
            Self::Request => 12,
        }
    }
}

impl MemoryBudget {
    /// A budget of which nothing is used.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        let (used, of_sources, shortages) = Default::default();
        Arc::new(Self { bytes_max, used, of_sources, shortages })
    }

    /// The access of the client at this address.
    pub fn of_client(self: &Arc<Self>, client: Option<ClientAddress>) -> ClientMemory {
        let source = client.filter(|client| !client.ip().is_loopback()).map(ClientNetwork::of);
        ClientMemory { budget: Some(Arc::clone(self)), source }
    }

    /// The size of a pool.
    pub fn bytes_max(&self, pool: MemoryPool) -> usize {
        match pool {
            MemoryPool::Connections => self.bytes_max / 5 * 4,
            MemoryPool::Requests => self.bytes_max / 5,
        }
    }

    /// How much of a pool is reserved.
    pub fn used_bytes(&self, pool: MemoryPool) -> usize {
        self.used[pool as usize].load(Ordering::Relaxed)
    }

    /// How often a reservation has failed.
    pub fn shortages(&self) -> u64 {
        self.shortages.load(Ordering::Relaxed)
    }

    fn room(&self, purpose: MemoryUse) -> usize {
        let pool = purpose.pool();
        (self.bytes_max(pool) / 16 * purpose.sixteenths_max()).saturating_sub(self.used_bytes(pool))
    }
}

impl ClientMemory {
    /// Reserves bytes, without waiting for them.
    ///
    /// # Errors
    /// When there is no room for them.
    pub fn reserve(&self, purpose: MemoryUse, bytes: usize) -> Result<Reservation, NoMemory> {
        let mut reservation = self.reservation(purpose, 0);
        reservation.try_resize(bytes).map(|()| reservation)
    }

    /// An empty reservation. Its first bytes, the `allowance`, are never counted or refused: they are part of a connection's cost.
    pub fn reservation(&self, purpose: MemoryUse, allowance: usize) -> Reservation {
        Reservation { memory: self.clone(), purpose, allowance, counted: 0 }
    }

    /// Whether all clients together have left room for these bytes. It takes no lock.
    pub fn has_room(&self, purpose: MemoryUse, bytes: usize) -> bool {
        self.budget.as_ref().is_none_or(|budget| budget.room(purpose) >= bytes)
    }
}

impl Reservation {
    /// Changes the size. It can always shrink.
    ///
    /// # Errors
    /// When there is no room to grow. The size then stays as it was.
    pub fn try_resize(&mut self, bytes: usize) -> Result<(), NoMemory> {
        let is_small = self.purpose == MemoryUse::Request && bytes <= SMALL_REQUESTS_BYTES_MAX;
        self.count(bytes, Some(if is_small { MemoryUse::Renewal } else { self.purpose }))
    }

    /// Changes the size even beyond the budget, for memory that is in use already. Others then find less room.
    pub fn resize(&mut self, bytes: usize) {
        let counted = self.count(bytes, None);
        debug_assert!(counted.is_ok(), "without a limit nothing is refused");
    }

    /// Gives back what exceeds these bytes.
    pub fn shrink_to(&mut self, bytes: usize) {
        if bytes < self.allowance + self.counted {
            self.resize(bytes);
        }
    }

    fn count(&mut self, bytes: usize, limit: Option<MemoryUse>) -> Result<(), NoMemory> {
        let wanted = bytes.saturating_sub(self.allowance).next_multiple_of(STEP_BYTES);
        let Some(budget) = self.memory.budget.as_ref().filter(|_| wanted != self.counted) else {
            return Ok(());
        };
        let pool = self.purpose.pool();
        let source = self.memory.source.map(|source| (pool, source));
        let mut of_sources = budget.of_sources.lock().unwrap_or_else(PoisonError::into_inner);
        let of_source =
            source.map_or(0, |source| of_sources.get(&source).unwrap_or(&0) + wanted - self.counted);
        if let Some(limit) = limit.filter(|_| wanted > self.counted) {
            let left = budget.room(limit).checked_sub(wanted - self.counted);
            if left.is_none_or(|left| of_source > left) {
                budget.shortages.fetch_add(1, Ordering::Relaxed);
                return Err(NoMemory { purpose: self.purpose, is_of_address: left.is_some() });
            }
        }
        match source {
            Some(source) if of_source == 0 => of_sources.remove(&source),
            Some(source) => of_sources.insert(source, of_source),
            None => None,
        };
        budget.used[pool as usize].store(budget.used_bytes(pool) + wanted - self.counted, Ordering::Relaxed);
        self.counted = wanted;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl fmt::Display for NoMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.purpose.pool() {
            MemoryPool::Connections => "connections, waiters and watches",
            MemoryPool::Requests => "unfinished requests and unread responses",
        };
        if self.is_of_address {
            write!(f, "this client's address has its share of the node's memory for {what}")?;
        } else {
            write!(f, "the node's memory for {what} is used up")?;
        }
        f.write_str(": try again later, or raise the setting client_bytes_max")
    }
}

impl std::error::Error for NoMemory {}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn client(budget: &Arc<MemoryBudget>, address: &str) -> ClientMemory {
        budget.of_client(Some(ClientAddress::new(address.parse().unwrap(), 7)))
    }

    /// Reserves one MiB after the other, until one is refused.
    fn fill(memory: &ClientMemory, purpose: MemoryUse) -> Vec<Reservation> {
        std::iter::from_fn(|| memory.reserve(purpose, MIB).ok()).collect()
    }

    #[test]
    fn each_use_leaves_room_for_the_more_urgent_ones_and_for_the_other_pool() {
        use MemoryUse::{Arrival, Connection, Monitoring, Renewal, Request, Wait};
        let budget = MemoryBudget::new(80 * MIB);
        let memory = client(&budget, "127.0.0.1");
        let all =
            [Request, Renewal, Monitoring, Wait, Connection, Arrival].map(|purpose| fill(&memory, purpose));
        assert_eq!(all.each_ref().map(Vec::len), [12, 3, 1, 56, 4, 4]);
        assert_eq!(budget.shortages(), 6);
        drop(all);
        assert_eq!(
            [MemoryPool::Connections, MemoryPool::Requests].map(|pool| budget.used_bytes(pool)),
            [0, 0]
        );
    }

    #[test]
    fn small_requests_go_on_when_large_ones_are_refused_and_an_allowance_always_does() {
        let memory = MemoryBudget::new(80 * MIB).of_client(None);
        let _large = fill(&memory, MemoryUse::Request);
        assert!(memory.reserve(MemoryUse::Request, SMALL_REQUESTS_BYTES_MAX + 1).is_err());
        assert!(memory.reserve(MemoryUse::Request, SMALL_REQUESTS_BYTES_MAX).is_ok());
        let _renewals = fill(&memory, MemoryUse::Renewal);
        let mut own = memory.reservation(MemoryUse::Request, 100);
        assert!(own.try_resize(100).is_ok() && own.try_resize(101).is_err());
    }

    #[test]
    fn one_address_leaves_half_of_a_pool_to_others() {
        let budget = MemoryBudget::new(80 * MIB);
        let flood = fill(&client(&budget, "10.0.0.1"), MemoryUse::Wait);
        let refused = client(&budget, "10.0.0.1").reserve(MemoryUse::Wait, MIB).unwrap_err();
        assert!(refused.to_string().starts_with("this client's address has its share"), "{refused}");
        let other = fill(&client(&budget, "10.0.0.2"), MemoryUse::Wait);
        assert_eq!((flood.len(), other.len()), (28, 14));
        drop((flood, other));
        assert!(budget.of_sources.lock().unwrap().is_empty());
    }

    #[test]
    fn memory_that_is_in_use_counts_beyond_the_budget_and_can_shrink_there() {
        let memory = MemoryBudget::new(80 * MIB).of_client(None);
        let mut used = memory.reservation(MemoryUse::Request, 0);
        used.resize(30 * MIB);
        assert!(used.try_resize(20 * MIB).is_ok());
        assert!(!memory.has_room(MemoryUse::Renewal, 1));
    }
}
