//! Scripts: the subset of Lua that lock scripts use.
//!
//! A script always ends, within limits on steps, depth and text. It either means what it means in Redis, or is refused. A full
//! Lua interpreter would put C code behind an open port, and locks need no functions, libraries or nested tables.

mod cache;
mod evaluate;
mod lex;
mod parse;
mod syntax;
#[cfg(test)]
mod tests;
mod value;

pub(crate) use cache::{OwnScripts, ScriptCache};

use crate::redis::command::integer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{SCRIPT_BYTES_MAX, TEXT_BYTES_MAX};
use bytes::Bytes;

/// A parsed script, which uses only the supported subset of Lua.
#[derive(Debug)]
pub(crate) struct LuaScript {
    text: Bytes,
    body: Vec<syntax::LuaStatement>,
    /// How many variables it has, with `KEYS` and `ARGV`.
    variables: usize,
}

impl LuaScript {
    pub(crate) fn parse(text: &Bytes) -> CommandResult<Self> {
        if text.len() > SCRIPT_BYTES_MAX {
            return Err(CommandFault::refused(format_args!(
                "the script has {} bytes: expected at most {SCRIPT_BYTES_MAX}",
                text.len()
            )));
        }
        let (body, variables) = parse::parse(lex::tokens(text)?)?;
        Ok(Self { text: text.clone(), body, variables })
    }

    pub(crate) fn run(&self, draft: &mut KeyDraft<'_>, input: &ScriptInput) -> CommandResult {
        // SELECT in a script lasts until its end.
        let database = draft.database;
        let answer = evaluate::run(self, draft, input);
        draft.database = database;
        answer
    }
}

/// `KEYS` and `ARGV`.
#[derive(Debug)]
pub(crate) struct ScriptInput {
    keys: Vec<Bytes>,
    arguments: Vec<Bytes>,
}

impl ScriptInput {
    /// Splits the words after `count`, the number of keys, into `KEYS` and `ARGV`.
    pub(crate) fn parse(count: &[u8], words: &[Bytes]) -> CommandResult<Self> {
        let count = usize::try_from(integer(count)?);
        let count = count.map_err(|_| CommandFault::mistake("Number of keys can't be negative"))?;
        let Some((keys, arguments)) = words.split_at_checked(count) else {
            return Err(CommandFault::mistake("Number of keys can't be greater than number of args"));
        };
        words.iter().try_for_each(|word| check_text(word.len()))?;
        Ok(Self { keys: keys.to_vec(), arguments: arguments.to_vec() })
    }
}

fn check_text(bytes: usize) -> CommandResult<()> {
    if bytes > TEXT_BYTES_MAX {
        return Err(CommandFault::refused(format_args!(
            "a text in a script has {bytes} bytes: expected at most {TEXT_BYTES_MAX}"
        )));
    }
    Ok(())
}

/// The error for a script that can't be parsed at this line.
fn unreadable(line: usize, what: impl std::fmt::Display) -> CommandFault {
    CommandFault::refused(format_args!("line {line} of the script: {what}"))
}
