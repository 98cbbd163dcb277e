//! Injected bugs in access control, for runs that have it turned on.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::access::AccessState;
use kunci_core::injected::Bug as TableBug;
use kunci_replica::injected::{Bug, Injected, inject, inject_bug};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "forwarded_header_believed",
        what: "the leader believes credentials that a client wrote into the header of a member's link",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || inject_bug(Bug::ClientHeaderBelieved),
    },
    InjectedBug {
        name: "watch_outlives_its_right",
        what: "waits and streams of events go on after their caller has lost the right",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || inject_bug(Bug::RightsOutlived),
    },
    InjectedBug {
        name: "role_cached",
        what: "a node decides by rights that it read a while ago",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || inject(Rc::new(AccessCached::default())),
    },
    InjectedBug {
        name: "callers_share_requests",
        what: "a caller that repeats the request id of another one gets the other one's lease",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || kunci_core::injected::inject(TableBug::CallersShareRequests),
    },
    InjectedBug {
        name: "half_configured",
        what: "the access rules of a configuration take effect although its policy is refused",
        breaks: &["s10_access"],
        aim: require_access,
        begin: || kunci_core::injected::inject(TableBug::HalfConfigured),
    },
    InjectedBug {
        name: "expired_leases_count",
        what: "a lease that expires still counts for its caller's limit",
        breaks: &["caller_limits"],
        aim: require_access,
        begin: || kunci_core::injected::inject(TableBug::ExpiredLeasesCount),
    },
    InjectedBug {
        name: "transfers_fill_limit",
        what: "transfers may fill the whole limit of their recipient",
        breaks: &["caller_limits"],
        aim: require_access,
        begin: || kunci_core::injected::inject(TableBug::TransfersFillLimit),
    },
];

fn require_access(plan: &mut Plan) {
    plan.requires_access = true;
}

/// How many access checks `AccessCached` makes with its cached rules before it reads the current ones.
const DECISIONS: u32 = 100;

#[derive(Default)]
struct AccessCached(RefCell<(u32, Option<AccessState>)>);

impl Injected for AccessCached {
    fn knows_access(&self, access: &AccessState) -> AccessState {
        let mut cached = self.0.borrow_mut();
        cached.0 += 1;
        if cached.0.is_multiple_of(DECISIONS) {
            cached.1 = None;
        }
        cached.1.get_or_insert_with(|| access.clone()).clone()
    }
}
