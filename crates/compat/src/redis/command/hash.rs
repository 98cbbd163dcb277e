//! The commands on hashes, in which Redisson keeps a holder and how often it has taken the lock.
//!
//! Fields and values alternate, in the order of their creation.

use super::counter::{float_sum, sum};
use super::{Collection, from_anywhere, is, picked};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::{float, integer};
use crate::redis::value::RedisType;
use bytes::Bytes;
use std::collections::BTreeSet;

struct Hash(Collection);

impl Hash {
    fn read(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Self> {
        Collection::read(draft, key, RedisType::Hash).map(Self)
    }

    fn pairs(&self) -> &[[Bytes; 2]] {
        self.0.parts.as_chunks().0
    }

    fn get(&self, field: &Bytes) -> Option<&Bytes> {
        self.pairs().iter().find(|[name, _]| name == field).map(|[_, value]| value)
    }

    fn set(&mut self, field: &Bytes, value: Bytes) {
        match self.0.parts.as_chunks_mut().0.iter_mut().find(|[name, _]| name == field) {
            Some([_, old]) => *old = value,
            None => self.0.parts.extend([field.clone(), value]),
        }
    }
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
    let old = hash.get(&words[1]).map_or(Ok(0), |old| integer(old));
    let new = sum(old.map_err(|_| CommandFault::mistake("hash value is not an integer"))?, by)?;
    hash.set(&words[1], new.to_string().into());
    hash.0.write(draft)?;
    Ok(RedisAnswer::Integer(new))
}

pub(super) fn increase_by_float(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let by = float(&words[2])?;
    if by.is_infinite() {
        return Err(CommandFault::mistake("value is NaN or Infinity"));
    }
    let mut hash = Hash::read(draft, &words[0])?;
    let old = hash.get(&words[1]).map_or(Ok(0.0), |old| float(old));
    let new = float_sum(old.map_err(|_| CommandFault::mistake("hash value is not a float"))?, by)?;
    hash.set(&words[1], new.clone());
    hash.0.write(draft)?;
    Ok(RedisAnswer::Text(new))
}

pub(super) fn delete(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (mut hash, fields) = (Hash::read(draft, &words[0])?, BTreeSet::from_iter(&words[1..]));
    let before = hash.pairs().len();
    hash.0.parts =
        hash.pairs().iter().filter(|[field, _]| !fields.contains(field)).flatten().cloned().collect();
    if hash.pairs().len() < before {
        hash.0.write(draft)?;
    }
    Ok(RedisAnswer::number(before - hash.pairs().len()))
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
    Ok(RedisAnswer::number(Hash::read(draft, &words[0])?.get(&words[1]).map_or(0, Bytes::len)))
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(Hash::read(draft, &words[0])?.pairs().len()))
}

pub(super) fn all(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::Map(RedisAnswer::texts(Hash::read(draft, &words[0])?.0.parts)))
}

pub(super) fn fields(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::List(RedisAnswer::texts(Hash::read(draft, &words[0])?.0.parts.into_iter().step_by(2))))
}

pub(super) fn values(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::List(RedisAnswer::texts(
        Hash::read(draft, &words[0])?.0.parts.into_iter().skip(1).step_by(2),
    )))
}

/// `HRANDFIELD key [count [WITHVALUES]]`
pub(super) fn pick(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let count = words.get(1).map(|word| integer(word)).transpose()?;
    let has_values = words
        .get(2)
        .map(|word| is(word, "withvalues").then_some(()).ok_or_else(CommandFault::syntax))
        .transpose()?
        .is_some();
    let pairs = Hash::read(draft, &words[0])?.pairs().to_vec();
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
    let before = hash.pairs().len();
    pairs.iter().for_each(|[field, value]| hash.set(field, value.clone()));
    hash.0.write(draft)?;
    Ok(hash.pairs().len() - before)
}
