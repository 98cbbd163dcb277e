//! Limits how many of the requests that this node refused by itself are recorded.
//!
//! So a client that is denied in a loop can't displace the records of what others did, or of what they were denied.

use kunci_types::{CallerName, ClientNetwork, Origin};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(1);
/// The most records in a [`WINDOW`].
const TOTAL_MAX: u32 = 200;
/// The most records in a window for one client: an authenticated caller, or else the network of its address.
pub(super) const PER_CLIENT_MAX: u32 = TOTAL_MAX / 4;

/// The records of the current window.
#[derive(Debug, Default)]
pub(super) struct DenialBudget {
    ends_at: Option<Instant>,
    total: u32,
    /// Only clients with a record, so at most [`TOTAL_MAX`].
    by_client: BTreeMap<(Option<CallerName>, Option<ClientNetwork>), u32>,
}

impl DenialBudget {
    /// Takes room for one record, and says whether there was any.
    pub(super) fn take(&mut self, origin: &Origin, now: Instant) -> bool {
        if self.ends_at.is_none_or(|end| now >= end) {
            *self = Self { ends_at: Some(now + WINDOW), ..Self::default() };
        }
        if self.total >= TOTAL_MAX {
            return false;
        }
        let network = origin.address.filter(|_| origin.caller.is_none()).map(ClientNetwork::of);
        let taken = self.by_client.entry((origin.caller.clone(), network)).or_default();
        if *taken >= PER_CLIENT_MAX {
            return false;
        }
        *taken += 1;
        self.total += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_types::ClientAddress;

    #[test]
    fn one_denied_client_leaves_room_for_others() {
        let (mut budget, now) = (DenialBudget::default(), kunci_process::now());
        let mut flood = |host: u8, at| {
            let from = |port| Origin::at(Some(ClientAddress::new([10, 0, 0, host].into(), port)));
            (0..1_000).filter(|port| budget.take(&from(*port), at)).count()
        };
        assert_eq!([1, 1, 2, 3, 4, 5].map(|host| flood(host, now)), [50, 0, 50, 50, 50, 0]);
        assert_eq!(flood(1, now + WINDOW), 50);
    }
}
