//! Tracks a candidate's standing in an election: whether it leads, and otherwise who does.
//!
//! Every query reads the clock, because after a pause of the process a request may be served before any timer fires. A
//! candidate that has stepped down never leads again under the same lease.

use crate::grace::{GraceSettings, HOLD_LIMIT};
use crate::release::LockInUse;
use kunci_api::wire::ListedBody;
use kunci_client::{HeldLock, InDoubt, Loss};
use kunci_process::{Alarm, Moment, boot_now};
use kunci_types::ResourceName;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The holder of the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownHolder {
    /// The owner of its lease.
    pub holder: String,
    /// The token of its lease.
    pub fencing_token: u64,
}

impl KnownHolder {
    /// The holder in a status; `None` if the resource is free.
    pub fn of(status: ListedBody) -> Option<Self> {
        Some(Self { holder: status.holder?, fencing_token: status.fencing_token? })
    }
}

/// The standing at one moment: the body of `/leader`, and the data of each event.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderJson {
    /// Whether this candidate leads.
    pub leader: bool,
    #[serde(flatten)]
    holder: Option<KnownHolder>,
    /// How long this candidate leads if no renewal gets through.
    #[serde(skip_serializing_if = "Option::is_none")]
    remaining_ms: Option<u64>,
}

impl LeaderJson {
    /// The fencing token under which this candidate leads.
    pub fn own_token(&self) -> Option<u64> {
        self.holder.as_ref().filter(|_| self.leader).map(|holder| holder.fencing_token)
    }
}

/// Whether a candidate leads.
pub enum CandidateRole {
    /// It leads for as long as enough of this lease is left.
    Leader(Arc<LockInUse>),
    /// It follows this holder, if it knows one.
    Follower(Option<KnownHolder>),
}

/// A candidate's role, shared by its campaign and its HTTP clients.
pub struct Standing {
    resource: ResourceName,
    settings: GraceSettings,
    role: watch::Sender<CandidateRole>,
    /// The latest end of a `remainingMs` that a client has got under the current lease.
    promised_until: watch::Sender<Moment>,
}

impl Standing {
    /// Begins as a follower that knows no leader.
    pub fn new(resource: ResourceName, settings: GraceSettings) -> Self {
        Self {
            resource,
            settings,
            role: watch::Sender::new(CandidateRole::Follower(None)),
            promised_until: watch::Sender::default(),
        }
    }

    /// The resource of the election.
    pub fn resource(&self) -> &ResourceName {
        &self.resource
    }

    /// The TTL of a leader's lease.
    pub fn ttl(&self) -> Duration {
        self.settings.ttl()
    }

    /// Signals when the role has changed. Only [`Self::answer`] says what it is.
    pub fn changes(&self) -> watch::Receiver<CandidateRole> {
        self.role.subscribe()
    }

    /// Begins to lead under this lock.
    pub(super) fn begin(&self, lock: &Arc<LockInUse>) {
        self.promised_until.send_replace(Moment::default());
        self.role.send_replace(CandidateRole::Leader(Arc::clone(lock)));
    }

    /// Stops leading, and gives up the reference to the lock.
    pub(super) fn step_down(&self) {
        self.follow(None);
    }

    /// Follows this holder; `true` if that is a change.
    pub fn follow(&self, holder: Option<KnownHolder>) -> bool {
        self.role.send_if_modified(|role| {
            let is_same = matches!(role, CandidateRole::Follower(known) if *known == holder);
            *role = CandidateRole::Follower(holder);
            !is_same
        })
    }

    /// The standing for a client, who may then rely on its `remainingMs`.
    pub fn answer(&self) -> LeaderJson {
        let answer = self.now();
        if let Some(left_ms) = answer.remaining_ms {
            let until = boot_now().plus(Duration::from_millis(left_ms));
            self.promised_until.send_modify(|latest| *latest = until.max(*latest));
        }
        answer
    }

    /// Until when a client may believe that this candidate leads.
    pub(super) fn promised_until(&self) -> Moment {
        *self.promised_until.borrow()
    }

    /// The standing at this moment. A leader with too little of its lease left steps down here.
    fn now(&self) -> LeaderJson {
        let follower = |holder| LeaderJson { leader: false, holder, remaining_ms: None };
        let lock = match &*self.role.borrow() {
            CandidateRole::Leader(lock) => Arc::clone(lock),
            CandidateRole::Follower(holder) => return follower(holder.clone()),
        };
        let lock = lock.held();
        let left = lock.remaining().saturating_sub(self.settings.notice());
        if left.is_zero() {
            self.step_down();
            return follower(None);
        }
        let own = KnownHolder { holder: lock.owner().to_string(), fencing_token: lock.token().get() };
        LeaderJson {
            leader: true,
            holder: Some(own),
            remaining_ms: Some(u64::try_from(left.as_millis()).unwrap_or(u64::MAX)),
        }
    }

    /// Waits until the candidate has stepped down because its lease is lost or nearly over, and returns the reason.
    pub(super) async fn until_over(&self, lock: &HeldLock, alarm: &mut Alarm) -> String {
        // The clock is read first, so that the alarm can only be too early.
        while let (now, Some(left_ms)) = (boot_now(), self.now().remaining_ms) {
            tokio::select! {
                biased;
                loss = lock.lost() => return describe(loss),
                () = alarm.ring_at(now.plus(Duration::from_millis(left_ms.max(1)))) => {}
            }
        }
        match lock.check() {
            Err(InDoubt::Lost(loss)) => describe(loss),
            _ if lock.is_final() => describe(Loss::HoldLimit),
            _ => "no renewal got through, and the lease's end is near".to_owned(),
        }
    }
}

fn describe(loss: Loss) -> String {
    if loss == Loss::HoldLimit { format!("the lock has reached {HOLD_LIMIT}") } else { loss.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_holder_is_a_change_for_a_follower() {
        let settings = GraceSettings::new(Duration::from_secs(30), None).unwrap();
        let standing = Standing::new(ResourceName::parse("r").unwrap(), settings);
        let follow =
            |fencing_token| standing.follow(Some(KnownHolder { holder: "a".to_owned(), fencing_token }));

        assert_eq!([1, 1, 2].map(follow), [true, false, true]);
    }
}
