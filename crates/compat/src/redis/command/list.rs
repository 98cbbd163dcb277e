//! The commands on lists, which lock clients use as queues of waiters and to wake a waiter.

use super::key::no_such_key;
use super::{Collection, Effect, is, span};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::{count, float, integer};
use crate::redis::value::{RedisType, StoredParts};
use bytes::Bytes;
use std::time::Duration;

/// A longer timeout means no timeout.
const WAIT_SECONDS_MAX: f64 = 1e8;

/// One end of a list or a sorted set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Left,
    Right,
}

impl End {
    fn parse(word: &[u8]) -> CommandResult<Self> {
        let end = [("left", Self::Left), ("right", Self::Right)].into_iter().find(|(name, _)| is(word, name));
        end.map(|(_, end)| end).ok_or_else(CommandFault::syntax)
    }

    /// Removes up to `count` items at this end, and returns them with the outermost first.
    pub(super) fn take<T>(self, items: &mut Vec<T>, count: usize) -> Vec<T> {
        match self {
            Self::Left => items.drain(..count.min(items.len())).collect(),
            Self::Right => items.drain(items.len().saturating_sub(count)..).rev().collect(),
        }
    }
}

/// The keys for which a command waits, and for how long.
pub(crate) fn awaited(effect: Effect, words: &[Bytes]) -> CommandResult<(&[Bytes], Option<Duration>)> {
    match (effect, words) {
        (Effect::PopsCounted, [first, rest @ ..]) => Ok((counted_keys(rest)?.0, timeout(first)?)),
        (Effect::Moves, [_, .., last]) => Ok((&words[..1], timeout(last)?)),
        (_, [keys @ .., last]) => Ok((keys, timeout(last)?)),
        (_, []) => Err(CommandFault::syntax()),
    }
}

/// `None` for no limit.
fn timeout(word: &[u8]) -> CommandResult<Option<Duration>> {
    match float(word).ok().filter(|seconds| seconds.is_finite()) {
        None => Err(CommandFault::mistake("timeout is not a float or out of range")),
        Some(..0.0) => Err(CommandFault::mistake("timeout is negative")),
        Some(0.0 | WAIT_SECONDS_MAX..) => Ok(None),
        Some(seconds) => Ok(Some(Duration::from_secs_f64(seconds))),
    }
}

pub(super) fn push(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    let (mut list, new) = (read(draft, &words[0])?, words[1..].iter().cloned());
    match end {
        End::Left => list.parts = new.rev().chain(list.parts).collect(),
        End::Right => list.parts.extend(new),
    }
    list.write(draft)?;
    Ok(RedisAnswer::number(list.parts.len()))
}

pub(super) fn push_existing(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    if read(draft, &words[0])?.parts.is_empty() {
        Ok(RedisAnswer::Integer(0))
    } else {
        push(draft, words, end)
    }
}

pub(super) fn pop(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    let count = words.get(1).map(|word| count(word)).transpose()?;
    if (end, count) == (End::Left, None)
        && let (name, Some(list)) = Collection::stored(draft, &words[0], RedisType::List)?
    {
        Collection::remove_first(draft, &name, &list, 1)?;
        return Ok(RedisAnswer::text_or_nil(StoredParts(list.as_bytes()).next()));
    }
    let mut list = read(draft, &words[0])?;
    if list.parts.is_empty() {
        return Ok(if count.is_some() { RedisAnswer::NilList } else { RedisAnswer::Nil });
    }
    let taken = end.take(&mut list.parts, count.unwrap_or(1));
    if !taken.is_empty() {
        list.write(draft)?;
    }
    Ok(if count.is_some() {
        RedisAnswer::List(RedisAnswer::texts(taken))
    } else {
        RedisAnswer::text_or_nil(taken.first())
    })
}

