//! S7 (a lease lasts its full time) for Redis and etcd keys: a key lasts as long as the response to its client said, unless that
//! client ends it, and not much longer.
//!
//! A key of a session lasts as long as the session. Clients know when a key must be gone only while there are no faults, because
//! the cluster's clock stands still without a leader. During faults, keys with their own TTL are checked by the cluster's clock;
//! `key_sessions` checks the keys of sessions.

use super::{Evidence, Violation, seconds};
use crate::workload::{KeyHold, NameSet, SeenKey};

/// How long after a key's expiry a read may begin and still show it. This allows for the rate error and a tick of the leader's
/// clock.
const SHOWN_LATER_US: u64 = 100_000;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let keys = &case.gathered.keys;
    let mut found: Vec<String> = keys.holds.iter().filter_map(|hold| ended_early(case, hold)).collect();
    let too_long = keys.lives.iter().filter(|(_, life)| life.left_ms_max > life.ttl_ms);
    found.extend(
        too_long.map(|(of, life)| format!("{} ms remain of {of:?}, of {} ms", life.left_ms_max, life.ttl_ms)),
    );
    found.extend(shown_late(case));
    for (_, changes) in case.keys.iter() {
        for (place, (revision, key)) in changes.iter().enumerate() {
            let next = changes.get(place + 1).map(|(revision, _)| *revision);
            found.extend(key.as_ref().and_then(|key| kept_late(case, key, *revision, next)));
        }
    }
    found.into_iter().map(|text| Violation::new(text, &[])).collect()
}

fn ended_early(case: &Evidence<'_>, hold: &KeyHold) -> Option<String> {
    let until_us = case.gathered.keys.sure_until_us(hold);
    let mut within = case.gathered.keys.sightings.iter().filter(|seen| {
        hold.answered_us <= seen.during_us.start && seen.during_us.end < until_us && seen.denies(&hold.key)
    });
    let how = match within.next() {
        Some(seen) => format!("{} finds it gone at {:.3} s", seen.who, seconds(seen.during_us.end)),
        None => {
            let revision = case.revision_before(until_us)?;
            let there = case.keys.at(&NameSet::One(hold.key.name.clone()), revision);
            let is_gone = !there.iter().any(|key| key.fits(&hold.key));
            (is_gone && hold.answered_us < until_us).then(|| format!("it is gone at revision {revision}"))?
        }
    };
    Some(format!("{} is sure of {:?} until {:.3} s, and {how}", hold.who, hold.key, seconds(until_us)))
}

/// Reads in the time without faults that show a key after it should have expired.
fn shown_late(case: &Evidence<'_>) -> Vec<String> {
    let (keys, Some(well)) = (&case.gathered.keys, &case.gathered.well) else { return Vec::new() };
    let reads = keys.sightings.iter().filter(|seen| seen.during_us.end < well.end);
    let shown = reads.flat_map(|seen| seen.keys().iter().map(move |key| (seen, key)));
    let late = shown.filter_map(|(seen, key)| {
        let due_us = keys.life_of(key).filter(|life| life.asked_us > well.start)?.due_by_us()?;
        (seen.during_us.start > due_us + SHOWN_LATER_US).then(|| {
            let (began, due) = (seconds(seen.during_us.start), seconds(due_us));
            format!("{} asks at {began:.3} s and is shown {key:?}, which was due by {due:.3} s", seen.who)
        })
    });
    late.collect()
}

/// Reports a key that survived a whole log entry after it should have expired. `put` is the revision of its last put, and `next`
/// that of its next change.
fn kept_late(case: &Evidence<'_>, key: &SeenKey, put: u64, next: Option<u64>) -> Option<String> {
    let ttl_ms = case.gathered.keys.life_of(key).filter(|_| key.session.is_none())?.ttl_ms;
    let (committed, put_ms) = (case.committed, case.committed.time_ms(put)?);
    let next_ms = next.and_then(|next| committed.time_ms(next)).unwrap_or(u64::MAX);
    let between = (put..next.unwrap_or(committed.last)).map_while(|revision| committed.time_ms(revision));
    let late_ms = between.take_while(|at_ms| *at_ms < next_ms).find(|at_ms| {
        // A new leader extends a key by at most its full TTL.
        *at_ms > put_ms.max(case.watched.last_take_over_ms(*at_ms).unwrap_or(0)) + ttl_ms
    })?;
    Some(format!(
        "{key:?} was put for {ttl_ms} ms at cluster time {put_ms} ms, and is still there at {late_ms} ms"
    ))
}
