//! The counters and histograms of a replica.
//!
//! Recording a value needs no lock, allocation or look-up. No decision depends on these values, and the server gives them
//! their metric names.

use crate::lead::Lead;
use kunci_core::event::{Event, EventKind, ResourceChange, Span, SpanOf};
use kunci_core::reply::{AppliedEntry, LeaseEnd, Placed, RenewReply, Reply, WaitEnd};
use kunci_types::{EventName, ModeName, SessionEnd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The most bounds of a histogram.
pub const BOUNDS_MAX: usize = 12;

/// Bucket bounds for the latencies that a client sees, in µs.
pub const LATENCY_US: [u64; BOUNDS_MAX] =
    [500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000, 30_000_000];
/// Bucket bounds for the duration of work on the disk or on the lock table, in µs.
const WORK_US: [u64; BOUNDS_MAX] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 100_000, 500_000, 2_500_000];
/// Bucket bounds for the duration of an election or a takeover, in µs.
const ELECTION_US: [u64; BOUNDS_MAX] = [
    10_000, 50_000, 100_000, 200_000, 300_000, 400_000, 500_000, 750_000, 1_000_000, 2_000_000, 5_000_000,
    15_000_000,
];
/// Bounds for the duration of waits and leases, in ms.
const SPAN_MS: [u64; BOUNDS_MAX] =
    [10, 50, 250, 1_000, 5_000, 15_000, 60_000, 300_000, 900_000, 3_600_000, 14_400_000, 86_400_000];
/// Bounds for the commands in one entry.
const COMMANDS: [u64; BOUNDS_MAX] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 2_048];

/// How often something happened.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Counts once more.
    pub fn count(&self) {
        self.add(1);
    }

    /// Counts `times` more.
    pub fn add(&self, times: u64) {
        // Adding 0 would only force other threads to reload the cache line.
        if times > 0 {
            self.0.fetch_add(times, Ordering::Relaxed);
        }
    }

    /// How often it happened so far.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A histogram with a few fixed bucket bounds.
#[derive(Debug)]
pub struct Histogram {
    bounds: &'static [u64; BOUNDS_MAX],
    /// The count of each bucket, not cumulative. The last counts the values above all bounds.
    counts: [AtomicU64; BOUNDS_MAX + 1],
    sum: AtomicU64,
}

impl Histogram {
    /// An empty histogram. The caller chooses the unit, which must be the same for bounds and values.
    pub fn new(bounds: &'static [u64; BOUNDS_MAX]) -> Self {
        Self { bounds, counts: Default::default(), sum: AtomicU64::new(0) }
    }

    /// Records a value.
    pub fn record(&self, value: u64) {
        let at = self.bounds.partition_point(|bound| *bound < value);
        if let Some(count) = self.counts.get(at) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.sum.fetch_add(value, Ordering::Relaxed);
    }

    /// Records a duration; the bounds are in µs.
    pub fn record_time(&self, time: Duration) {
        self.record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }

    /// Each bound with the number of values up to it.
    pub fn up_to(&self) -> impl Iterator<Item = (u64, u64)> {
        let mut total = 0;
        self.bounds.iter().zip(&self.counts).map(move |(bound, count)| {
            total += count.load(Ordering::Relaxed);
            (*bound, total)
        })
    }

    /// How many values there are.
    pub fn count(&self) -> u64 {
        self.counts.iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }

    /// Whether there is no value yet.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// How many values there are beyond the last bound.
    pub fn beyond(&self) -> u64 {
        self.counts.last().map_or(0, |count| count.load(Ordering::Relaxed))
    }

    /// All values together.
    pub fn sum(&self) -> u64 {
        self.sum.load(Ordering::Relaxed)
    }
}

