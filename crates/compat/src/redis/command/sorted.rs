//! The commands on sorted sets, in which semaphores and fair locks keep their holders and waiters, each with a deadline.
//!
//! Each member is followed by its score in 8 bytes. They are stored by score, and those of equal score by their bytes.

pub(super) mod combine;
pub(super) mod range;

use super::list::{End, awaited_keys};
use super::{Collection, is};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::{count, float};
use crate::redis::value::{RedisType, StoredParts};
use bytes::Bytes;
use kunci_types::ResourceName;
use std::collections::BTreeSet;

/// A member and its score, which is never NaN.
pub(super) type Scored = (Bytes, f64);

struct SortedSet {
    name: ResourceName,
    members: Vec<Scored>,
}

impl SortedSet {
    fn read(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Self> {
        let Collection { name, parts, .. } = Collection::read(draft, key, RedisType::SortedSet)?;
        Ok(Self { name, members: scored(&parts) })
    }

    fn position(&self, member: &[u8]) -> Option<usize> {
        self.members.iter().position(|(own, _)| own == member)
    }

    fn score(&self, member: &[u8]) -> RedisAnswer {
        self.position(member).map_or(RedisAnswer::Nil, |at| RedisAnswer::Double(self.members[at].1))
    }

    fn write(self, draft: &mut KeyDraft<'_>) -> CommandResult<()> {
        Collection { name: self.name, of: RedisType::SortedSet, parts: stored(self.members) }.write(draft)
    }
}

/// The members that these parts store.
pub(super) fn scored(parts: &[Bytes]) -> Vec<Scored> {
    let pairs = parts.as_chunks().0.iter();
    pairs.map(|[member, score]| (member.clone(), score_of(score))).collect()
}

fn score_of(part: &[u8]) -> f64 {
    part.first_chunk().map_or(0.0, |bits| f64::from_le_bytes(*bits))
}

pub(crate) fn stored(mut members: Vec<Scored>) -> Vec<Bytes> {
    // Adding 0 turns -0 into 0, which `total_cmp` would tell apart.
    members.sort_by(|(one, low), (other, high)| {
        (low + 0.0).total_cmp(&(high + 0.0)).then_with(|| one.cmp(other))
    });
    members
        .into_iter()
        .flat_map(|(member, score)| [member, Bytes::copy_from_slice(&score.to_le_bytes())])
        .collect()
}

fn with_scores(members: impl IntoIterator<Item = Scored>) -> Vec<RedisAnswer> {
    members
        .into_iter()
        .flat_map(|(member, score)| [RedisAnswer::Text(member), RedisAnswer::Double(score)])
        .collect()
}

/// The options of `ZADD`, and the words after them.
fn add_options(mut words: &[Bytes]) -> CommandResult<([bool; 6], &[[Bytes; 2]])> {
    let mut given = [false; 6];
    while let Some((word, rest)) = words.split_first()
        && let Some(at) = ["nx", "xx", "gt", "lt", "ch", "incr"].iter().position(|option| is(word, option))
    {
        (given[at], words) = (true, rest);
    }
    let (pairs @ [_, ..], []) = words.as_chunks() else { return Err(CommandFault::syntax()) };
    let conflict = match given {
        [true, true, ..] => "XX and NX options at the same time are not compatible",
        [nx, _, gt, lt, ..] if (nx && (gt || lt)) || (gt && lt) => {
            "GT, LT, and/or NX options at the same time are not compatible"
        }
        [.., true] if pairs.len() > 1 => "INCR option supports a single increment-element pair",
        _ => return Ok((given, pairs)),
    };
    Err(CommandFault::mistake(conflict))
}

/// `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member …`
pub(super) fn add(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let ([only_new, only_old, only_up, only_down, counts_changes, increases], pairs) =
        add_options(&words[1..])?;
    let scores = pairs.iter().map(|[score, _]| float(score)).collect::<CommandResult<Vec<_>>>()?;
    let mut set = SortedSet::read(draft, &words[0])?;
    let (mut added, mut changed, mut last) = (0, 0, None);
    for ([_, member], given) in pairs.iter().zip(scores) {
        match set.position(member) {
            None if !only_old => {
                set.members.push((member.clone(), given));
                (added, last) = (added + 1, Some(given));
            }
            Some(at) if !only_new => {
                let old = set.members[at].1;
                let new = if increases { old + given } else { given };
                if new.is_nan() {
                    return Err(CommandFault::mistake("resulting score is not a number (NaN)"));
                }
                if !(only_up && new <= old || only_down && new >= old) {
                    changed += i64::from(new != old);
                    (set.members[at].1, last) = (new, Some(new));
                }
            }
            None | Some(_) => {}
        }
    }
    if added + changed > 0 {
        set.write(draft)?;
    }
    Ok(match increases {
        true => last.map_or(RedisAnswer::Nil, RedisAnswer::Double),
        false => RedisAnswer::Integer(if counts_changes { added + changed } else { added }),
    })
}

/// `ZINCRBY`. Redisson's fair lock calls it for each waiter at each grant, so a script sorts and stores the set only once.
pub(super) fn increase(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (by, name) = (float(&words[1])?, draft.name(&words[0])?);
    if let Some((_, scores)) = draft.rescored.as_mut().filter(|(open, _)| *open == name)
        && let Some(score) = scores.get_mut(&words[2]).filter(|_| by.is_finite())
    {
        *score += by;
        return Ok(RedisAnswer::Double(*score));
    }
    store_scores(draft)?;
    let answer =
        add(draft, &[words[0].clone(), Bytes::from_static(b"incr"), words[1].clone(), words[2].clone()])?;
    if draft.is_in_script && draft.footprint.written.contains_key(&name) {
        draft.rescored = Some((name, SortedSet::read(draft, &words[0])?.members.into_iter().collect()));
    }
    Ok(answer)
}

/// Stores the scores that [`increase`] has changed.
pub(crate) fn store_scores(draft: &mut KeyDraft<'_>) -> CommandResult<()> {
    let Some((name, scores)) = draft.rescored.take() else { return Ok(()) };
    SortedSet { name, members: scores.into_iter().collect() }.write(draft)
}

pub(super) fn remove(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    if let [key, member] = words
        && let (name, Some(set)) = Collection::stored(draft, key, RedisType::SortedSet)?
        && StoredParts(set.as_bytes()).next() == Some(&member[..])
    {
        return Collection::remove_first(draft, &name, &set, 2).map(|()| RedisAnswer::Integer(1));
    }
    let (mut set, named) = (SortedSet::read(draft, &words[0])?, BTreeSet::from_iter(&words[1..]));
    let removed = set.members.extract_if(.., |(member, _)| named.contains(member)).count();
    if removed > 0 {
        set.write(draft)?;
    }
    Ok(RedisAnswer::number(removed))
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(SortedSet::read(draft, &words[0])?.members.len()))
}

