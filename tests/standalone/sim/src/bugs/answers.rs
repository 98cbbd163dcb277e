//! Injected bugs that make a node answer by itself, without a quorum.

use super::{InjectedBug, as_drawn};
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry, Proof};
use kunci_core::reply::{AcquireReply, HoldLimit, ReleaseReply, RenewReply, Repeated, Reply};
use kunci_replica::injected::{Injected, LocalAnswer, inject};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "grant_before_quorum",
        what: "a leader answers an acquire with what its own table would say, before anybody else has it",
        // The server asserts that no token is newer than its answer, so it stops before a client gets the response.
        breaks: &["s4_quorum", "s1_one_holder", "s2_tokens", "no_panic"],
        aim: as_drawn,
        begin: || inject(Rc::new(GrantBeforeQuorum)),
    },
    InjectedBug {
        name: "renewal_answered_alone",
        what: "a renewal is answered by the node that it came to, and never proposed",
        breaks: &["s7_lease_time", "one_believes", "renewing_holder", "s1_one_holder"],
        aim: as_drawn,
        begin: || inject(Rc::new(RenewalAlone)),
    },
    InjectedBug {
        name: "long_leases_not_renewed",
        what: "renewals of long leases have no effect, and nobody is notified",
        breaks: &["renewing_holder"],
        aim: as_drawn,
        begin: || inject(Rc::new(LongLeasesNotRenewed)),
    },
    InjectedBug {
        name: "release_answered_alone",
        what: "a release is answered by the node that it came to, and never proposed",
        breaks: &["s4_quorum"],
        aim: as_drawn,
        begin: || inject(Rc::new(ReleaseAlone)),
    },
    InjectedBug {
        name: "stale_read",
        what: "a read looks at a state of some reads ago",
        breaks: &["s8_reads"],
        aim: as_drawn,
        begin: || inject(Rc::new(StaleRead::default())),
    },
];

struct GrantBeforeQuorum;

impl Injected for GrantBeforeQuorum {
    fn answers_alone(&self, table: &LockTable, command: &Command) -> Option<LocalAnswer> {
        if !matches!(command, Command::Acquire(_)) {
            return None;
        }
        let entry = Entry::new(table.now(), vec![command.clone()]);
        let reply = table.clone().apply(&entry).replies.pop()?.value;
        let is_grant =
            matches!(&reply, Reply::Acquire(AcquireReply::Granted(grant)) if grant.repeated == Repeated::No);
        is_grant.then_some(LocalAnswer { reply: Some(reply), is_proposed: true })
    }
}

struct RenewalAlone;

impl Injected for RenewalAlone {
    fn answers_alone(&self, table: &LockTable, command: &Command) -> Option<LocalAnswer> {
        let Command::Renew(renew) = command else { return None };
        let replies = renew.leases.iter().map(|renewal| {
            let Proof::LeaseId(id) = renewal.proof else { return None };
            let current = table.leases(&renewal.resource).find(|grant| grant.lease_id == id)?;
            Some(RenewReply::Renewed {
                remaining_ms: current.ttl_ms,
                hold_limit: HoldLimit::NotReached,
                queue_length: 0,
            })
        });
        let replies: Option<Vec<RenewReply>> = replies.collect();
        Some(LocalAnswer { reply: Some(Reply::Renew(replies?)), is_proposed: false })
    }
}

/// `LongLeasesNotRenewed` ignores the renewals of leases with a TTL above this, in ms.
const LONG_MS: u64 = 5_000;

struct LongLeasesNotRenewed;

impl Injected for LongLeasesNotRenewed {
    fn answers_alone(&self, table: &LockTable, command: &Command) -> Option<LocalAnswer> {
        let Command::Renew(renew) = command else { return None };
        let is_long = renew
            .leases
            .iter()
            .any(|renewal| table.leases(&renewal.resource).any(|current| current.ttl_ms > LONG_MS));
        is_long.then_some(LocalAnswer { reply: None, is_proposed: false })
    }
}

struct ReleaseAlone;

impl Injected for ReleaseAlone {
    fn answers_alone(&self, table: &LockTable, command: &Command) -> Option<LocalAnswer> {
        let Command::Release(release) = command else { return None };
        let Proof::LeaseId(id) = release.proof else { return None };
        table.leases(&release.resource).find(|grant| grant.lease_id == id)?;
        Some(LocalAnswer {
            reply: Some(Reply::Release(ReleaseReply::Released(Repeated::No))),
            is_proposed: false,
        })
    }
}

/// How many reads `StaleRead` answers from one copy of the lock table before it takes a new copy.
const READS: u32 = 6;

#[derive(Default)]
struct StaleRead(RefCell<(u32, Option<LockTable>)>);

impl Injected for StaleRead {
    fn looks_at(&self, table: &LockTable) -> Option<LockTable> {
        let mut kept = self.0.borrow_mut();
        kept.0 += 1;
        if kept.0.is_multiple_of(READS) {
            kept.1 = Some(table.clone());
        }
        kept.1.clone()
    }
}
