//! The table of the commands on keys, as functions over a [`KeyDraft`]: a view of the keys that only records changes.
//!
//! A command touches nothing but the draft, so it can safely run again.

mod hash;
mod key;
mod list;
mod string;

use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{KeyValue, ResourceName, ValueForm};
use std::ops::RangeInclusive;

/// A command's code. It takes the words after the command's name, whose number was checked against the table.
type Function = fn(&mut KeyDraft<'_>, &[Bytes]) -> CommandResult;

/// One row of the table.
pub(crate) struct KeyCommand {
    pub(crate) name: &'static str,
    arguments: RangeInclusive<usize>,
    function: Function,
}

const fn row(name: &'static str, arguments: RangeInclusive<usize>, function: Function) -> KeyCommand {
    KeyCommand { name, arguments, function }
}

const ANY: usize = usize::MAX;

/// Every command that may stand in a script, or between `MULTI` and `EXEC`.
pub(crate) static KEY_COMMANDS: &[KeyCommand] = &[
    row("set", 2..=ANY, string::set),
    row("get", 1..=1, string::get),
    row("setnx", 2..=2, string::setnx),
    row("setex", 3..=3, string::setex),
    row("psetex", 3..=3, string::psetex),
    row("getset", 2..=2, string::getset),
    row("getdel", 1..=1, string::getdel),
    row("del", 1..=ANY, key::delete),
    row("unlink", 1..=ANY, key::delete),
    row("exists", 1..=ANY, key::exists),
    row("type", 1..=1, key::form),
    row("ttl", 1..=1, key::ttl),
    row("pttl", 1..=1, key::pttl),
    row("expire", 2..=ANY, key::expire),
    row("pexpire", 2..=ANY, key::pexpire),
    row("persist", 1..=1, key::persist),
    row("kunci.token", 2..=2, key::token),
    row("hset", 3..=ANY, hash::set),
    row("hincrby", 3..=3, hash::increase),
    row("hdel", 2..=ANY, hash::delete),
    row("hget", 2..=2, hash::get),
    row("hexists", 2..=2, hash::exists),
    row("hlen", 1..=1, hash::length),
    row("hgetall", 1..=1, hash::all),
    row("lpush", 2..=ANY, list::push_front),
    row("rpush", 2..=ANY, list::push_back),
    row("lpop", 1..=1, list::pop),
    row("llen", 1..=1, list::length),
    row("publish", 2..=2, list::publish),
    row("ping", 0..=1, |_, words| Ok(words.first().map_or(RedisAnswer::status("PONG"), RedisAnswer::text))),
    row("echo", 1..=1, |_, words| Ok(RedisAnswer::text(&words[0]))),
];

pub(crate) use list::pop_first;

impl KeyCommand {
    pub(crate) fn named(name: &[u8]) -> Option<&'static Self> {
        KEY_COMMANDS.iter().find(|command| is(name, command.name))
    }

    pub(crate) fn check(&self, arguments: &[Bytes]) -> CommandResult<()> {
        self.arguments
            .contains(&arguments.len())
            .then_some(())
            .ok_or_else(|| CommandFault::arguments(self.name))
    }

    pub(crate) fn run(&self, draft: &mut KeyDraft<'_>, arguments: &[Bytes]) -> CommandResult {
        self.check(arguments)?;
        (self.function)(draft, arguments)
    }
}

/// Whether a client's word is this one, in any case.
pub(crate) fn is(word: &[u8], expected: &str) -> bool {
    word.eq_ignore_ascii_case(expected.as_bytes())
}

/// Parses an integer as Redis does: only the canonical spelling is accepted.
pub(crate) fn integer(word: &[u8]) -> CommandResult<i64> {
    let number = str::from_utf8(word).ok().and_then(|text| text.parse::<i64>().ok());
    let number = number.filter(|number| number.to_string().as_bytes() == word);
    number.ok_or_else(|| CommandFault::mistake("value is not an integer or out of range"))
}

/// The unit of a time in a command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeUnit {
    Seconds,
    Milliseconds,
}

impl TimeUnit {
    fn ms(self, word: &[u8], command: &str) -> CommandResult<i64> {
        let factor = if self == Self::Seconds { 1_000 } else { 1 };
        integer(word)?.checked_mul(factor).ok_or_else(|| invalid_life(command))
    }
}

fn invalid_life(command: &str) -> CommandFault {
    CommandFault::mistake(format_args!("invalid expire time in '{command}' command"))
}

fn value(form: ValueForm, bytes: &[u8]) -> CommandResult<KeyValue> {
    KeyValue::new(form, bytes).map_err(CommandFault::refused)
}

/// The parts of a hash (fields and values) or of a list (elements); empty when no key has the name.
fn read_parts(draft: &mut KeyDraft<'_>, name: &ResourceName, form: ValueForm) -> CommandResult<Vec<Bytes>> {
    match draft.look(name)? {
        None | Some(Occupant::Native(_)) => Ok(Vec::new()),
        Some(Occupant::Key(value)) if value.form() == form => Ok(parts(&value)),
        Some(Occupant::Key(_)) => Err(CommandFault::wrong_type()),
    }
}

/// Splits a stored value into parts: each is a length of two bytes, little-endian, and its bytes. Values are in the replicated
/// log, so this format can't change.
fn parts(value: &KeyValue) -> Vec<Bytes> {
    let (mut rest, mut parts) = (value.as_bytes(), Vec::new());
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((part, after)) = after.split_at_checked(u16::from_le_bytes(*length).into())
    {
        parts.push(Bytes::copy_from_slice(part));
        rest = after;
    }
    parts
}

/// Writes a hash or a list. An empty one is deleted, as in Redis.
fn write_parts(
    draft: &mut KeyDraft<'_>,
    name: &ResourceName,
    form: ValueForm,
    parts: &[Bytes],
) -> CommandResult<()> {
    if parts.is_empty() {
        return draft.delete(name);
    }
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend(u16::try_from(part.len()).unwrap_or(u16::MAX).to_le_bytes());
        bytes.extend_from_slice(part);
        if bytes.len() > KeyValue::BYTES_MAX {
            break;
        }
    }
    draft.put(name, value(form, &bytes)?, KeyLife::Kept)
}