pub(super) fn score(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (_, set) = Collection::stored(draft, &words[0], RedisType::SortedSet)?;
    let score = set.as_ref().and_then(|set| draft.search.find(set, &words[1]));
    Ok(score.map_or(RedisAnswer::Nil, |score| RedisAnswer::Double(score_of(score))))
}

pub(super) fn scores(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let set = SortedSet::read(draft, &words[0])?;
    Ok(RedisAnswer::List(words[1..].iter().map(|member| set.score(member)).collect()))
}

pub(super) fn rank(draft: &mut KeyDraft<'_>, words: &[Bytes], from: End) -> CommandResult {
    let set = SortedSet::read(draft, &words[0])?;
    let rank =
        set.position(&words[1]).map(|at| if from == End::Left { at } else { set.members.len() - 1 - at });
    Ok(rank.map_or(RedisAnswer::Nil, RedisAnswer::number))
}

/// `ZPOPMIN` and `ZPOPMAX`.
pub(super) fn pop(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    match words {
        [key] => take(draft, key, end, 1).map(RedisAnswer::List),
        [key, wanted] => take(draft, key, end, count(wanted)?).map(RedisAnswer::Pairs),
        _ => Err(CommandFault::syntax()),
    }
}

/// `BZPOPMIN` and `BZPOPMAX` without the wait.
pub(super) fn pop_any(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    for key in awaited_keys(words)? {
        let taken = take(draft, key, end, 1)?;
        if !taken.is_empty() {
            return Ok(RedisAnswer::List([vec![RedisAnswer::Text(key.clone())], taken].concat()));
        }
    }
    Ok(RedisAnswer::NilList)
}

fn take(draft: &mut KeyDraft<'_>, key: &[u8], end: End, count: usize) -> CommandResult<Vec<RedisAnswer>> {
    let mut set = SortedSet::read(draft, key)?;
    let taken = end.take(&mut set.members, count);
    if !taken.is_empty() {
        draft.record_pop(key)?;
        set.write(draft)?;
    }
    Ok(with_scores(taken))
}
