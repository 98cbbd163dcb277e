//! The commands on hashes, in which Redisson keeps a holder and how often it has taken the lock.
//!
//! A hash is stored in the value of one key, and must fit there. Fields and values alternate, in the order of their creation.

use super::{integer, read_parts, write_parts};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;
use kunci_types::{ResourceName, ValueForm};

/// One hash.
struct HashFields {
    name: ResourceName,
    pairs: Vec<[Bytes; 2]>,
}

impl HashFields {
    fn read(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Self> {
        let name = draft.name(key)?;
        let pairs = read_parts(draft, &name, ValueForm::Hash)?.as_chunks().0.to_vec();
        Ok(Self { name, pairs })
    }

    fn get(&self, field: &Bytes) -> Option<&Bytes> {
        self.pairs.iter().find(|[name, _]| name == field).map(|[_, value]| value)
    }

    fn set(&mut self, field: &Bytes, value: Bytes) {
        match self.pairs.iter_mut().find(|[name, _]| name == field) {
            Some([_, old]) => *old = value,
            None => self.pairs.push([field.clone(), value]),
        }
    }

    fn write(&self, draft: &mut KeyDraft<'_>) -> CommandResult<()> {
        write_parts(draft, &self.name, ValueForm::Hash, self.pairs.as_flattened())
    }
}

pub(super) fn set(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (pairs, []) = words[1..].as_chunks::<2>() else { return Err(CommandFault::arguments("hset")) };
    let mut hash = HashFields::read(draft, &words[0])?;
    let before = hash.pairs.len();
    pairs.iter().for_each(|[field, value]| hash.set(field, value.clone()));
    hash.write(draft)?;
    Ok(RedisAnswer::number(hash.pairs.len() - before))
}

pub(super) fn increase(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let by = integer(&words[2])?;
    let mut hash = HashFields::read(draft, &words[0])?;
    let old = hash.get(&words[1]).map_or(Ok(0), |old| integer(old));
    let old = old.map_err(|_| CommandFault::mistake("hash value is not an integer"))?;
    let new =
        old.checked_add(by).ok_or_else(|| CommandFault::mistake("increment or decrement would overflow"))?;
    hash.set(&words[1], new.to_string().into());
    hash.write(draft)?;
    Ok(RedisAnswer::Integer(new))
}

pub(super) fn delete(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let mut hash = HashFields::read(draft, &words[0])?;
    let before = hash.pairs.len();
    hash.pairs.retain(|[field, _]| !words[1..].contains(field));
    if hash.pairs.len() < before {
        hash.write(draft)?;
    }
    Ok(RedisAnswer::number(before - hash.pairs.len()))
}

pub(super) fn get(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::text_or_nil(HashFields::read(draft, &words[0])?.get(&words[1])))
}

pub(super) fn exists(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(HashFields::read(draft, &words[0])?.get(&words[1]).is_some()))
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(HashFields::read(draft, &words[0])?.pairs.len()))
}

pub(super) fn all(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let pairs = HashFields::read(draft, &words[0])?.pairs;
    Ok(RedisAnswer::Map(pairs.into_iter().flatten().map(RedisAnswer::Text).collect()))
}
