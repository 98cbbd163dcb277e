//! The properties of imports and token floors. The operator checks `import_once` itself: a finished import stays finished.
//!
//! The states of names come from the committed events. `key_reads` and `znode_reads` check that clients see those states.

use super::key_tokens::{self, ReceivedToken};
use super::{Evidence, Violation, seconds};
use crate::workload::{ImportCopy, NameSet, RecordedImport, SeenKey, ZnodeHeard};
use kunci_core::event::ResourceChange;
use kunci_oracle::AskedScope;
use std::ops::Range;

/// No client is answered about the names of an unfinished import, and an aborted import leaves nothing.
pub(super) fn unseen(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = Vec::new();
    for import in &case.gathered.keys.imports.all {
        let mut closed = closed_revisions(case, import);
        found.extend(closed.iter().flat_map(|revisions| answers_within(case, import, revisions)));
        // The last closure of a finished import has ended with its finish, and all others with an abort.
        if import.finished.is_some() {
            closed.pop();
        }
        for Range { end, .. } in
            closed.into_iter().filter(|revisions| case.committed.is_whole(0, revisions.end))
        {
            let (keys, znodes) = contents(case, import, end);
            if !keys.is_empty() || !znodes.is_empty() {
                found.push(format!("an abort leaves {keys:?} and {znodes:?} at revision {end}"));
            }
        }
    }
    violations(found)
}

/// A finished import opens its names with exactly the records of its last run, apart from the keys whose time is over.
pub(super) fn whole(case: &Evidence<'_>) -> Vec<Violation> {
    violations(finished(case).filter_map(|(import, copy)| {
        let opened = closed_revisions(case, import).pop()?.end;
        if !case.committed.is_whole(0, opened) {
            return None;
        }
        let (keys, znodes) = contents(case, import, opened);
        let is_left = |key: &&SeenKey| keys.iter().any(|there| there.fits(key));
        let has_expired = |key: &SeenKey| expiry(case, key).is_some_and(|revision| revision < opened);
        let copied = || copy.keys.iter().map(|(key, _)| key);
        let is_whole = copied().filter(is_left).count() == keys.len()
            && copied().all(|key| is_left(&key) || has_expired(key))
            && znodes.iter().copied().eq(&copy.znodes);
        (!is_whole).then(|| format!("revision {opened} opens {keys:?} and {znodes:?}: expected {copy:?}"))
    }))
}

/// Nobody is granted an imported lock while its holder from the old server may rely on it, and its key doesn't expire meanwhile.
pub(super) fn one_holder(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = Vec::new();
    for (import, copy) in finished(case) {
        for (key, until_us) in copy.keys.iter().filter(|(_, until_us)| *until_us < u64::MAX) {
            let holder = format!("the holder of {key:?} relies on it until {:.3} s", seconds(*until_us));
            let early = grants_after(case, import, copy, key).filter(|answered_us| answered_us < until_us);
            found.extend(
                early.map(|at_us| format!("{holder}, and a rival has it at {:.3} s", seconds(at_us))),
            );
            let last = case.revision_before(*until_us);
            let expired = expiry(case, key).filter(|revision| Some(*revision) <= last);
            found.extend(
                expired.map(|revision| format!("{holder}, and it has expired at revision {revision}")),
            );
        }
    }
    violations(found)
}

/// An imported counter, and the sequence numbers under an imported znode, go on above those of the old server.
pub(super) fn counts_on(case: &Evidence<'_>) -> Vec<Violation> {
    violations(finished(case).filter_map(|(import, copy)| {
        let number = import.numbers.iter().find(|number| **number < copy.next_number)?;
        Some(format!(
            "a client gets {number} under {}: expected at least {}",
            import.prefix, copy.next_number
        ))
    }))
}

/// A request that begins after a raise was acknowledged gets a token above the floor, on any name.
pub(super) fn token_floor(case: &Evidence<'_>) -> Vec<Violation> {
    let keys = &case.gathered.keys;
    if keys.imports.floors.is_empty() {
        return Vec::new();
    }
    let of_rival = keys.imports.all.iter().flat_map(|import| &import.leases).map(|lease| ReceivedToken {
        who: format!("the rival for {}", lease.name),
        token: lease.token,
        asked_us: lease.asked_us,
        answered_us: lease.answered_us,
    });
    let of_keys = keys.holds.iter().filter_map(key_tokens::of_key);
    let all = of_rival.chain(of_keys).chain(case.calls().iter().filter_map(key_tokens::of_lease));
    violations(all.filter_map(|ReceivedToken { who, token, asked_us, .. }| {
        let (_, floor) =
            keys.imports.floors.iter().find(|(at_us, floor)| *at_us < asked_us && token <= *floor)?;
        Some(format!(
            "{who} asks at {:.3} s, after a raise to {floor}, and gets token {token}",
            seconds(asked_us)
        ))
    }))
}

