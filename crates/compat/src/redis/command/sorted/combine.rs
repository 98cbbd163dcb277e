//! `ZINTERSTORE` and `ZUNIONSTORE`, with which a fair semaphore drops the holders that have timed out.

use super::{Scored, SortedSet, stored};
use crate::redis::answer::RedisAnswer;
use crate::redis::command::set::check_combined;
use crate::redis::command::{Collection, is};
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::{float, integer};
use crate::redis::value::RedisType;
use bytes::Bytes;
use kunci_core::key::KeyLife;
use std::collections::BTreeMap;

/// Which members the result has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::redis::command) enum Kept {
    InAll,
    InAny,
}

type Aggregate = fn(f64, f64) -> f64;

/// `destination count key … [WEIGHTS weight …] [AGGREGATE SUM | MIN | MAX]`
pub(in crate::redis::command) fn store(
    draft: &mut KeyDraft<'_>,
    words: &[Bytes],
    kept: Kept,
) -> CommandResult {
    let Ok(count @ 1..) = usize::try_from(integer(&words[1])?) else {
        let command = if kept == Kept::InAll { "zinterstore" } else { "zunionstore" };
        return Err(CommandFault::mistake(format_args!(
            "at least 1 input key is needed for '{command}' command"
        )));
    };
    let (keys, options) = words[2..].split_at_checked(count).ok_or_else(CommandFault::syntax)?;
    check_combined(keys)?;
    let sources = keys.iter().map(|key| members(draft, key)).collect::<CommandResult<Vec<_>>>()?;
    let (weights, aggregate) = parse_options(options, count)?;
    let or_zero = |score: f64| if score.is_nan() { 0.0 } else { score };
    let mut all = BTreeMap::<Bytes, (f64, usize)>::new();
    for (members, weight) in sources.into_iter().zip(weights) {
        for (member, score) in members {
            let score = or_zero(score * weight);
            let known = all.entry(member).and_modify(|(total, _)| *total = or_zero(aggregate(*total, score)));
            known.or_insert((score, 0)).1 += 1;
        }
    }
    all.retain(|_, (_, times)| kept == Kept::InAny || *times == count);
    let (name, length) = (draft.name(&words[0])?, all.len());
    let parts = stored(all.into_iter().map(|(member, (score, _))| (member, score)).collect());
    draft.put_or_delete(
        &name,
        RedisType::SortedSet.of_parts(&parts)?,
        (length > 0).then_some(KeyLife::Endless),
    )?;
    Ok(RedisAnswer::number(length))
}

/// The members of a sorted set, or those of a set with the score 1.
fn members(draft: &mut KeyDraft<'_>, key: &[u8]) -> CommandResult<Vec<Scored>> {
    match Collection::read(draft, key, RedisType::Set) {
        Ok(set) => Ok(set.parts.into_iter().map(|member| (member, 1.0)).collect()),
        Err(_) => Ok(SortedSet::read(draft, key)?.members),
    }
}

fn parse_options(mut options: &[Bytes], count: usize) -> CommandResult<(Vec<f64>, Aggregate)> {
    let sum: Aggregate = |one, other| one + other;
    let (mut weights, mut aggregate) = (vec![1.0; count], sum);
    while let [option, rest @ ..] = options {
        options = match (rest.split_at_checked(count), rest) {
            (Some((given, rest)), _) if is(option, "weights") => {
                let given = given.iter().map(|weight| float(weight)).collect::<CommandResult<_>>();
                weights = given.map_err(|_| CommandFault::mistake("weight value is not a float"))?;
                rest
            }
            (_, [how, rest @ ..]) if is(option, "aggregate") => {
                let known = [("sum", sum), ("min", f64::min), ("max", f64::max)]
                    .into_iter()
                    .find(|(name, _)| is(how, name));
                aggregate = known.ok_or_else(CommandFault::syntax)?.1;
                rest
            }
            _ => return Err(CommandFault::syntax()),
        };
    }
    Ok((weights, aggregate))
}
