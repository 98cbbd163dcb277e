//! The commands on sets. Members are stored in the order of their bytes.

use super::{Collection, Function, from_anywhere, picked};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::COMBINED_MAX;
use crate::redis::number::{count, integer};
use crate::redis::value::RedisType;
use bytes::Bytes;
use kunci_core::key::KeyLife;
use std::collections::BTreeSet;

pub(super) fn add(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    change(draft, &words[0], |members| members.extend(words[1..].iter().cloned())).map(RedisAnswer::number)
}

pub(super) fn remove(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let removed = BTreeSet::from_iter(&words[1..]);
    change(draft, &words[0], |members| members.retain(|member| !removed.contains(member)))
        .map(RedisAnswer::number)
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(members(draft, &words[0])?.len()))
}

pub(super) fn contains(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(members(draft, &words[0])?.contains(&words[1])))
}

pub(super) fn contains_each(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let members = members(draft, &words[0])?;
    let each = words[1..].iter().map(|member| RedisAnswer::number(members.binary_search(member).is_ok()));
    Ok(RedisAnswer::List(each.collect()))
}

pub(super) fn move_member(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let source = members(draft, &words[0])?;
    if !source.is_empty() {
        members(draft, &words[1])?;
    }
    let is_there = source.contains(&words[2]);
    if is_there && words[0] != words[1] {
        draft.record_pop(&words[0])?;
        remove(draft, &[words[0].clone(), words[2].clone()])?;
        add(draft, &words[1..])?;
    }
    Ok(RedisAnswer::number(is_there))
}

pub(super) fn pop(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let count = words.get(1).map(|word| count(word)).transpose()?;
    let members = members(draft, &words[0])?;
    let mut taken = from_anywhere(draft, members);
    taken.truncate(count.unwrap_or(1));
    if !taken.is_empty() {
        draft.record_pop(&words[0])?;
    }
    remove(draft, &[&words[..1], &taken].concat())?;
    Ok(if count.is_some() {
        RedisAnswer::Set(RedisAnswer::texts(taken))
    } else {
        RedisAnswer::text_or_nil(taken.first())
    })
}

/// `SRANDMEMBER`: with a negative count, members repeat.
pub(super) fn pick(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let count = words.get(1).map(|word| integer(word)).transpose()?;
    let members = members(draft, &words[0])?;
    let members = from_anywhere(draft, members);
    let Some(count) = count else { return Ok(RedisAnswer::text_or_nil(members.first())) };
    let picked = picked(&members, count).map(|member| draft.count_answer(RedisAnswer::Text(member.clone())));
    picked.collect::<CommandResult<_>>().map(RedisAnswer::List)
}

pub(super) fn union(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    combine(draft, words, Extend::extend)
}

pub(super) fn intersection(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    combine(draft, words, |all, other| all.retain(|member| other.binary_search(member).is_ok()))
}

pub(super) fn difference(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    combine(draft, words, |all, other| all.retain(|member| other.binary_search(member).is_err()))
}

/// `SUNIONSTORE`, `SINTERSTORE` and `SDIFFSTORE`: stores what `read` answers for the keys after the first.
pub(super) fn store(draft: &mut KeyDraft<'_>, words: &[Bytes], read: Function) -> CommandResult {
    let RedisAnswer::Set(members) = read(draft, &words[1..])? else { return Err(CommandFault::syntax()) };
    let parts = members
        .into_iter()
        .filter_map(|member| if let RedisAnswer::Text(bytes) = member { Some(bytes) } else { None });
    let (name, parts) = (draft.name(&words[0])?, Vec::from_iter(parts));
    draft.put_or_delete(
        &name,
        RedisType::Set.of_parts(&parts)?,
        (!parts.is_empty()).then_some(KeyLife::Endless),
    )?;
    Ok(RedisAnswer::number(parts.len()))
}

/// Refuses a command that would combine too many sets or sorted sets.
pub(super) fn check_combined(keys: &[Bytes]) -> CommandResult<()> {
    if keys.len() > COMBINED_MAX {
        return Err(CommandFault::refused(format_args!(
            "the command combines {} keys: expected at most {COMBINED_MAX}",
            keys.len()
        )));
    }
    Ok(())
}

fn combine(
    draft: &mut KeyDraft<'_>,
    keys: &[Bytes],
    with: fn(&mut BTreeSet<Bytes>, Vec<Bytes>),
) -> CommandResult {
    check_combined(keys)?;
    let mut all = BTreeSet::from_iter(members(draft, &keys[0])?);
    for key in &keys[1..] {
        with(&mut all, members(draft, key)?);
    }
    Ok(RedisAnswer::Set(RedisAnswer::texts(all)))
}

fn members(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Vec<Bytes>> {
    Ok(Collection::read(draft, key, RedisType::Set)?.parts)
}

/// Adds or removes members, and returns how many.
fn change(
    draft: &mut KeyDraft<'_>,
    key: &[u8],
    change: impl FnOnce(&mut BTreeSet<Bytes>),
) -> CommandResult<usize> {
    let mut set = Collection::read(draft, key, RedisType::Set)?;
    let (before, mut members) = (set.parts.len(), BTreeSet::from_iter(set.parts));
    change(&mut members);
    set.parts = members.into_iter().collect();
    if set.parts.len() != before {
        set.write(draft)?;
    }
    Ok(set.parts.len().abs_diff(before))
}