/// How often a client was granted a lock that had been imported with its holder.
pub(super) fn later_grants(case: &Evidence<'_>) -> u64 {
    let of_import = |(import, copy): (_, &ImportCopy)| {
        copy.keys.iter().map(|(key, _)| grants_after(case, import, copy, key).count() as u64).sum::<u64>()
    };
    finished(case).map(of_import).sum()
}

fn violations(texts: impl IntoIterator<Item = String>) -> Vec<Violation> {
    texts.into_iter().map(|text| Violation::new(text, &[])).collect()
}

fn finished<'a>(case: &Evidence<'a>) -> impl Iterator<Item = (&'a RecordedImport, &'a ImportCopy)> {
    case.gathered.keys.imports.all.iter().filter_map(|import| Some((import, import.finished.as_ref()?)))
}

/// The revisions at which an import was unfinished, from each closure of its names to the end of that closure.
fn closed_revisions(case: &Evidence<'_>, import: &RecordedImport) -> Vec<Range<u64>> {
    let (mut all, mut current) = (Vec::new(), None);
    for (revision, (id, scope)) in &case.committed.closures {
        match (scope, current) {
            (Some(AskedScope::Prefix(prefix)), None) if *prefix == import.prefix => {
                current = Some((id, *revision));
            }
            (None, Some((own, since))) if own == id => {
                all.push(since..*revision);
                current = None;
            }
            _ => {}
        }
    }
    all.extend(current.map(|(_, since)| since..u64::MAX));
    all
}

/// The answers about the names of an import that were certainly given at one of these revisions.
fn answers_within(case: &Evidence<'_>, import: &RecordedImport, revisions: &Range<u64>) -> Vec<String> {
    let is_within = |revision: u64| revisions.contains(&revision) && case.committed.is_whole(0, revision);
    let of_keys = case.gathered.keys.sightings.iter().filter(|seen| {
        let (NameSet::One(name) | NameSet::Prefix(name)) = &seen.names;
        let ends = [seen.during_us.start, seen.during_us.end + 1];
        name.starts_with(&import.prefix)
            && ends
                .into_iter()
                .all(|at_us| seen.revision.or(case.revision_before(at_us)).is_some_and(is_within))
    });
    let top = top_of(import);
    let of_znodes = case.gathered.keys.znodes.heard.values().flatten().filter(|heard| {
        matches!(heard, ZnodeHeard::Response { zxid, read: Some((path, _)), .. } if *path == top && is_within(*zxid))
    });
    let answers = of_keys.map(|seen| format!("{seen:?}")).chain(of_znodes.map(|heard| format!("{heard:?}")));
    answers
        .map(|answer| format!("{answer} is answered while the import is unfinished, in {revisions:?}"))
        .collect()
}

fn top_of(import: &RecordedImport) -> String {
    format!("/{}", import.prefix.trim_end_matches('/'))
}

/// The keys and the znodes that the names of an import have at a revision.
fn contents<'a>(
    case: &Evidence<'a>,
    import: &RecordedImport,
    revision: u64,
) -> (Vec<&'a SeenKey>, Vec<&'a String>) {
    let (top, below) = (top_of(import), format!("/{}", import.prefix));
    let znodes = case
        .znodes
        .paths(&top, revision)
        .into_iter()
        .filter(|path| **path == top || path.starts_with(&below));
    (case.keys.at(&NameSet::Prefix(import.prefix.clone()), revision), znodes.collect())
}

/// The revision at which a copied key first expired. Its value is that of only one run.
fn expiry(case: &Evidence<'_>, key: &SeenKey) -> Option<u64> {
    let (revision, _) = case.committed.iter().find(|(_, event)| {
        matches!(event.change, ResourceChange::Expired { .. })
            && event.resource == key.name
            && event.key.as_ref().is_some_and(|(value, _)| *value == key.value)
    })?;
    Some(revision)
}

/// When clients learned that they have the name of a copied key. Only requests from after the beginning of its run count.
fn grants_after<'a>(
    case: &Evidence<'a>,
    import: &'a RecordedImport,
    copy: &'a ImportCopy,
    key: &'a SeenKey,
) -> impl Iterator<Item = u64> {
    let holds = case.gathered.keys.holds.iter().map(|hold| (&hold.lock, hold.asked_us, hold.answered_us));
    let leases = import.leases.iter().map(|lease| (&lease.name, lease.asked_us, lease.answered_us));
    let later =
        holds.chain(leases).filter(|(name, asked_us, _)| **name == key.name && *asked_us > copy.began_us);
    later.map(|(.., answered_us)| answered_us)
}
