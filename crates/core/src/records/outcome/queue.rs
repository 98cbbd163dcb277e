//! The queue of all outcomes. Those in its full chunks take 20 bytes for their hashes, and a few more for what differs among them.

use super::{NamespaceBucket, OutcomeRecord, RequestEnd};
use crate::broken::broken;
use crate::maps::PackedRows;
use crate::records::fingerprint::RetryFingerprint;
use crate::records::past::PastTime;
use crate::records::request_key::RequestDigest;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use kunci_types::{ClientNetwork, ClusterTime, LeaseEnd, Revision, SessionEnd};
use triomphe::Arc;

/// The outcomes that are packed together.
const CHUNK: usize = 1_024;
/// The numbers of a packed outcome.
const COLUMNS: usize = 10;
/// The first columns often repeat a few values.
const REPEATING_COLUMNS: usize = 4;

/// The codes of how a request ended. A lower code is an index into [`LeaseEnd::ALL`].
const TIMED_OUT: usize = LeaseEnd::ALL.len();
const CANCELLED: usize = TIMED_OUT + 1;
const JOB_DONE: usize = CANCELLED + 1;
/// This code and higher ones, less this, are indexes into [`SessionEnd::ALL`].
const SESSION: usize = JOB_DONE + 1;

/// All outcomes, the oldest first. Each has a number, which wraps around and isn't in snapshots. A clone shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutcomeQueue {
    /// Each has [`CHUNK`] outcomes.
    chunks: Arc<VecDeque<Arc<PackedRows<COLUMNS>>>>,
    /// The outcomes after the last chunk.
    newest: Arc<Vec<OutcomeRecord>>,
    /// How many at the beginning are forgotten; fewer than [`CHUNK`].
    forgotten: usize,
    oldest_number: u32,
}

