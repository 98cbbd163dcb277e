//! The commands on hashes, in which Redisson keeps a holder and how often it has taken the lock.
//!
//! Fields and values alternate, in the order of their creation.

use super::counter::{float_sum, sum};
use super::{Collection, from_anywhere, is, picked};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::{float, integer};
use crate::redis::value::{RedisType, StoredParts, push_part};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::ResourceName;
use std::ops::Range;

/// A hash in its stored form. A read lock has a field for each of its readers, so a command on one field doesn't split them all.
struct Hash {
    name: ResourceName,
    bytes: Vec<u8>,
}

impl Hash {
    fn read(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Self> {
        let (name, value) = Collection::stored(draft, key, RedisType::Hash)?;
        Ok(Self { name, bytes: value.map(|value| value.as_bytes().to_vec()).unwrap_or_default() })
    }

    /// Where a field and its value are stored, and that value.
    fn find(&self, field: &[u8]) -> Option<(Range<usize>, &[u8])> {
        let mut rest = StoredParts(&self.bytes);
        loop {
            let start = self.bytes.len() - rest.0.len();
            let (name, value) = rest.next().zip(rest.next())?;
            if name == field {
                return Some((start..self.bytes.len() - rest.0.len(), value));
            }
        }
    }

    fn get(&self, field: &[u8]) -> Option<&[u8]> {
        self.find(field).map(|(_, value)| value)
    }

    /// Returns whether the field is new.
    fn set(&mut self, field: &[u8], value: &[u8]) -> CommandResult<bool> {
        let mut pair = Vec::new();
        [field, value].iter().try_for_each(|part| push_part(&mut pair, part))?;
        let (old, end) = (self.find(field).map(|(place, _)| place), self.bytes.len());
        self.bytes.splice(old.clone().unwrap_or(end..end), pair);
        Ok(old.is_none())
    }

    /// Stores it. An empty one is deleted, as in Redis.
    fn write(&self, draft: &mut KeyDraft<'_>) -> CommandResult<()> {
        if self.bytes.is_empty() {
            return draft.delete(&self.name);
        }
        draft.put(&self.name, RedisType::Hash.of_stored_parts(&self.bytes)?, KeyLife::Kept)
    }
}

/// The fields and values of a hash, in turn.
fn parts(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Vec<Bytes>> {
    Collection::read(draft, key, RedisType::Hash).map(|hash| hash.parts)
}

pub(super) fn set(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_pairs(draft, words, "hset").map(RedisAnswer::number)
}

pub(super) fn set_many(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_pairs(draft, words, "hmset").map(|_| RedisAnswer::OK)
}

pub(super) fn set_new(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    if Hash::read(draft, &words[0])?.get(&words[1]).is_some() {
        return Ok(RedisAnswer::Integer(0));
    }
    set(draft, words)
}

pub(super) fn increase(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let by = integer(&words[2])?;
    let mut hash = Hash::read(draft, &words[0])?;
    let old = hash.get(&words[1]).map_or(Ok(0), integer);
    let new = sum(old.map_err(|_| CommandFault::mistake("hash value is not an integer"))?, by)?;
    hash.set(&words[1], new.to_string().as_bytes())?;
    hash.write(draft)?;
    Ok(RedisAnswer::Integer(new))
}

pub(super) fn increase_by_float(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let by = float(&words[2])?;
    if by.is_infinite() {
        return Err(CommandFault::mistake("value is NaN or Infinity"));
    }
    let mut hash = Hash::read(draft, &words[0])?;
    let old = hash.get(&words[1]).map_or(Ok(0.0), float);
    let new = float_sum(old.map_err(|_| CommandFault::mistake("hash value is not a float"))?, by)?;
    hash.set(&words[1], &new)?;
    hash.write(draft)?;
    Ok(RedisAnswer::Text(new))
}

pub(super) fn delete(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (mut hash, mut deleted) = (Hash::read(draft, &words[0])?, 0_usize);
    for field in &words[1..] {
        if let Some((place, _)) = hash.find(field) {
            hash.bytes.drain(place);
            deleted += 1;
        }
    }
    if deleted > 0 {
        hash.write(draft)?;
    }
    Ok(RedisAnswer::number(deleted))
}

pub(super) fn get(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (name, hash) = Collection::stored(draft, &words[0], RedisType::Hash)?;
    // Redisson's read and write locks take a name without this field for free. With it they wait.
    if words[1] == "mode"
        && let Some(Occupant::Native(holder)) = draft.look(&name)?
    {
        return Ok(RedisAnswer::text(holder.as_bytes()));
    }
    Ok(RedisAnswer::text_or_nil(hash.as_ref().and_then(|hash| draft.search.find(hash, &words[1]))))
}

pub(super) fn get_many(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let hash = Hash::read(draft, &words[0])?;
    let values = words[1..].iter().map(|field| draft.count_answer(RedisAnswer::text_or_nil(hash.get(field))));
    values.collect::<CommandResult<_>>().map(RedisAnswer::List)
}

pub(super) fn exists(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(Hash::read(draft, &words[0])?.get(&words[1]).is_some()))
}

pub(super) fn value_length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(Hash::read(draft, &words[0])?.get(&words[1]).map_or(0, <[u8]>::len)))
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(StoredParts(&Hash::read(draft, &words[0])?.bytes).count() / 2))
}

pub(super) fn all(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::Map(RedisAnswer::texts(parts(draft, &words[0])?)))
}

pub(super) fn fields(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::List(RedisAnswer::texts(parts(draft, &words[0])?.into_iter().step_by(2))))
}

pub(super) fn values(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::List(RedisAnswer::texts(parts(draft, &words[0])?.into_iter().skip(1).step_by(2))))
}

/// `HRANDFIELD key [count [WITHVALUES]]`
pub(super) fn pick(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let count = words.get(1).map(|word| integer(word)).transpose()?;
    let has_values = words
        .get(2)
        .map(|word| is(word, "withvalues").then_some(()).ok_or_else(CommandFault::syntax))
        .transpose()?
        .is_some();
    let pairs = parts(draft, &words[0])?.as_chunks::<2>().0.to_vec();
    let pairs = from_anywhere(draft, pairs);
    let Some(count) = count else {
        return Ok(RedisAnswer::text_or_nil(pairs.first().map(|[field, _]| field)));
    };
    let items = picked(&pairs, count).flat_map(|pair| &pair[..=usize::from(has_values)]);
    let items = items
        .map(|item| draft.count_answer(RedisAnswer::Text(item.clone())))
        .collect::<CommandResult<_>>()?;
    Ok(if has_values { RedisAnswer::Pairs(items) } else { RedisAnswer::List(items) })
}

/// Returns the number of new fields.
fn set_pairs(draft: &mut KeyDraft<'_>, words: &[Bytes], command: &str) -> CommandResult<usize> {
    let (pairs, []) = words[1..].as_chunks::<2>() else { return Err(CommandFault::arguments(command)) };
    let mut hash = Hash::read(draft, &words[0])?;
    let mut added = 0;
    for [field, value] in pairs {
        added += usize::from(hash.set(field, value)?);
    }
    hash.write(draft)?;
    Ok(added)
}
