//! Tells a taken permit from a returned one, for semaphores in a list, a set or a number. A closure refuses only the first.
//!
//! A semaphore counts either its free permits or its taken ones. Its first step shows which, because that step takes a permit.

use crate::redis::draft::{Footprint, NameSource, NameState};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::names::is_channel;
use crate::redis::number::float;
use crate::redis::value::{RedisType, member_count};
use kunci_core::key::{KeyLife, ValueTag};
use kunci_types::{KeyValue, ResourceName};

/// Whether a change of a key takes a permit. `after` is `None` for a delete.
pub fn takes_permit(before: &KeyValue, after: Option<&KeyValue>) -> bool {
    let has_more = |a, b| count(a) > count(b);
    match after {
        None => is_list(before) && !counts_taken(before),
        Some(after) if !is_list(after) && !is_counted(after) => false,
        Some(after) if counts_taken(after) => has_more(after, before),
        Some(after) => has_more(before, after),
    }
}

/// Whether a value is a Redis list. Sets and sorted sets are stored in the same form.
pub fn is_list(value: &KeyValue) -> bool {
    RedisType::of(value) == RedisType::List
}

/// Refuses a job that pops a member of a closed set or sorted set, unless it releases a lock and tidies up its waiters.
pub(crate) fn check_pops(
    footprint: &Footprint,
    is_closed: impl Fn(&ResourceName) -> bool,
) -> CommandResult<()> {
    match footprint.popped.iter().find(|name| footprint.released.is_empty() && is_closed(name)) {
        Some(name) => Err(CommandFault::refused(format_args!("{name} is closed, and hands out no member"))),
        None => Ok(()),
    }
}

/// Tags the numbers and lists of one job that count taken permits, and lets a returned permit make a closed list anew.
pub(crate) fn tag_permits(
    footprint: &mut Footprint,
    source: &mut dyn NameSource,
    is_closed: impl Fn(&ResourceName) -> bool,
) {
    if !footprint.written.values().flatten().any(|(value, _)| is_list(value) || is_counted(value)) {
        return;
    }
    let mut before =
        |name: &ResourceName| match footprint.looked.contains_key(name).then(|| source.state(name)) {
            Some(NameState::Held(key)) => Some(key.value),
            Some(NameState::Free | NameState::Blocked { .. }) | None => None,
        };
    let wakes_waiters = footprint.written.keys().any(is_channel);
    let pops_free_permit = footprint.written.iter().any(|(name, after)| {
        before(name).is_some_and(|list| {
            is_list(&list)
                && !counts_taken(&list)
                && takes_permit(&list, after.as_ref().map(|(value, _)| value))
        })
    });
    for (name, after) in footprint.written.iter_mut().filter(|(name, _)| !is_channel(name)) {
        let Some((value, life)) = after.as_mut().filter(|(value, _)| is_list(value) || is_counted(value))
        else {
            continue;
        };
        let tag = match before(name) {
            Some(old) if counts_taken(&old) => ValueTag::TAKEN_PERMITS,
            Some(_) if is_list(value) => continue,
            // As `RPOPLPUSH free taken` does.
            None if is_list(value) && pops_free_permit => ValueTag::TAKEN_PERMITS,
            // The list of free permits is gone while all are taken.
            None if is_list(value) && !matches!(life, KeyLife::For(_)) && is_closed(name) => ValueTag::EXEMPT,
            None if is_list(value) => continue,
            // A release wakes the waiters, also one that gives a semaphore its first permits.
            old if wakes_waiters || !has_only_grown(old.as_ref(), value) => continue,
            _ => ValueTag::TAKEN_PERMITS,
        };
        *value = ValueTag::of(value).with(tag).on(value.clone());
    }
}

/// Whether a number is counted up, and was never counted down.
fn has_only_grown(before: Option<&KeyValue>, after: &KeyValue) -> bool {
    let is_first_step =
        before.is_none_or(|old| !is_counted(old) || ValueTag::of(old).has(ValueTag::ONLY_GROWS));
    is_first_step && count(after) > before.map_or(0.0, count)
}

fn is_counted(value: &KeyValue) -> bool {
    ValueTag::of(value).has(ValueTag::COUNTER)
}

fn counts_taken(value: &KeyValue) -> bool {
    (is_list(value) || is_counted(value)) && ValueTag::of(value).has(ValueTag::TAKEN_PERMITS)
}

/// The length of a list, or the value of a number.
fn count(value: &KeyValue) -> f64 {
    if is_list(value) { member_count(value) as f64 } else { float(value.as_bytes()).unwrap_or_default() }
}
