//! A draft: the keys as one command sees them, with the changes that it would make.
//!
//! The draft records what a run read and wrote, so that one transaction can check the reads and do the writes.
//!
//! A run is one execution of a command or script.

use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{NAMES_MAX, STEPS_MAX};
use crate::redis::names::RedisDatabase;
use kunci_core::key::{KeyLife, KeyOperation, KeySelection, KeyView, Put, ViewOf};
use kunci_types::{FencingToken, KeyValue, ResourceName, Ttl, ValueForm};
use std::collections::{BTreeMap, BTreeSet};

/// What is under a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameState {
    Free,
    /// A key, or a lease.
    Held(KeyView),
    /// No key can be created, as during a lock-delay. Redis has no such state, so the name looks held.
    Blocked {
        /// The code of the error, such as `lock_delay`.
        code: &'static str,
        remaining_ms: u64,
    },
}

impl NameState {
    /// The revision of its last change, for a transaction's compare; 0 if there is no key or lease.
    pub(crate) fn changed(&self) -> u64 {
        match self {
            Self::Held(key) => key.changed.get(),
            Self::Free | Self::Blocked { .. } => 0,
        }
    }
}

/// Where a draft gets the state of names. Each name keeps its state while the draft lasts.
pub(crate) trait NameSource {
    /// The state, or a guess at it.
    fn state(&mut self, name: &ResourceName) -> NameState;
    /// The state, if it is certain.
    fn fact(&self, name: &ResourceName) -> Option<&NameState>;
}

/// What a command finds under a name that isn't free.
pub(crate) enum Occupant {
    Key(KeyValue),
    /// A lease or a block such as a lock-delay, with the text that `GET` shows. It has no hash fields and no list elements.
    Native(KeyValue),
}

/// What a run read and wrote.
#[derive(Debug, Default)]
pub(crate) struct Footprint {
    /// Each name that it looked at, with the revision of its last change.
    pub(crate) looked: BTreeMap<ResourceName, u64>,
    /// What each name that it wrote ends as; `None` when it is deleted.
    pub(crate) written: BTreeMap<ResourceName, Option<(KeyValue, KeyLife)>>,
    /// The written names whose key is replaced by another holder's, which must get a new fencing token.
    pub(crate) replaced: BTreeSet<ResourceName>,
    /// Whether it looked at a remaining time, which no compare can check.
    pub(crate) is_timed: bool,
}

impl Footprint {
    /// The same footprint, without its writes.
    pub(crate) fn without_writes(self) -> Self {
        Self { looked: self.looked, is_timed: self.is_timed, ..Self::default() }
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = KeyOperation> {
        let delete = |name: &ResourceName| KeyOperation::Delete(KeySelection::One(name.clone()));
        self.replaced.iter().map(delete).chain(self.written.iter().map(move |(name, after)| {
            match after.clone() {
                Some((value, life)) => KeyOperation::Put(Put { name: name.clone(), value, life }),
                None => delete(name),
            }
        }))
    }

    /// How many [`Self::operations`] it has.
    pub(crate) fn write_count(&self) -> usize {
        self.replaced.len() + self.written.len()
    }
}

/// The keys as one run sees them.
pub(crate) struct KeyDraft<'a> {
    source: &'a mut dyn NameSource,
    pub(crate) database: RedisDatabase,
    pub(crate) footprint: Footprint,
    steps: usize,
}

impl<'a> KeyDraft<'a> {
    pub(crate) fn new(source: &'a mut dyn NameSource, database: RedisDatabase) -> Self {
        Self { source, database, footprint: Footprint::default(), steps: 0 }
    }

    pub(crate) fn name(&self, key: &[u8]) -> CommandResult<ResourceName> {
        self.database.name(key)
    }

    pub(crate) fn look(&mut self, name: &ResourceName) -> CommandResult<Option<Occupant>> {
        if let Some(written) = self.footprint.written.get(name) {
            return Ok(written.as_ref().map(|(value, _)| Occupant::Key(value.clone())));
        }
        Ok(match self.before(name)? {
            NameState::Free => None,
            NameState::Held(KeyView { of: ViewOf::Key, value, .. }) => Some(Occupant::Key(value)),
            NameState::Held(KeyView { of: ViewOf::Lease, value, .. }) => Some(Occupant::Native(value)),
            NameState::Blocked { code, .. } => Some(Occupant::Native(KeyValue::from_log(
                ValueForm::Plain,
                format!("kunci:{code}").as_bytes(),
            ))),
        })
    }

