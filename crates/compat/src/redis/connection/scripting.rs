//! Parses `EVAL`, `EVALSHA` and `SCRIPT`. A script to run becomes a job.

use super::RedisConnection;
use crate::redis::answer::RedisAnswer;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::job::KeyJob;
use crate::redis::script::{ScriptAccess, ScriptInput};
use bytes::Bytes;

impl RedisConnection {
    pub(super) fn eval(&mut self, words: &mut Vec<Bytes>, access: ScriptAccess) -> CommandResult<KeyJob> {
        let (text, input) = script_and_input("eval", words, access)?;
        Ok(KeyJob::Script(self.scripts.load(&text)?.0, input))
    }

    pub(super) fn eval_by_hash(&self, words: &mut Vec<Bytes>, access: ScriptAccess) -> CommandResult<KeyJob> {
        let (hash, input) = script_and_input("evalsha", words, access)?;
        Ok(match self.scripts.get(&hash) {
            Some(script) => KeyJob::Script(script, input),
            None => {
                KeyJob::Failed(CommandFault::Mistake("NOSCRIPT No matching script. Please use EVAL.".into()))
            }
        })
    }

    pub(super) fn about_scripts(&mut self, word: &[u8], rest: &[Bytes]) -> CommandResult {
        match (word.to_ascii_lowercase().as_slice(), rest) {
            (b"load", [text]) => Ok(RedisAnswer::text(self.scripts.load(text)?.1)),
            (b"exists", [_, ..]) => Ok(RedisAnswer::List(
                rest.iter().map(|hash| RedisAnswer::number(self.scripts.get(hash).is_some())).collect(),
            )),
            (b"flush", [] | [_]) => {
                self.check_flush()?;
                self.scripts.flush();
                Ok(RedisAnswer::OK)
            }
            // No script runs long enough to be killed.
            (b"kill", []) => Err(CommandFault::Mistake("NOTBUSY No scripts in execution right now.".into())),
            _ => Err(CommandFault::unknown("subcommand", word)),
        }
    }
}

fn script_and_input(
    command: &'static str,
    words: &mut Vec<Bytes>,
    access: ScriptAccess,
) -> CommandResult<(Bytes, ScriptInput)> {
    if words.len() < 2 {
        return Err(CommandFault::arguments(command));
    }
    Ok((words.remove(0), ScriptInput::parse(std::mem::take(words), access)?))
}