/// `BLPOP` and `BRPOP` without the wait: answers the first key that has an element, and that element.
pub(super) fn pop_any(draft: &mut KeyDraft<'_>, words: &[Bytes], end: End) -> CommandResult {
    for key in awaited_keys(words)? {
        if let element @ RedisAnswer::Text(_) = pop(draft, std::slice::from_ref(key), end)? {
            return Ok(RedisAnswer::List(vec![RedisAnswer::Text(key.clone()), element]));
        }
    }
    Ok(RedisAnswer::NilList)
}

/// The words of a waiting command before its timeout, which must be valid.
pub(super) fn awaited_keys(words: &[Bytes]) -> CommandResult<&[Bytes]> {
    Ok(awaited(Effect::Pops, words)?.0)
}

/// `LMPOP count key … LEFT | RIGHT [COUNT count]`
pub(super) fn pop_many(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (keys, options) = counted_keys(words)?;
    let (end, count) = match options {
        [end] => (end, Bytes::from_static(b"1")),
        [end, option, count] if is(option, "count") => {
            (end, positive(count, "count").map(|_| count.clone())?)
        }
        _ => return Err(CommandFault::syntax()),
    };
    let end = End::parse(end)?;
    for key in keys {
        if let elements @ RedisAnswer::List(_) = pop(draft, &[key.clone(), count.clone()], end)? {
            return Ok(RedisAnswer::List(vec![RedisAnswer::Text(key.clone()), elements]));
        }
    }
    Ok(RedisAnswer::NilList)
}

/// `BLMPOP` without the wait.
pub(super) fn pop_many_waiting(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    timeout(&words[0])?;
    pop_many(draft, &words[1..])
}

/// Splits words that begin with a number of keys into those keys and the rest.
fn counted_keys(words: &[Bytes]) -> CommandResult<(&[Bytes], &[Bytes])> {
    words[1..].split_at_checked(positive(&words[0], "numkeys")?).ok_or_else(CommandFault::syntax)
}

fn positive(word: &[u8], what: &str) -> CommandResult<usize> {
    let number = count(word).ok().filter(|number| *number > 0);
    number.ok_or_else(|| CommandFault::mistake(format_args!("{what} should be greater than 0")))
}

/// `LMOVE`
pub(super) fn move_element(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    move_between(draft, words, [End::parse(&words[2])?, End::parse(&words[3])?])
}

/// `BLMOVE` without the wait.
pub(super) fn move_waiting(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    move_element(draft, awaited_keys(words)?)
}

/// `RPOPLPUSH`
pub(super) fn rotate(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    move_between(draft, words, [End::Right, End::Left])
}

/// `BRPOPLPUSH` without the wait.
pub(super) fn rotate_waiting(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    rotate(draft, awaited_keys(words)?)
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(read(draft, &words[0])?.parts.len()))
}

pub(super) fn index(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (_, Some(list)) = Collection::stored(draft, &words[0], RedisType::List)? else {
        return Ok(RedisAnswer::Nil);
    };
    let (index, elements) = (integer(&words[1])?, || StoredParts(list.as_bytes()));
    let at = usize::try_from(index).ok().or_else(|| span(elements().count(), index, index).next());
    Ok(RedisAnswer::text_or_nil(at.and_then(|at| elements().nth(at))))
}

pub(super) fn range(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (first, last) = (integer(&words[1])?, integer(&words[2])?);
    let mut list = read(draft, &words[0])?.parts;
    Ok(RedisAnswer::List(RedisAnswer::texts(list.drain(span(list.len(), first, last)))))
}

pub(super) fn set(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let mut list =
        Some(read(draft, &words[0])?).filter(|list| !list.parts.is_empty()).ok_or_else(no_such_key)?;
    let index = integer(&words[1])?;
    let at = span(list.parts.len(), index, index)
        .next()
        .ok_or_else(|| CommandFault::mistake("index out of range"))?;
    list.parts[at] = words[2].clone();
    list.write(draft).map(|()| RedisAnswer::OK)
}

