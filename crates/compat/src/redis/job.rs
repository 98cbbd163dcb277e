//! A job is what a client wants done in one atomic step: a command, a script, or everything between `MULTI` and `EXEC`.
//!
//! This module also decides whether the writes before an error are kept.

use crate::redis::answer::RedisAnswer;
use crate::redis::command::KeyCommand;
use crate::redis::draft::{Footprint, KeyDraft, NameSource, RunContext};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::script::{LuaScript, ScriptInput};
use bytes::Bytes;
use kunci_types::{ResourceName, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The answer of one job, and what it read and wrote.
pub(crate) type Run = (RedisAnswer, Footprint);

/// One atomic step. It may run any number of times before one run counts.
#[derive(Clone)]
pub(crate) enum KeyJob {
    Command(&'static KeyCommand, Vec<Bytes>),
    Script(Arc<LuaScript>, ScriptInput),
    Exec {
        /// Each name of `WATCH`, with the revision of its last change at that time.
        watched: BTreeMap<ResourceName, u64>,
        /// Those that had no key, each with a revision up to which it has got none.
        absent: BTreeMap<ResourceName, Revision>,
        jobs: Vec<Self>,
    },
    /// An error that is already known, and has to be sent in order.
    Failed(CommandFault),
}

impl KeyJob {
    /// What the job would answer and do, if the names were as `source` has them, and those in `hidden` free.
    pub(crate) fn run(
        &self,
        source: &mut dyn NameSource,
        context: RunContext<'_>,
        hidden: &[ResourceName],
    ) -> Run {
        let mut draft = KeyDraft::new(source, context, hidden);
        let answer = self.on(&mut draft);
        match (draft.check_long_names().and(answer), draft.into_footprint()) {
            (Ok(answer), footprint) => (answer, footprint),
            (Err(fault @ CommandFault::Mistake(_)), footprint) => (fault.into(), footprint),
            (Err(fault @ CommandFault::Refused(_)), footprint) => (fault.into(), footprint.without_writes()),
        }
    }

    /// `KEYS[1]`, which lock libraries use for the lock.
    pub(crate) fn first_key_of_script(&self) -> Option<&Bytes> {
        if let Self::Script(_, input) = self { input.keys().first() } else { None }
    }

    /// The watched names that had no key, if there are any.
    pub(crate) fn absent_watched(&self) -> Option<&BTreeMap<ResourceName, Revision>> {
        if let Self::Exec { absent, .. } = self { Some(absent).filter(|all| !all.is_empty()) } else { None }
    }

    /// Whether the client has sent `value` as one of the job's words.
    pub(crate) fn mentions(&self, value: &[u8]) -> bool {
        match self {
            Self::Command(_, words) => words.iter().any(|word| word == value),
            Self::Script(_, input) => input.arguments().iter().any(|word| word == value),
            Self::Exec { jobs, .. } => jobs.iter().any(|job| job.mentions(value)),
            Self::Failed(_) => false,
        }
    }

    fn on(&self, draft: &mut KeyDraft<'_>) -> CommandResult {
        match self {
            Self::Command(command, arguments) => command.run(draft, arguments),
            Self::Script(script, input) => script.run(draft, input),
            Self::Failed(fault) => Err(fault.clone()),
            Self::Exec { watched, jobs, .. } => {
                for (name, changed) in watched {
                    if draft.revision(name)? != *changed {
                        return Ok(RedisAnswer::NilList);
                    }
                }
                let answers = jobs.iter().map(|job| {
                    let earlier_bytes = draft.answer_bytes;
                    let answer = match job.on(draft) {
                        Err(mistake @ CommandFault::Mistake(_)) => mistake.into(),
                        other => other?,
                    };
                    draft.answer_bytes = earlier_bytes;
                    draft.count_answer(answer)
                });
                Ok(RedisAnswer::List(answers.collect::<CommandResult<_>>()?))
            }
        }
    }
}
