//! Shares a limited number of slots, such as connections or event streams, among the clients of a process.

use kunci_types::{ClientAddress, ClientNetwork};
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A fixed number of slots. One client address may use as many as it leaves free for all others, which is at most half.
/// So a client that takes all it can still leaves slots for new ones.
///
/// Clients on this machine, and those that come through a proxy on it, may take all slots.
#[derive(Debug)]
pub struct SharedSlots {
    max: usize,
    taken: Mutex<TakenSlots>,
}

#[derive(Debug, Default)]
struct TakenSlots {
    total: usize,
    /// How many slots each client network has taken. Networks without a slot have no entry.
    of_sources: HashMap<ClientNetwork, usize>,
}

/// One slot. Dropping it frees it.
#[derive(Debug)]
pub struct Slot {
    places: Arc<SharedSlots>,
    source: Option<ClientNetwork>,
}

/// Why no slot is free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSlot {
    /// All are taken.
    Full {
        /// The total number of slots.
        max: usize,
    },
    /// The client's address already has as many slots as are still free.
    Share {
        /// The total number of slots.
        max: usize,
    },
}

impl SharedSlots {
    /// Creates `max` slots, all free.
    pub fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, taken: Mutex::default() })
    }

    /// How many there are, taken or not.
    pub fn max(&self) -> usize {
        self.max
    }

    /// How many slots all clients hold together.
    pub fn taken(&self) -> usize {
        self.lock().total
    }

    /// Takes a slot for a client, without waiting for one.
    ///
    /// # Errors
    /// [`NoSlot::Full`] if all are taken, and [`NoSlot::Share`] if this client's address has its share.
    pub fn take(self: &Arc<Self>, client: Option<ClientAddress>) -> Result<Slot, NoSlot> {
        let source = client.filter(|client| !client.ip().is_loopback()).map(ClientNetwork::of);
        let mut taken = self.lock();
        let left = self.max.saturating_sub(taken.total);
        if left == 0 {
            return Err(NoSlot::Full { max: self.max });
        }
        if let Some(source) = source {
            let of_source = taken.of_sources.get(&source).copied().unwrap_or_default();
            if of_source >= left {
                return Err(NoSlot::Share { max: self.max });
            }
            taken.of_sources.insert(source, of_source + 1);
        }
        taken.total += 1;
        drop(taken);
        Ok(Slot { places: Arc::clone(self), source })
    }

    fn lock(&self) -> MutexGuard<'_, TakenSlots> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.places.lock();
        taken.total -= 1;
        if let Some(source) = self.source
            && let Some(count) = taken.of_sources.get_mut(&source)
        {
            *count -= 1;
            if *count == 0 {
                taken.of_sources.remove(&source);
            }
        }
    }
}

impl NoSlot {
    /// A message for the client. `what` names the slots in the plural, such as "connections".
    pub fn detail(self, what: impl fmt::Display) -> String {
        match self {
            Self::Full { max } => format!("all {max} {what} are taken"),
            Self::Share { max } => {
                format!("of the {max} {what}, this client's address has as many as are left for all others")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(places: &Arc<SharedSlots>, from: &str) -> Vec<Slot> {
        let client = ClientAddress::new(from.parse().unwrap(), 7);
        std::iter::from_fn(|| places.take(Some(client)).ok()).collect()
    }

    #[test]
    fn one_address_leaves_half_of_the_places_to_others() {
        let places = SharedSlots::new(40);
        let flood = fill(&places, "10.0.0.1");
        assert_eq!(flood.len(), 20);
        let client = ClientAddress::new("10.0.0.1".parse().unwrap(), 8);
        assert_eq!(places.take(Some(client)).unwrap_err(), NoSlot::Share { max: 40 });
        let other = fill(&places, "10.0.0.2");
        assert_eq!((other.len(), places.taken()), (10, 30));
        drop(flood);
        assert_eq!((places.taken(), fill(&places, "10.0.0.1").len()), (10, 15));
        drop(other);
        assert_eq!(places.taken(), 0);
        assert!(places.lock().of_sources.is_empty());
    }

    #[test]
    fn addresses_of_one_ipv6_network_are_one_client() {
        let places = SharedSlots::new(40);
        let _flood = fill(&places, "2001:db8::1");
        assert!(fill(&places, "2001:db8::2").is_empty());
        assert_eq!(fill(&places, "2001:db8:0:1::1").len(), 10);
    }

    /// A node whose clients all connect over loopback, directly or through a proxy, can use all its slots.
    #[test]
    fn clients_on_this_machine_may_have_all_places() {
        for from in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            let places = SharedSlots::new(40);
            let all = fill(&places, from);
            assert_eq!(all.len(), 40, "{from}");
            assert_eq!(places.take(None).unwrap_err(), NoSlot::Full { max: 40 });
        }
    }
}