impl OutcomeQueue {
    /// An empty queue whose first outcome gets this number.
    pub(crate) fn from_number(oldest_number: u32) -> Self {
        Self { oldest_number, ..Self::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.len() * CHUNK + self.newest.len() - self.forgotten
    }

    #[inline]
    pub(crate) fn get(&self, number: u32) -> Option<OutcomeRecord> {
        let at = self.forgotten + number.wrapping_sub(self.oldest_number) as usize;
        match self.chunks.get(at / CHUNK) {
            Some(chunk) => Some(unpack(chunk.row(at % CHUNK))),
            None => self.newest.get(at - self.chunks.len() * CHUNK).copied(),
        }
    }

    /// The outcomes from this number on, or all if that one is forgotten or none is given; and the number of the first.
    pub(crate) fn starting_at(&self, number: Option<u32>) -> (u32, impl Iterator<Item = OutcomeRecord>) {
        let is_kept = |number: &u32| number.wrapping_sub(self.oldest_number) as usize <= self.len();
        let first = number.filter(is_kept).unwrap_or(self.oldest_number);
        (first, (0..u32::MAX).map_while(move |later| self.get(first.wrapping_add(later))))
    }

    /// When the request of the oldest outcome has ended.
    pub(crate) fn oldest_end(&self) -> Option<PastTime> {
        Some(PastTime(self.get(self.oldest_number)?.at))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = OutcomeRecord> {
        self.starting_at(None).1
    }

    /// Adds the newest outcome, and returns its number.
    pub(crate) fn push(&mut self, outcome: OutcomeRecord) -> u32 {
        let number = self.oldest_number.wrapping_add(self.len() as u32);
        let newest = Arc::make_mut(&mut self.newest);
        newest.push(outcome);
        if newest.len() == CHUNK {
            Arc::make_mut(&mut self.chunks).push_back(Arc::new(pack(newest)));
            newest.clear();
        }
        number
    }

    /// Removes the oldest outcome, and returns it with its number.
    pub(crate) fn pop(&mut self) -> Option<(u32, OutcomeRecord)> {
        let oldest = (self.oldest_number, self.get(self.oldest_number)?);
        self.oldest_number = self.oldest_number.wrapping_add(1);
        self.forgotten += 1;
        if self.len() == 0 {
            *self = Self::from_number(self.oldest_number);
        } else if self.forgotten == CHUNK {
            Arc::make_mut(&mut self.chunks).pop_front();
            self.forgotten = 0;
        }
        Some(oldest)
    }
}

fn pack(outcomes: &[OutcomeRecord]) -> PackedRows<COLUMNS> {
    let lease_of = |end| match end {
        RequestEnd::Lease { token, lease, .. } => Some((token.get(), lease)),
        RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone | RequestEnd::Session(_) => None,
    };
    // An outcome without a lease gets that of another, which widens no column.
    let filler = outcomes.iter().find_map(|outcome| lease_of(outcome.end)).unwrap_or_default();
    let bits = |fingerprint: Option<RetryFingerprint>| fingerprint.map_or(0, |own| u64::from(own.0.get()));
    let rows =
        outcomes.iter().map(|&OutcomeRecord { request, arguments, resource, namespace, source, at, end }| {
            let (token, lease) = lease_of(end).unwrap_or(filler);
            let end = match end {
                RequestEnd::Lease { how, .. } => how as usize,
                RequestEnd::TimedOut => TIMED_OUT,
                RequestEnd::Cancelled => CANCELLED,
                RequestEnd::JobDone => JOB_DONE,
                RequestEnd::Session(how) => SESSION + how as usize,
            };
            // The arguments include the resource, so the two repeat together.
            let fingerprints = bits(arguments) << u32::BITS | bits(resource);
            let source = source.map_or(0, ClientNetwork::bits);
            let [caller, more, source] = [request.caller, request.more, source].map(u64::from);
            [
                caller,
                source,
                namespace.0.into(),
                fingerprints,
                request.hash,
                more,
                at.as_ms(),
                end as u64,
                token,
                lease,
            ]
        });
    PackedRows::of(&Vec::from_iter(rows), |column| column < REPEATING_COLUMNS)
}

#[inline]
fn unpack(row: [u64; COLUMNS]) -> OutcomeRecord {
    let [caller, source, namespace, fingerprints, hash, more, at, end, token, lease] = row;
    let token = || Revision::new(token).unwrap_or_else(|| broken("a packed token that is too large")).token();
    OutcomeRecord {
        request: RequestDigest { hash, more: more as u32, caller: caller as u32 },
        arguments: NonZeroU32::new((fingerprints >> u32::BITS) as u32).map(RetryFingerprint),
        resource: NonZeroU32::new(fingerprints as u32).map(RetryFingerprint),
        namespace: NamespaceBucket(namespace as u16),
        source: (source != 0).then(|| ClientNetwork::from_bits(source as u32)),
        at: ClusterTime::from_ms(at),
        end: match end as usize {
            TIMED_OUT => RequestEnd::TimedOut,
            CANCELLED => RequestEnd::Cancelled,
            JOB_DONE => RequestEnd::JobDone,
            code @ SESSION.. => RequestEnd::Session(SessionEnd::ALL[code - SESSION]),
            how => RequestEnd::Lease { how: LeaseEnd::ALL[how], token: token(), lease },
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::request_key::RequestKey;
    use kunci_types::ResourceName;

    /// At 50,000 requests a second the numbers wrap around once a day.
    #[test]
    fn outcomes_are_found_across_chunks_and_when_their_numbers_wrap_around() {
        let mut queue = OutcomeQueue::from_number(u32::MAX - 8_000);
        let mut kept = VecDeque::new();
        let ends = LeaseEnd::ALL.map(|how| RequestEnd::Lease { how, token: Revision::MAX.token(), lease: 7 });
        let ends = ends
            .into_iter()
            .chain([RequestEnd::TimedOut, RequestEnd::Cancelled, RequestEnd::JobDone])
            .chain(SessionEnd::ALL.map(RequestEnd::Session));
        for (step, end) in (0..20_000).zip(ends.cycle()) {
            // The first 10,000 outcomes have distinct times; later ones share theirs.
            let at = ClusterTime::from_ms(if step < 10_000 { step } else { step / 3 });
            let request = RequestKey::from_log(&alloc::format!("o{}\n{step}", step % 5));
            let resource = ResourceName::from_log(&alloc::format!("{}/{}", step % 3, step.min(9_000)));
            let source = (step % 2 == 0).then(|| ClientNetwork::from_bits(!(step as u32)));
            let cancel = OutcomeRecord::of_cancel(&request, &resource, source, at);
            let arguments = NonZeroU32::new(step as u32 % 4).map(RetryFingerprint);
            let resource = cancel.resource.filter(|_| step % 7 > 0);
            let outcome = OutcomeRecord { arguments, resource, end, ..cancel };
            let number = queue.push(outcome);
            kept.push_back((number, outcome));
            if kept.len() > 6_000 {
                assert_eq!(queue.pop(), kept.pop_front());
            }
            assert_eq!(queue.get(number), Some(outcome));
        }
        assert!(queue.iter().eq(kept.iter().map(|(_, outcome)| *outcome)));
        assert!(core::iter::from_fn(|| queue.pop()).eq(kept));
        assert!(queue.chunks.is_empty());
    }
}
