//! The commands on keys, as functions over a [`KeyDraft`]: a view of the keys that only records changes.
//!
//! A command touches nothing but the draft, so it can safely run again.

mod counter;
mod expiry;
mod hash;
mod key;
mod list;
mod message;
mod scan;
mod set;
mod sorted;
mod string;
mod table;

pub(crate) use list::awaited;
pub(crate) use message::messages_of;
pub(crate) use scan::ScanOptions;
pub(crate) use sorted::{store_scores, stored as sorted_parts};
pub(crate) use table::KEY_COMMANDS;

use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::value::{RedisType, StoredParts, parts};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{KeyValue, ResourceName};
use std::ops::{Range, RangeInclusive};

/// A command's code. It takes the words after the command's name, whose number was checked against the table.
type Function = fn(&mut KeyDraft<'_>, &[Bytes]) -> CommandResult;

/// What a command may do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    Writes,
    /// It takes an element from the first of its keys that has one. Outside transactions it waits for one.
    Pops,
    /// As `Pops`, from its first key only.
    Moves,
    /// As `Pops`, with the timeout and the number of keys first.
    PopsCounted,
}

/// One row of the table.
pub(crate) struct KeyCommand {
    pub(crate) name: &'static str,
    pub(crate) effect: Effect,
    arguments: RangeInclusive<usize>,
    function: Function,
}

impl KeyCommand {
    pub(crate) fn named(name: &[u8]) -> Option<&'static Self> {
        let found = KEY_COMMANDS
            .binary_search_by(|command| command.name.bytes().cmp(name.iter().map(u8::to_ascii_lowercase)));
        KEY_COMMANDS.get(found.ok()?)
    }

    pub(crate) fn check(&self, arguments: &[Bytes]) -> CommandResult<()> {
        self.arguments
            .contains(&arguments.len())
            .then_some(())
            .ok_or_else(|| CommandFault::arguments(self.name))
    }

    pub(crate) fn run(&self, draft: &mut KeyDraft<'_>, arguments: &[Bytes]) -> CommandResult {
        self.check(arguments)?;
        draft.begin_command(arguments.len())?;
        draft.is_reading = self.effect == Effect::Reads;
        draft.footprint.does_more_than_extend |= !draft.is_reading && self.name != "pexpire";
        if self.name != "zincrby" {
            store_scores(draft)?;
        }
        (self.function)(draft, arguments)
    }
}

/// Whether a client's word is this one, in any case.
pub(crate) fn is(word: &[u8], expected: &str) -> bool {
    word.eq_ignore_ascii_case(expected.as_bytes())
}

/// A hash, a list, a set or a sorted set, as the parts in which it is stored. It is empty when no key has the name.
struct Collection {
    name: ResourceName,
    of: RedisType,
    parts: Vec<Bytes>,
}

impl Collection {
    fn read(draft: &mut KeyDraft<'_>, key: &[u8], of: RedisType) -> CommandResult<Self> {
        let (name, value) = Self::stored(draft, key, of)?;
        Ok(Self { name, of, parts: value.as_ref().map(parts).unwrap_or_default() })
    }

    /// Its name and its value, which isn't split into parts.
    fn stored(
        draft: &mut KeyDraft<'_>,
        key: &[u8],
        of: RedisType,
    ) -> CommandResult<(ResourceName, Option<KeyValue>)> {
        let name = draft.name(key)?;
        match draft.look(&name)? {
            None | Some(Occupant::Native(_)) => Ok((name, None)),
            Some(Occupant::Key(value)) if RedisType::of(&value) == of => {
                draft.count_work(value.as_bytes().len() * draft.passes)?;
                Ok((name, Some(value)))
            }
            Some(Occupant::Key(_)) => Err(CommandFault::wrong_type()),
        }
    }

    /// Stores a value without its first `count` parts. One script may remove all waiters of a queue this way.
    fn remove_first(
        draft: &mut KeyDraft<'_>,
        name: &ResourceName,
        value: &KeyValue,
        count: usize,
    ) -> CommandResult<()> {
        let mut rest = StoredParts(value.as_bytes());
        rest.nth(count - 1);
        if rest.0.is_empty() {
            return draft.delete(name);
        }
        draft.put(name, KeyValue::from_log(value.form(), rest.0).with_tag(value.tag()), KeyLife::Kept)
    }

    /// Stores it. An empty one is deleted, as in Redis.
    fn write(&self, draft: &mut KeyDraft<'_>) -> CommandResult<()> {
        if self.parts.is_empty() {
            return draft.delete(&self.name);
        }
        draft.put(&self.name, self.of.of_parts(&self.parts)?, KeyLife::Kept)
    }
}

/// The items, beginning at one that the time of the command selects. Commands that pick at random use it.
fn from_anywhere<T>(draft: &KeyDraft<'_>, mut items: Vec<T>) -> Vec<T> {
    let first = (draft.context.arrived.subsec_micros() as usize).checked_rem(items.len());
    items.rotate_left(first.unwrap_or(0));
    items
}

/// Up to `count` of the items. With a negative count they repeat until there are that many.
fn picked<T>(items: &[T], count: i64) -> impl Iterator<Item = &T> {
    let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    items.iter().cycle().take(if count < 0 { wanted } else { wanted.min(items.len()) })
}

/// The indexes from `first` to `last` among `length` items. A negative index counts from the end.
fn span(length: usize, first: i64, last: i64) -> Range<usize> {
    let end = i64::try_from(length).unwrap_or(i64::MAX);
    let absolute = |index: i64| if index < 0 { index + end } else { index };
    let within = |index: i64| usize::try_from(index).unwrap_or(0).min(length);
    let start = within(absolute(first));
    start..within(absolute(last).saturating_add(1)).max(start)
}
