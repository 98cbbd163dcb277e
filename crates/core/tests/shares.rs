//! Tests that one client can't use up the shared limits, whatever names it chooses.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use kunci_core::LockTable;
use kunci_core::command::{
    Acquire, Cancel, Command, Entry, LeaseLasts, Provenance, RequestIdFrom, SetPolicy,
};
use kunci_core::reply::{AcquireRefusal, AcquireReply, CancelReply, OverLimit, Reply};
use kunci_types::{
    Attempt, Caller, ClusterPolicy, ClusterTime, LeaseId, LockDelay, Origin, Owner, RequestId, ResourceName,
    Revision, Ttl, Wait,
};
use std::net::IpAddr;

/// A table with this policy, and how many commands it has had.
struct Fixture {
    table: LockTable,
    count: u64,
}

impl Fixture {
    fn with(policy: ClusterPolicy) -> Self {
        let mut table = LockTable::new();
        let set = Command::SetPolicy(SetPolicy::new(Revision::ZERO, policy));
        table.apply(&Entry::new(ClusterTime::START, vec![set]));
        Self { table, count: 0 }
    }

    fn apply(&mut self, from: &str, command: impl FnOnce(u64) -> Command) -> Reply {
        self.count += 1;
        let ip: IpAddr = from.parse().unwrap();
        let origin = Origin::at(Some(std::net::SocketAddr::new(ip, 7).into()));
        let entry = Entry::new(ClusterTime::from_ms(1), vec![command(self.count)]);
        let entry = Entry { provenance: Provenance::new(None, vec![origin]), ..entry };
        self.table.apply(&entry).replies.remove(0).value
    }

    /// A request for a resource that nobody has named before, in a namespace of its own, unless one is given.
    fn acquire(&mut self, from: &str, resource: Option<&str>) -> Result<(), Option<OverLimit>> {
        let wait = if resource.is_some() { Wait::UpToMs(60_000) } else { Wait::Try };
        let reply = self.apply(from, |number| {
            let owner = Owner::parse(&format!("o{number}")).unwrap();
            Command::Acquire(Acquire {
                locks: named(resource.unwrap_or(&format!("n{number}/x"))).into(),
                caller: Caller::Unproven(owner.clone()),
                owner,
                request_id: RequestId::parse("1").unwrap(),
                lasts: LeaseLasts::ForTtl,
                job: None,
                request_id_from: RequestIdFrom::Client,
                ttl: Some(Ttl::from_ms(60_000)),
                wait,
                lock_delay: LockDelay::from_ms(0),
                metadata: None,
                lease_id: LeaseId::from_bytes(u128::from(number).to_be_bytes()),
                attempt: Attempt::new(number),
                session: None,
            })
        });
        match reply {
            Reply::Acquire(AcquireReply::Granted(_) | AcquireReply::Queued) => Ok(()),
            Reply::Acquire(AcquireReply::Refused(AcquireRefusal::OverLimit(limit))) => Err(Some(limit)),
            _ => Err(None),
        }
    }

    /// A cancel of a request that never comes.
    fn cancel(&mut self, from: &str) -> Reply {
        self.apply(from, |number| {
            Command::Cancel(Cancel {
                resource: named(&format!("n{number}/x")),
                caller: Caller::Unproven(Owner::parse("o").unwrap()),
                request_id: RequestId::parse(&format!("r{number}")).unwrap(),
            })
        })
    }
}

fn named(text: &str) -> ResourceName {
    ResourceName::parse(text).unwrap()
}

const FLOOD: &str = "10.0.0.1";
const OTHER: &str = "10.0.0.2";

/// Cancels of unknown request ids are cheap to flood, so they are remembered only up to a small, separate limit.
#[test]
fn cancels_of_unknown_requests_take_no_room_from_requests() {
    let mut fixture =
        Fixture::with(ClusterPolicy { state_bytes_max: 64 * 1_280, ..ClusterPolicy::default() });
    let cancels: Vec<Reply> = (0..1_000).map(|_| fixture.cancel(FLOOD)).collect();
    let refused = Reply::Cancel(CancelReply::OverLimit(OverLimit::CancelBytes { max: 1_280 }));
    assert_eq!(cancels.iter().filter(|reply| **reply != refused).count(), 5);
    assert_eq!(fixture.table.request_count(), 5);
    assert!(matches!(fixture.cancel(OTHER), Reply::Cancel(CancelReply::Cancelled(_))));
    for from in [FLOOD, OTHER] {
        assert_eq!((0..15).filter_map(|_| fixture.acquire(from, None).err()).count(), 0, "{from}");
    }
    fixture.table.check();
}

/// One address takes as much as it can, with a new namespace for each request. Half of each limit stays free for others.
#[test]
fn one_address_leaves_half_of_leases_waiters_and_bytes_to_others() {
    let few = |policy| Fixture::with(policy);
    let default = ClusterPolicy::default();
    let fill = |fixture: &mut Fixture, from: &str, resource: Option<&str>| {
        (0..100).take_while(|_| fixture.acquire(from, resource).is_ok()).count()
    };
    let mut leases = few(ClusterPolicy { leases_max: 40, ..default.clone() });
    assert_eq!(fill(&mut leases, FLOOD, None), 20);
    assert_eq!(leases.acquire(FLOOD, None), Err(Some(OverLimit::Leases { max: 40 })));
    assert_eq!(fill(&mut leases, OTHER, None), 10);

    // Each of these leases counts about 920 bytes.
    let mut bytes = few(ClusterPolicy { state_bytes_max: 36_800, ..default.clone() });
    assert_eq!(fill(&mut bytes, FLOOD, None), 20);
    assert_eq!(bytes.acquire(FLOOD, None), Err(Some(OverLimit::StateBytes { max: 36_800 })));
    assert_eq!(fill(&mut bytes, OTHER, None), 10);

    let mut waiters = few(ClusterPolicy { waiters_max: 40, ..default });
    for resource in ["a", "b"] {
        waiters.acquire(OTHER, Some(resource)).unwrap();
    }
    assert_eq!(fill(&mut waiters, FLOOD, Some("a")), 20);
    assert_eq!(waiters.acquire(FLOOD, Some("b")), Err(Some(OverLimit::Waiters { max: 40 })));
    assert_eq!(waiters.acquire(OTHER, Some("b")), Ok(()));
    waiters.table.check();
}

/// Whoever has an IPv6 address has the other 2^64 of its network too.
#[test]
fn addresses_of_one_ipv6_network_are_one_client() {
    let mut fixture = Fixture::with(ClusterPolicy { leases_max: 40, ..ClusterPolicy::default() });
    let taken =
        (0..100).take_while(|last| fixture.acquire(&format!("2001:db8::{last:x}"), None).is_ok()).count();
    assert_eq!(taken, 20);
    assert_eq!(fixture.acquire("2001:db8:0:1::1", None), Ok(()));
}
