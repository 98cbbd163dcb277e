//! Keeps half an hour of the numbers whose changes the alert rules watch, so that `kunci doctor` needs no Prometheus.

use super::protocol::ProtocolMeasures;
use super::requests::{RequestOperation, RequestOutcome};
use crate::service::Service;
use kunci_api::wire::RecentBody;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

pub(crate) const SAMPLE_EVERY: Duration = Duration::from_secs(10);
const SAMPLES_A_MINUTE: usize = 6;
/// The longest period of a rule.
const SAMPLES_MAX: usize = 30 * SAMPLES_A_MINUTE;
const SLOW_SYNC_US: u64 = 100_000;

/// Samples, newest first. A sample has totals in the fields where a response has their increases.
#[derive(Debug, Default)]
pub(crate) struct RecentSamples(Mutex<VecDeque<RecentBody>>);

impl RecentSamples {
    pub(crate) fn push(&self, sample: RecentBody) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        samples.truncate(SAMPLES_MAX);
        samples.push_front(sample);
    }

    /// How much each total of the sample `now` has grown within its period.
    pub(crate) fn increases(&self, now: &RecentBody) -> RecentBody {
        const MINUTE: usize = SAMPLES_A_MINUTE;
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let increase = |period: usize, total: fn(&RecentBody) -> u64| {
            total(now).saturating_sub(total(samples.get(period).or(samples.back()).unwrap_or(now)))
        };
        RecentBody {
            errors: Vec::new(),
            leader_changes: increase(10 * MINUTE, |at| at.leader_changes),
            renew_requests: increase(MINUTE, |at| at.renew_requests),
            renew_requests_failed: increase(MINUTE, |at| at.renew_requests_failed),
            renewals: increase(MINUTE, |at| at.renewals),
            renewals_lost: increase(MINUTE, |at| at.renewals_lost),
            expiries: increase(MINUTE, |at| at.expiries),
            waiters_added: increase(MINUTE / 2, |at| at.waiters_added),
            syncs: increase(MINUTE, |at| at.syncs),
            slow_syncs: increase(MINUTE, |at| at.slow_syncs),
            disk_bytes_filled: increase(30 * MINUTE, |at| at.disk_bytes_filled),
            fencing_rejections: increase(5 * MINUTE, |at| at.fencing_rejections),
            merges: increase(10 * MINUTE, |at| at.merges),
            digests_differed: increase(10 * MINUTE, |at| at.digests_differed),
            clocks_disagreed_ms: increase(30 * MINUTE, |at| at.clocks_disagreed_ms),
        }
    }
}

/// The node's totals now.
pub(crate) fn sample<'a>(
    service: &Service,
    protocols: impl Iterator<Item = &'a ProtocolMeasures>,
) -> RecentBody {
    use RequestOutcome::{Limited, Lost, Unavailable, Unknown};
    let (measures, readings, syncs) = (service.measures(), service.readings(), service.syncs_took());
    let mut totals = RecentBody::default();
    for (op, outcome, took) in protocols.flat_map(|protocol| protocol.requests.all()) {
        if matches!(op, RequestOperation::Renew | RequestOperation::RenewMany | RequestOperation::Keep) {
            totals.renew_requests += took.count();
            if matches!(outcome, Lost | Limited | Unavailable | Unknown) {
                totals.renew_requests_failed += took.count();
            }
        }
    }
    totals.leader_changes = measures.leader_changes.get();
    totals.renewals_lost = measures.renewals_lost.get();
    totals.renewals = totals.renewals_lost
        + measures.renewed.get()
        + measures.renewed_late.get()
        + measures.renewals_rejected.get();
    totals.expiries =
        measures.events_by_kind().find(|(kind, _)| *kind == "expired").map_or(0, |(_, count)| count);
    totals.waiters_added = service.status_of_node().counts.waiters;
    // One pass over the buckets, so that a sync that ends meanwhile isn't taken for a slow one.
    let (quick, bounded) = syncs.up_to().fold((0, 0), |(quick, _), (bound, count)| {
        (if bound <= SLOW_SYNC_US { count } else { quick }, count)
    });
    totals.syncs = bounded + syncs.beyond();
    totals.slow_syncs = totals.syncs - quick;
    totals.disk_bytes_filled = u64::MAX - readings.disk_free_bytes;
    totals.fencing_rejections = service.counters().fencing_rejections();
    totals.merges = measures.merges.get();
    totals.digests_differed = measures.digests_differed.get();
    totals.clocks_disagreed_ms = readings.clocks_disagreed_us / 1_000;
    totals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_increase_is_forgotten_after_its_own_period() {
        let (samples, mut now) = (RecentSamples::default(), RecentBody::default());
        samples.push(now.clone());
        (now.expiries, now.leader_changes, now.clocks_disagreed_ms) = (1, 2, 3);
        let after = |count| {
            (0..count).for_each(|_| samples.push(now.clone()));
            let recent = samples.increases(&now);
            [recent.expiries, recent.leader_changes, recent.clocks_disagreed_ms]
        };

        assert_eq!(
            [6, 1, 53, 1, 119, 1].map(after),
            [[1, 2, 3], [0, 2, 3], [0, 2, 3], [0, 0, 3], [0, 0, 3], [0; 3]]
        );
        assert_eq!(samples.0.lock().unwrap().len(), SAMPLES_MAX + 1);
    }
}
