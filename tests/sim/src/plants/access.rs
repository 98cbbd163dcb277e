//! Bugs in what callers may do, in worlds that require access.

use super::Plant;
use crate::plan::Plan;
use kunci_core::access::AccessState;
use kunci_core::planted::Bug as TableBug;
use kunci_replica::planted::{Bug, Planted, plant, plant_bug};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) static ALL: &[Plant] = &[
    Plant {
        name: "forwarded_header_believed",
        what: "the leader believes credentials that a client wrote into the header of a member's link",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || plant_bug(Bug::ClientHeaderBelieved),
    },
    Plant {
        name: "watch_outlives_its_right",
        what: "waits and streams of events go on after their caller has lost the right",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || plant_bug(Bug::RightsOutlived),
    },
    Plant {
        name: "role_cached",
        what: "a node decides by rights that it read a while ago",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || plant(Rc::new(AccessCached::default())),
    },
    Plant {
        name: "callers_share_requests",
        what: "a caller that repeats the request id of another one gets the other one's lease",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || kunci_core::planted::plant(TableBug::CallersShareRequests),
    },
    Plant {
        name: "expired_leases_count",
        what: "a lease that expires still counts for its caller's limit",
        breaks: &["caller_limits"],
        aim: require_access,
        begin: || kunci_core::planted::plant(TableBug::ExpiredLeasesCount),
    },
    Plant {
        name: "transfers_fill_limit",
        what: "transfers may fill the whole limit of their recipient",
        breaks: &["caller_limits"],
        aim: require_access,
        begin: || kunci_core::planted::plant(TableBug::TransfersFillLimit),
    },
];

fn require_access(plan: &mut Plan) {
    plan.requires_access = true;
}

/// The number of decisions by the same rights.
const DECISIONS: u32 = 100;

#[derive(Default)]
struct AccessCached(RefCell<(u32, Option<AccessState>)>);

impl Planted for AccessCached {
    fn knows_access(&self, access: &AccessState) -> AccessState {
        let mut cached = self.0.borrow_mut();
        cached.0 += 1;
        if cached.0.is_multiple_of(DECISIONS) {
            cached.1 = None;
        }
        cached.1.get_or_insert_with(|| access.clone()).clone()
    }
}
