//! Acquire: take a resource, queue for it, or get the earlier answer to the same request again.

use crate::records::command::{Acquire, LeaseLasts, RequestIdFrom};
use crate::records::event::ResourceChange;
use crate::records::feature_level::FeatureLevel;
use crate::records::outcome::OutcomeRecord;
use crate::records::reply::{AcquireRefusal, AcquireReply, Grant, Repeated};
use crate::records::request::{Attachment, LeaseTerms, RequestRecord, Returnable, Waiter, WaiterRole};
use crate::records::request_key::RequestKey;
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseBeginning;
use crate::rules::status::WITHOUT_END_MS;
use crate::state::table::LockTable;
use kunci_types::{Attempt, ClientAddress, ClientNetwork, OutOfPolicy, Ttl, Wait};
use triomphe::Arc;

impl LockTable {
    pub(super) fn acquire(
        &mut self,
        effects: &mut Effects,
        acquire: &Acquire,
        address: Option<ClientAddress>,
    ) -> AcquireReply {
        if let Some(Err(fault)) = acquire.session.map(|claim| self.check_session(&claim)) {
            return AcquireReply::Refused(AcquireRefusal::Session(fault));
        }
        let request = RequestKey::new(&acquire.caller, &acquire.request_id);
        #[cfg(kunci_inject)]
        self.forget_pool_lease(&request);
        let is_repeated = |terms: &LeaseTerms| {
            acquire.locks.allows(&terms.locks) && terms.arguments == acquire.fingerprint()
        };
        match self.store.request(&request) {
            Some(record) if !is_repeated(record.terms()) => match record.waiter() {
                _ if !self.repeats_moved(record.terms().arguments, acquire)
                    || !acquire.locks.allows(&record.terms().locks) =>
                {
                    AcquireReply::Refused(AcquireRefusal::RequestIdReused)
                }
                Some(waiter) => {
                    self.reattach(effects, self.rebound(waiter, acquire), acquire.attempt, address)
                }
                None => AcquireReply::Granted(self.grant_moved_again(&request, acquire.session)),
            },
            Some(RequestRecord::Waiting(waiter)) => {
                self.reattach(effects, (**waiter).clone(), acquire.attempt, address)
            }
            Some(RequestRecord::Granted { .. }) => AcquireReply::Granted(self.grant_again(&request)),
            None => match self.store.outcome(&request) {
                Some(outcome) if outcome.arguments.is_some_and(|own| self.repeats_moved(own, acquire)) => {
                    AcquireReply::Refused(outcome.end.refusal(Repeated::Yes))
                }
                Some(outcome) => AcquireReply::Refused(refuse_again(&outcome, acquire)),
                None => self
                    .acquire_first(effects, request, acquire, address)
                    .unwrap_or_else(AcquireReply::Refused),
            },
        }
    }

    /// Handles a retry of a waiting request: the retry becomes the waiter's open call, and an older call is answered as
    /// superseded.
    fn reattach(
        &mut self,
        effects: &mut Effects,
        mut waiter: Waiter,
        attempt: Attempt,
        address: Option<ClientAddress>,
    ) -> AcquireReply {
        if let Some(older) = waiter.attempt().filter(|older| *older != attempt) {
            effects.answer(older, AcquireReply::Refused(AcquireRefusal::Superseded), self.head.revision);
        }
        Arc::make_mut(&mut waiter.terms).address = address;
        waiter.attachment = Attachment::Attached { attempt, term: self.head.term };
        let (locks, earlier) = (waiter.terms.locks.clone(), effects.answers.len());
        self.put_waiter(waiter);
        // The waiter's turn may have come while it had no open call. Then the grant is the immediate reply to this call.
        self.hand_off(effects, &locks);
        let granted = effects.answers.extract_if(earlier.., |answer| answer.attempt == attempt).next();
        granted.map_or(AcquireReply::Queued, |answer| answer.reply.value)
    }