/// What one replica has measured since it was opened.
#[derive(Debug)]
pub struct Measures {
    /// Commands of each entry that this node proposed.
    pub batch_commands: Histogram,
    /// Commands that were refused because the queue was full.
    pub batcher_full: Counter,
    /// Commands that took longer than the setting for slow requests.
    pub slow_requests: Counter,
    /// Entries that the consensus library deferred at their first try.
    pub entries_put_off: Counter,
    /// Entries that were read from the log's files, since they had left the memory.
    pub entries_read: Arc<Counter>,
    /// How often the digest of this node's state was compared with another member's.
    pub digests_compared: Counter,
    /// How often the digests differed, without a majority contradicting this node.
    pub digests_differed: Counter,
    /// How often this node, as the leader, found that a member had lost entries that it had stored.
    pub member_log_losses: Counter,
    /// From proposing an entry to its being applied, in µs.
    pub commit: Histogram,
    /// Applying an entry, in µs.
    pub apply: Histogram,
    /// Entries with commands that were applied.
    pub applied_entries: Counter,
    pub applied_bytes: Counter,
    /// Applied events of each kind, in the order of [`EventName::ALL`].
    events: [Counter; EventName::ALL.len()],
    /// Grants of each mode, in the order of [`ModeName::ALL`].
    grants: [Counter; ModeName::ALL.len()],
    /// Native sessions that ended, in the order of [`SessionEnd::ALL`].
    session_ends: [Counter; SessionEnd::ALL.len()],
    /// Grants to a request that had waited.
    pub handoffs: Counter,
    /// Leases that were renewed in good time.
    pub renewed: Counter,
    /// Leases that were renewed with little time left.
    pub renewed_late: Counter,
    /// Renewals that failed because the lease wasn't the caller's, or had ended.
    pub renewals_lost: Counter,
    /// Renewals that asked for a TTL that the policy doesn't allow.
    pub renewals_rejected: Counter,
    /// How long waits and leases lasted, in ms, by how they ended: in the order of [`WaitEnd::ALL`] and [`LeaseEnd::ALL`].
    waits: [Histogram; WaitEnd::ALL.len()],
    holds: [Histogram; LeaseEnd::ALL.len()],
    /// How many terms with a leader have begun.
    pub elections: Counter,
    /// How often another node than before led.
    pub leader_changes: Counter,
    /// The time from losing a leader until a new one serves, in µs.
    pub election: Histogram,
    /// From being elected to serving, in µs.
    pub takeover: Histogram,
    /// Writing a snapshot, in µs.
    pub snapshot: Histogram,
    /// Snapshots that came from the leader.
    pub snapshots_received: Counter,
    /// How often this node merged the holders of another leader.
    pub merges: Counter,
}

impl Default for Measures {
    fn default() -> Self {
        let spans = || Histogram::new(&SPAN_MS);
        Self {
            batch_commands: Histogram::new(&COMMANDS),
            batcher_full: Counter::default(),
            slow_requests: Counter::default(),
            entries_put_off: Counter::default(),
            entries_read: Arc::default(),
            digests_compared: Counter::default(),
            digests_differed: Counter::default(),
            member_log_losses: Counter::default(),
            commit: Histogram::new(&LATENCY_US),
            apply: Histogram::new(&WORK_US),
            applied_entries: Counter::default(),
            applied_bytes: Counter::default(),
            events: Default::default(),
            grants: Default::default(),
            session_ends: Default::default(),
            handoffs: Counter::default(),
            renewed: Counter::default(),
            renewed_late: Counter::default(),
            renewals_lost: Counter::default(),
            renewals_rejected: Counter::default(),
            waits: std::array::from_fn(|_| spans()),
            holds: std::array::from_fn(|_| spans()),
            elections: Counter::default(),
            leader_changes: Counter::default(),
            election: Histogram::new(&ELECTION_US),
            takeover: Histogram::new(&ELECTION_US),
            snapshot: Histogram::new(&LATENCY_US),
            snapshots_received: Counter::default(),
            merges: Counter::default(),
        }
    }
}

/// A histogram of how long the disk takes.
pub(crate) fn of_syncs() -> Histogram {
    Histogram::new(&WORK_US)
}