pub(super) fn trim(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (first, last) = (integer(&words[1])?, integer(&words[2])?);
    let mut list = read(draft, &words[0])?;
    let kept = span(list.parts.len(), first, last);
    if kept.len() < list.parts.len() {
        list.parts = list.parts[kept].to_vec();
        list.write(draft)?;
    }
    Ok(RedisAnswer::OK)
}

pub(super) fn insert(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let offset =
        ["before", "after"].iter().position(|side| is(&words[1], side)).ok_or_else(CommandFault::syntax)?;
    let mut list = read(draft, &words[0])?;
    let Some(at) = list.parts.iter().position(|element| *element == words[2]) else {
        return Ok(RedisAnswer::Integer(if list.parts.is_empty() { 0 } else { -1 }));
    };
    list.parts.insert(at + offset, words[3].clone());
    list.write(draft)?;
    Ok(RedisAnswer::number(list.parts.len()))
}

/// `LREM`: a negative count removes from the right, and 0 removes all.
pub(super) fn remove(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let count = integer(&words[1])?;
    let mut list = read(draft, &words[0])?;
    let mut found: Vec<usize> = (0..list.parts.len()).filter(|at| list.parts[*at] == words[2]).collect();
    let end = if count < 0 { End::Right } else { End::Left };
    let mut removed = end.take(&mut found, zero_is_all(count));
    removed.sort_unstable();
    if !removed.is_empty() {
        let kept = list.parts.into_iter().enumerate().filter(|(at, _)| removed.binary_search(at).is_err());
        list.parts = kept.map(|(_, element)| element).collect();
        list.write(draft)?;
    }
    Ok(RedisAnswer::number(removed.len()))
}

/// `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`
pub(super) fn position(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (options, []) = words[2..].as_chunks::<2>() else { return Err(CommandFault::syntax()) };
    let (mut rank, mut count, mut searched) = (1, None, usize::MAX);
    for [option, number] in options {
        let limit = |what| {
            let limit = integer(number).ok().filter(|limit| *limit >= 0);
            limit
                .map(zero_is_all)
                .ok_or_else(|| CommandFault::mistake(format_args!("{what} can't be negative")))
        };
        match option.to_ascii_lowercase().as_slice() {
            b"rank" => rank = integer(number)?,
            b"count" => count = Some(limit("COUNT")?),
            b"maxlen" => searched = limit("MAXLEN")?,
            _ => return Err(CommandFault::syntax()),
        }
    }
    if rank == 0 {
        return Err(CommandFault::mistake("RANK can't be zero: 1 is the first match, and -1 the last"));
    }
    let list = read(draft, &words[0])?.parts;
    let places = if rank < 0 { End::Right } else { End::Left }.take(&mut (0..list.len()).collect(), searched);
    let found = places.into_iter().filter(|at| list[*at] == words[1]).skip(zero_is_all(rank) - 1);
    let mut found = found.map(RedisAnswer::number);
    Ok(match count {
        Some(count) => RedisAnswer::List(found.take(count).collect()),
        None => found.next().unwrap_or(RedisAnswer::Nil),
    })
}

fn read(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Collection> {
    Collection::read(draft, key, RedisType::List)
}

fn move_between(draft: &mut KeyDraft<'_>, words: &[Bytes], [from, to]: [End; 2]) -> CommandResult {
    let mut source = read(draft, &words[0])?;
    let Some(element) = from.take(&mut source.parts, 1).pop() else { return Ok(RedisAnswer::Nil) };
    // A list that only moves its one element must not be deleted in between, or it would lose its TTL.
    if read(draft, &words[1])?.name != source.name || !source.parts.is_empty() {
        source.write(draft)?;
        push(draft, &[words[1].clone(), element.clone()], to)?;
    }
    Ok(RedisAnswer::Text(element))
}

/// The size of a count whose sign only gives a direction.
fn zero_is_all(count: i64) -> usize {
    usize::try_from(count.unsigned_abs()).ok().filter(|count| *count > 0).unwrap_or(usize::MAX)
}