    fn acquire_first(
        &mut self,
        effects: &mut Effects,
        request: RequestKey,
        acquire: &Acquire,
        address: Option<ClientAddress>,
    ) -> Result<AcquireReply, AcquireRefusal> {
        let ttl = self.check_policy(acquire).map_err(AcquireRefusal::OutOfPolicy)?;
        if let Some(in_force) = self.other_mode(&acquire.locks) {
            return Err(AcquireRefusal::OtherMode { in_force });
        }
        let source = address.map(ClientNetwork::of);
        let admitted = acquire.job.as_deref().map(|start| self.admit_start(effects, acquire, start, source));
        let standby_ms = admitted.transpose()?.flatten();
        let locks = self.store.index().queues.shared(&acquire.locks);
        let wait_ms = match (self.first_blocked(&request, &locks), acquire.wait) {
            (None, _) => None,
            (Some(_), Wait::UpToMs(wait_ms)) => Some(wait_ms.min(standby_ms.unwrap_or(u64::MAX))),
            (Some(resource), Wait::Try) => {
                return Err(AcquireRefusal::Blocked {
                    resource: resource.clone(),
                    by: self.view().obstacle(resource),
                });
            }
        };
        let terms = Arc::new(LeaseTerms {
            request,
            arguments: acquire.fingerprint(),
            locks,
            owner: acquire.owner.clone(),
            ttl,
            session: acquire.session.map(|claim| claim.id),
            lock_delay: acquire.lock_delay,
            metadata: acquire.metadata.clone(),
            lease_id: acquire.lease_id,
            source,
            address,
        });
        let reply = if let Some(wait_ms) = wait_ms {
            self.check_room_for_waiter(&acquire.caller, &terms).map_err(AcquireRefusal::OverLimit)?;
            self.join_queues(effects, acquire, terms, (wait_ms, standby_ms));
            AcquireReply::Queued
        } else {
            let terms = self.terms_in_turn(terms);
            self.check_room_for_lease(&acquire.caller, &terms).map_err(AcquireRefusal::OverLimit)?;
            let beginning = LeaseBeginning::Acquired { attempt: acquire.attempt, waited_since: None };
            let mut grant = self.begin_lease(effects, terms, beginning);
            if let Some(start) = &acquire.job {
                self.begin_run(acquire.locks.first(), Some(start), &mut grant);
            }
            AcquireReply::Granted(grant)
        };
        let changed = match &reply {
            AcquireReply::Granted(Grant { chosen: Some(members), .. }) => members,
            AcquireReply::Granted(_) | AcquireReply::Queued | AcquireReply::Refused(_) => {
                &acquire.locks.resources()[..acquire.locks.count()]
            }
        };
        changed.iter().for_each(|resource| self.check_resource(resource));
        Ok(reply)
    }

    /// The TTL of an acquire whose arguments the policy allows.
    pub(crate) fn check_policy(&self, acquire: &Acquire) -> Result<Ttl, OutOfPolicy> {
        let policy = &self.head.policy;
        let of_session = acquire.session.and_then(|claim| self.store.session(claim.id));
        let ttl = if let Some(session) = of_session {
            session.countdown.ttl
        } else if acquire.lasts == LeaseLasts::UntilReleased {
            // The hold limit cuts it short.
            Ttl::from_ms(WITHOUT_END_MS)
        } else {
            let ttl = acquire.ttl.unwrap_or(Ttl::from_ms(policy.ttl_ms_default));
            policy.check_ttl(ttl).map(|()| ttl)?
        };
        if self.feature_level() < FeatureLevel::LONG_WAITS {
            policy.check_wait(acquire.wait)?;
        }
        policy.check_lock_delay(acquire.lock_delay)?;
        acquire.job.as_ref().map_or(Ok(()), |start| policy.check_job(&start.options))?;
        Ok(ttl)
    }

    fn join_queues(
        &mut self,
        effects: &mut Effects,
        acquire: &Acquire,
        terms: Arc<LeaseTerms>,
        (wait_ms, standby_ms): (u64, Option<u64>),
    ) {
        let (now, place) = (self.now(), self.next_revision());
        #[cfg(kunci_inject)]
        let wait_ms = if crate::injected::is(crate::injected::Bug::WaitEndsAtPolicyMax) {
            wait_ms.min(self.head.policy.wait_ms_max)
        } else {
            wait_ms
        };
        self.add_events(effects, &terms, &ResourceChange::Queued, None);
        self.put_waiter(Waiter {
            terms,
            place,
            since: now,
            until: now.plus_ms(wait_ms.min(Wait::NO_LIMIT_MS)),
            attachment: Attachment::Attached { attempt: acquire.attempt, term: self.head.term },
            role: acquire.job.as_ref().map_or(WaiterRole::Plain, |start| {
                // Only feature level 10 knows the time of day.
                let at_ms = self.view().time_of_day_ms();
                let ends_ms = at_ms.zip(standby_ms).map(|(at_ms, ms)| at_ms.saturating_add(ms));
                WaiterRole::Standby { start: at_ms.map(|_| start.clone()), ends_ms }
            }),
            returnable: match acquire.request_id_from {
                RequestIdFrom::Client => Returnable::Yes,
                RequestIdFrom::Server => Returnable::No,
            },
        });
    }
}

/// The refusal for a retry of an acquire that has already ended.
fn refuse_again(outcome: &OutcomeRecord, acquire: &Acquire) -> AcquireRefusal {
    let is_repeated = outcome.arguments.is_none_or(|arguments| arguments == acquire.fingerprint())
        && acquire.locks.resources().iter().any(|resource| outcome.is_for(resource));
    if is_repeated { outcome.end.refusal(Repeated::Yes) } else { AcquireRefusal::RequestIdReused }
}