    /// The state of a name before the run.
    pub(crate) fn before(&mut self, name: &ResourceName) -> CommandResult<NameState> {
        if self.footprint.looked.len() >= NAMES_MAX && !self.footprint.looked.contains_key(name) {
            return Err(too_many_names());
        }
        let state = self.source.state(name);
        self.footprint.looked.insert(name.clone(), state.changed());
        Ok(state)
    }

    /// How long the occupant of a name lasts; `None` without an end.
    pub(crate) fn remaining_ms(&mut self, name: &ResourceName) -> CommandResult<Option<u64>> {
        match self.footprint.written.get(name) {
            Some(Some((_, KeyLife::For(life)))) => return Ok(Some(life.as_ms())),
            None | Some(Some((_, KeyLife::Kept))) => {}
            Some(_) => return Ok(None),
        }
        self.footprint.is_timed = true;
        Ok(match self.before(name)? {
            NameState::Free => None,
            NameState::Held(key) => key.remaining_ms,
            NameState::Blocked { remaining_ms, .. } => Some(remaining_ms),
        })
    }

    /// The fencing token of the key that has this name.
    pub(crate) fn token(&mut self, name: &ResourceName) -> CommandResult<FencingToken> {
        match self.before(name)? {
            NameState::Held(key) if !self.footprint.replaced.contains(name) => Ok(key.token),
            NameState::Held(_) | NameState::Free | NameState::Blocked { .. } => Err(CommandFault::refused(
                "a key gets its fencing token when it is committed: ask in a command of its own",
            )),
        }
    }

    pub(crate) fn put(&mut self, name: &ResourceName, value: KeyValue, life: KeyLife) -> CommandResult<()> {
        self.check_write(name)?;
        // The transaction has one put for all that the run did to the name, so `Kept` must mean the TTL as the run has left it so
        // far.
        let mut life = match (life, self.footprint.written.get(name)) {
            (KeyLife::Kept, Some(Some((_, earlier)))) => *earlier,
            (KeyLife::Kept, Some(None)) => KeyLife::Longest,
            (life, _) => life,
        };
        if self.is_new_holder(name, &value)? {
            self.footprint.replaced.insert(name.clone());
            if life == KeyLife::Kept {
                life = self
                    .remaining_ms(name)?
                    .map_or(KeyLife::Longest, |ms| KeyLife::For(Ttl::from_ms(ms.max(1))));
            }
        }
        self.footprint.written.insert(name.clone(), Some((value, life)));
        Ok(())
    }

    /// Whether a put takes a lock from its holder: it has another plain value, or the run has deleted the key before.
    fn is_new_holder(&mut self, name: &ResourceName, value: &KeyValue) -> CommandResult<bool> {
        if value.form().is_signal() {
            return Ok(false);
        }
        let NameState::Held(before) = self.before(name)? else { return Ok(false) };
        let was_deleted = matches!(self.footprint.written.get(name), Some(None));
        Ok(was_deleted || (value.form() == ValueForm::Plain && before.value != *value))
    }

    pub(crate) fn delete(&mut self, name: &ResourceName) -> CommandResult<()> {
        self.check_write(name)?;
        self.footprint.replaced.remove(name);
        if self.footprint.looked.get(name) == Some(&0) {
            self.footprint.written.remove(name);
        } else {
            self.footprint.written.insert(name.clone(), None);
        }
        Ok(())
    }

    /// Counts the work of a script. All scripts between `MULTI` and `EXEC` share the count.
    pub(crate) fn spend(&mut self, steps: usize) -> CommandResult<()> {
        self.steps += steps;
        if self.steps > STEPS_MAX {
            return Err(CommandFault::refused(format_args!("the script takes more than {STEPS_MAX} steps")));
        }
        Ok(())
    }

    fn check_write(&self, name: &ResourceName) -> CommandResult<()> {
        if self.footprint.written.len() >= NAMES_MAX && !self.footprint.written.contains_key(name) {
            return Err(too_many_names());
        }
        match self.source.fact(name) {
            Some(
                NameState::Held(KeyView { of: ViewOf::Lease, .. }) | NameState::Blocked { code: "held", .. },
            ) => Err(CommandFault::refused(format_args!(
                "{name} is held by a lease, which only its holder or a forced release ends"
            ))),
            Some(NameState::Blocked { code, .. }) => {
                Err(CommandFault::refused(format_args!("{name} can't be taken now ({code}): try later")))
            }
            Some(NameState::Free | NameState::Held(_)) | None => Ok(()),
        }
    }
}

pub(crate) fn too_many_names() -> CommandFault {
    CommandFault::refused(format_args!(
        "too many keys in one command: those that it reads and those that it writes may be {NAMES_MAX} together"
    ))
}
