//! Collects the leases that clients were granted, each with the terms from its request and the calls that may have ended it.

use super::facts::Fact;
use crate::history::{AskedMode, Operation, ParsedAnswer, RecordedCall};
use std::collections::BTreeMap;

/// A lease that a client got as an answer.
#[derive(Clone, Debug, Default)]
pub(super) struct GrantedLease<'a> {
    pub(super) token: u64,
    pub(super) epoch: u64,
    pub(super) resources: Vec<&'a str>,
    pub(super) mode: AskedMode,
    pub(super) id: String,
    pub(super) owner: &'a str,
    pub(super) ttl_ms: u64,
    /// How long its resources stay closed when it expires.
    pub(super) delay_ms: u64,
    /// When the lease was first asked for, which is before its grant. A lease from a transfer keeps the time of the old lease.
    pub(super) asked_us: u64,
    pub(super) is_from_transfer: bool,
    /// Every call that asked to release it.
    pub(super) releases: Vec<&'a RecordedCall>,
    /// Every call that asked to transfer it.
    pub(super) transfers: Vec<&'a RecordedCall>,
}

/// All leases that clients were granted.
#[derive(Default)]
pub(super) struct GrantedLeases<'a> {
    pub(super) by_token: BTreeMap<u64, GrantedLease<'a>>,
    token_by_id: BTreeMap<String, u64>,
}

impl<'a> GrantedLeases<'a> {
    /// Collects the leases. `facts` are the answers in the log's order, so a transferred lease is read before its successor.
    pub(super) fn read(calls: &'a [RecordedCall], facts: &[Fact<'a>]) -> Self {
        let mut first_calls = BTreeMap::new();
        for call in calls.iter().filter(|call| matches!(call.op, Operation::Acquire { .. })) {
            let first = first_calls.entry(call.op.request()).or_insert(call);
            if call.began_us < first.began_us {
                *first = call;
            }
        }
        let mut leases = Self::default();
        for fact in facts {
            let ParsedAnswer::Granted { token, epoch, lease: id, .. } = &fact.parsed else { continue };
            let asked = leases.asked_by(first_calls.get(&fact.call.op.request()).unwrap_or(&fact.call));
            let lease = GrantedLease { token: *token, epoch: *epoch, id: id.clone(), ..asked };
            leases.by_token.entry(*token).or_insert(lease);
            leases.token_by_id.insert(id.clone(), *token);
        }
        for call in calls {
            let token = call.op.lease().and_then(|id| leases.token_by_id.get(id));
            match (&call.op, token.and_then(|token| leases.by_token.get_mut(token))) {
                (Operation::Release { .. }, Some(lease)) => lease.releases.push(call),
                (Operation::Transfer { .. }, Some(lease)) => lease.transfers.push(call),
                _ => {}
            }
        }
        leases
    }

    /// The lease that a renewal, release or transfer names.
    pub(super) fn meant(&self, op: &Operation) -> Option<&GrantedLease<'a>> {
        self.by_token.get(self.token_by_id.get(op.lease()?)?)
    }

    /// What a call says about the lease that it asks for.
    fn asked_by(&self, call: &'a RecordedCall) -> GrantedLease<'a> {
        let owner = call.op.request().map_or("", |(owner, _)| owner);
        let resources = call.op.resources().collect();
        let named = GrantedLease { owner, resources, asked_us: call.began_us, ..GrantedLease::default() };
        match call.op {
            Operation::Acquire { mode, ttl_ms, delay_ms, .. } => {
                GrantedLease { mode, ttl_ms, delay_ms, ..named }
            }
            Operation::Transfer { ttl_ms, .. } => {
                let old = self.meant(&call.op).cloned().unwrap_or(named);
                GrantedLease { owner, ttl_ms, is_from_transfer: true, ..old }
            }
            _ => named,
        }
    }
}