impl Measures {
    /// Records the effects of an applied entry.
    pub(crate) fn applied(&self, applied: &AppliedEntry, bytes: usize) {
        self.applied_entries.count();
        self.applied_bytes.add(bytes as u64);
        self.events(&applied.events);
        self.renewals(&applied.replies, applied.late_renewals.into());
        let endings = applied.sessions.iter().filter_map(|change| change.ending.as_ref());
        endings.filter_map(|ending| self.session_ends.get(ending.name() as usize)).for_each(Counter::count);
    }

    fn events(&self, events: &[Event]) {
        let (mut kinds, mut grants, mut handoffs) = ([0; EventName::ALL.len()], [0; ModeName::ALL.len()], 0);
        for event in events {
            if let Some(count) = kinds.get_mut(event.kind.name() as usize) {
                *count += 1;
            }
            let EventKind::Resource { mode, change, span, .. } = &event.kind else { continue };
            if let ResourceChange::Granted { .. } = change
                && let Some(count) = grants.get_mut(mode.name() as usize)
            {
                *count += 1;
            }
            let Some(Span { ms, of }) = span else { continue };
            let histogram = match of {
                SpanOf::Wait(end) => self.waits.get(*end as usize),
                SpanOf::Lease(end) => self.holds.get(*end as usize),
            };
            if let Some(histogram) = histogram {
                histogram.record(*ms);
            }
            handoffs += u64::from(*of == SpanOf::Wait(WaitEnd::Granted));
        }
        for (counter, count) in self.events.iter().zip(kinds).chain(self.grants.iter().zip(grants)) {
            counter.add(count);
        }
        self.handoffs.add(handoffs);
    }

    fn renewals(&self, replies: &[Placed<Reply>], late: u64) {
        let (mut renewed, mut lost, mut rejected) = (0_u64, 0, 0);
        for reply in replies {
            let Reply::Renew(leases) = &reply.value else { continue };
            for lease in leases {
                match lease {
                    RenewReply::Renewed { .. } => renewed += 1,
                    RenewReply::NotHolder(_) => lost += 1,
                    RenewReply::OutOfPolicy(_) | RenewReply::Misplaced(_) => rejected += 1,
                }
            }
        }
        self.renewed.add(renewed.saturating_sub(late));
        self.renewed_late.add(late);
        self.renewals_lost.add(lost);
        self.renewals_rejected.add(rejected);
    }

    /// Notes a change of the leader.
    pub(crate) fn lead_changed(&self, before: &Lead, now: &Lead) {
        if let (Lead::Nobody { since, .. }, Lead::Here | Lead::At { .. }) = (before, now) {
            self.election.record_time(kunci_process::now().saturating_duration_since(*since));
        }
    }

    /// Each kind of event, by its name on the wire, with how many were applied.
    pub fn events_by_kind(&self) -> impl Iterator<Item = (&'static str, u64)> {
        EventName::ALL.into_iter().map(EventName::as_str).zip(self.events.iter().map(Counter::get))
    }

    /// Each mode, by its name on the wire, with how many grants were applied.
    pub fn grants_by_mode(&self) -> impl Iterator<Item = (&'static str, u64)> {
        ModeName::ALL.into_iter().map(ModeName::as_str).zip(self.grants.iter().map(Counter::get))
    }

    /// Each way for a native session to end, by its name, with how many ended so.
    pub fn sessions_by_end(&self) -> impl Iterator<Item = (&'static str, u64)> {
        SessionEnd::ALL.into_iter().map(SessionEnd::as_str).zip(self.session_ends.iter().map(Counter::get))
    }

    /// Each way for a wait to end, by its name, with how long such waits took.
    pub fn waits_by_end(&self) -> impl Iterator<Item = (&'static str, &Histogram)> {
        WaitEnd::ALL.into_iter().map(WaitEnd::as_str).zip(&self.waits)
    }

    /// Each way for a lease to end, by its name, with how long such leases were held.
    pub fn holds_by_end(&self) -> impl Iterator<Item = (&'static str, &Histogram)> {
        LeaseEnd::ALL.into_iter().map(LeaseEnd::as_str).zip(&self.holds)
    }
}
