//! Works out whether the cluster grants locks, from this node's own state. `GET /cluster` and the metrics both use it.

use super::notice::{NoticeDetail, minute_after, time_left};
use super::warnings::NO_LEADER;
use crate::service::{Service, refusal};
use kunci_api::wire::{NoticeBody, VerdictReason};
use kunci_core::LockTable;
use kunci_core::cell::RESTORE_CLOSURE;
use kunci_replica::{DiskState, Lead, NoLead, NodeStatus};
use kunci_types::{Quoted, ResourceScope};

impl Service {
    /// Why no lock is granted; empty if locks are granted. `detail` is about the reason that an operator gave for a closure.
    pub(super) fn reasons(&self, status: &NodeStatus, detail: NoticeDetail) -> Vec<NoticeBody> {
        let of_table = |table: &LockTable| [unconfirmed(table), closed(table, detail), over_limit(table)];
        let [unconfirmed, closed, over_limit] = self.replica.local_view(of_table).value;
        let all = [without_leader(&self.lead()), unconfirmed, storage_low(status), closed, over_limit];
        all.into_iter().flatten().collect()
    }
}

fn without_leader(lead: &Lead) -> Option<NoticeBody> {
    let Lead::Nobody { why, .. } = lead else { return None };
    Some(match why {
        NoLead::NoQuorum => VerdictReason::NoQuorum
            .notice(format!("{NO_LEADER}, and reaches no quorum"))
            .advising(VerdictReason::NO_QUORUM_ADVICE),
        NoLead::Electing => VerdictReason::NoLeader.notice(format!("{NO_LEADER}, and waits for an election")),
        NoLead::HandingOver => VerdictReason::NoLeader.notice("leadership is being handed over"),
        NoLead::Removed => VerdictReason::Removed.notice("this node was removed from its cluster"),
    })
}

fn unconfirmed(table: &LockTable) -> Option<NoticeBody> {
    let view = table.federation().filter(|view| !view.is_confirmed())?;
    let message = if view.is_lost(view.me) {
        refusal::GIVEN_UP
    } else {
        "this cell was restored or replaced, and not all other cells have confirmed it"
    };
    Some(VerdictReason::CellUnconfirmed.notice(message))
}

fn storage_low(status: &NodeStatus) -> Option<NoticeBody> {
    status.is_storage_low().then(|| {
        let low = status.members.iter().filter(|member| member.disk == Some(DiskState::Low));
        let nodes: Vec<_> = low.map(|member| format!("node {}", member.id)).collect();
        VerdictReason::StorageLow.notice(format!("the disk is nearly full on {}", nodes.join(" and ")))
    })
}

/// Of several closures over every resource, the one that ends last is reported.
fn closed(table: &LockTable, detail: NoticeDetail) -> Option<NoticeBody> {
    let closure = table.view().last_closure_over(&ResourceScope::everything())?;
    let is_restored = closure.id.as_str() == RESTORE_CLOSURE;
    let after = if is_restored { " after a restore" } else { "" };
    let until =
        closure.remaining_ms.map(|ms| format!("for another {}, until {}", time_left(ms), minute_after(ms)));
    let until = until.as_deref().unwrap_or("until it is opened");
    let why = match detail {
        NoticeDetail::Shown => format!(" ({})", Quoted(closure.reason.as_str())),
        NoticeDetail::Withheld => String::new(),
    };
    let message = format!("every resource is closed{after} {until}{why}");
    let notice = VerdictReason::Closed.notice(message).ending_in(closure.remaining_ms);
    Some(if is_restored { notice.advising(VerdictReason::RESTORED_ADVICE) } else { notice })
}

fn over_limit(table: &LockTable) -> Option<NoticeBody> {
    let (limit, max) = table.limit_without_room()?;
    let message = format!("the policy's limit {} of {max} leaves no room for another lease", limit.as_str());
    Some(VerdictReason::OverLimit.notice(message))
}
