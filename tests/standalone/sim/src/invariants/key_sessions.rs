//! An etcd session and its keys end together. Once a client was told that its session is over, no key of it is left. No session
//! ends early, and no key expires while its session lasts.
//!
//! This holds during faults too. `key_life` checks that the keys of a session last as long as it does.

use super::{Evidence, Violation, seconds};
use crate::workload::{LifeOf, NameSet, PromisedLife, Sighting};
use kunci_core::event::ResourceChange;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let sessions = case.gathered.keys.lives.iter().filter_map(|(of, life)| match of {
        LifeOf::Session(id) => Some((*id, life)),
        LifeOf::Value(_) => None,
    });
    let faults = sessions.flat_map(|(id, life)| {
        let faults = [over_early(life), key_is_left(case, id, life), outlives_a_key(case, id, life)];
        faults.into_iter().flatten().map(move |fault| format!("session {id:x} {fault}"))
    });
    faults.map(|text| Violation::new(text, &[])).collect()
}

fn over_early(life: &PromisedLife) -> Option<String> {
    let (over_us, until_us) = (life.notified_over_us?, life.sure_until_us.min(life.ending_us));
    (over_us < until_us)
        .then(|| format!("is over at {:.3} s, and lasts until {:.3} s", seconds(over_us), seconds(until_us)))
}

fn key_is_left(case: &Evidence<'_>, id: u64, life: &PromisedLife) -> Option<String> {
    let over_us = life.notified_over_us?;
    let later = case.gathered.keys.sightings.iter().filter(|seen| seen.during_us.start >= over_us);
    let committed =
        case.revision_before(over_us + 1).map(|at| case.keys.at(&NameSet::Prefix(String::new()), at));
    let mut left = later.flat_map(Sighting::keys).chain(committed.unwrap_or_default());
    let key = left.find(|key| key.session == Some(id))?;
    Some(format!("is over at {:.3} s, and {key:?} is there afterwards", seconds(over_us)))
}

fn outlives_a_key(case: &Evidence<'_>, id: u64, life: &PromisedLife) -> Option<String> {
    let until_us = life.sure_until_us.min(life.ending_us);
    let until = case.revision_before(until_us)?;
    let (revision, event) = case.committed.iter().take_while(|(revision, _)| *revision <= until).find(|(_, event)| {
        matches!((&event.change, &event.key), (ResourceChange::Expired { .. }, Some((_, Some(of)))) if *of == id)
    })?;
    Some(format!(
        "lasts until {:.3} s, and time ended {} before, at revision {revision}",
        seconds(until_us),
        event.resource
    ))
}
