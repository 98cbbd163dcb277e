//! A draft: the keys as one command sees them, with the changes that it would make.
//!
//! The draft records what a run read and wrote, so that one transaction can check the reads and do the writes.
//!
//! A run is one execution of a command or script.

use crate::redis::Subscribers;
use crate::redis::answer::RedisAnswer;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{ANSWER_BYTES_MAX, NAMES_MAX, ScriptBudget};
use crate::redis::names::RedisDatabase;
use crate::redis::number::integer;
use kunci_core::key::{KeyLife, KeyOperation, KeySelection, KeyView, Put, ValueTag, ViewOf};
use kunci_types::{FencingToken, KeyValue, ResourceName, Ttl, ValueForm};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a run needs to know beside the keys.
#[derive(Clone, Copy)]
pub(crate) struct RunContext<'a> {
    pub(crate) database: RedisDatabase,
    /// When the command arrived, from 1970.
    pub(crate) arrived: Duration,
    /// Whether the cluster's feature level has tagged values.
    pub(crate) has_tags: bool,
    /// Whether the client wants to hear of changes to the keys that it reads.
    pub(crate) is_tracking: bool,
    pub(crate) budget: ScriptBudget,
    pub(crate) subscribers: &'a Subscribers,
}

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
    /// Whether the client has the right to read a name.
    fn may_read(&self, name: &ResourceName) -> bool;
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
    /// Whether a script was stopped because it had used its budget.
    pub(crate) is_over_budget: bool,
    /// The names that reading commands looked at, if the client tracks them.
    pub(crate) tracked: BTreeSet<ResourceName>,
}

impl Footprint {
    /// The same footprint, without its writes.
    pub(crate) fn without_writes(self) -> Self {
        Self { written: BTreeMap::new(), replaced: BTreeSet::new(), ..self }
    }

    /// Adds what a later run did, which touches no name that this one writes.
    pub(crate) fn extend(&mut self, later: Self) {
        self.looked.extend(later.looked);
        self.written.extend(later.written);
        self.replaced.extend(later.replaced);
        self.tracked.extend(later.tracked);
        self.is_timed |= later.is_timed;
        self.is_over_budget |= later.is_over_budget;
    }

    /// The bytes of the values that it writes.
    pub(crate) fn value_bytes(&self) -> usize {
        self.written.values().flatten().map(|(value, _)| value.as_bytes().len()).sum()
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
    pub(crate) context: RunContext<'a>,
    pub(crate) footprint: Footprint,
    /// Whether the current command only reads.
    pub(crate) is_reading: bool,
    /// Whether a script has run. All scripts between `MULTI` and `EXEC` share one budget.
    pub(crate) has_run_script: bool,
    /// Whether the current command is a script's.
    pub(crate) is_in_script: bool,
    /// Names that look free, whatever holds them.
    hidden: &'a [ResourceName],
    /// The size of the answer so far.
    pub(crate) answer_bytes: usize,
}

impl<'a> KeyDraft<'a> {
    pub(crate) fn new(
        source: &'a mut dyn NameSource,
        context: RunContext<'a>,
        hidden: &'a [ResourceName],
    ) -> Self {
        let footprint = Footprint::default();
        Self {
            source,
            context,
            footprint,
            is_reading: false,
            has_run_script: false,
            is_in_script: false,
            hidden,
            answer_bytes: 0,
        }
    }

    pub(crate) fn name(&self, key: &[u8]) -> CommandResult<ResourceName> {
        self.context.database.name(key)
    }

    pub(crate) fn may_read(&self, name: &ResourceName) -> bool {
        self.source.may_read(name)
    }

    /// The value under a name, also if it stands for a lease or a block.
    pub(crate) fn value(&mut self, name: &ResourceName) -> CommandResult<Option<KeyValue>> {
        Ok(self.look(name)?.map(|(Occupant::Key(value) | Occupant::Native(value))| value))
    }

    pub(crate) fn look(&mut self, name: &ResourceName) -> CommandResult<Option<Occupant>> {
        if self.is_reading && self.context.is_tracking {
            self.footprint.tracked.insert(name.clone());
        }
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
        let is_new = !self.footprint.looked.contains_key(name);
        if is_new && self.footprint.looked.len() >= NAMES_MAX {
            return Err(too_many_names());
        }
        let state = self.source.state(name);
        if is_new {
            self.footprint.looked.insert(name.clone(), state.changed());
        }
        Ok(if self.hidden.contains(name) { NameState::Free } else { state })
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
        let is_without_ttl = match life {
            KeyLife::Kept => {
                self.value(name)?.is_none_or(|old| ValueTag::of(&old).has(ValueTag::WITHOUT_TTL))
            }
            KeyLife::Longest | KeyLife::Endless => true,
            KeyLife::For(_) | KeyLife::Session(_) => false,
        };
        let mut tag = ValueTag::of(&value).without(ValueTag::WITHOUT_TTL.with(ValueTag::STATE));
        if is_without_ttl && (self.context.has_tags || tag != ValueTag::NONE) {
            // A string is taken for a lock, which must not outlive a dead holder for ever. But scripts set the numbers of semaphores
            // and latches.
            let is_state =
                value.form() != ValueForm::Plain || (self.is_in_script && integer(value.as_bytes()).is_ok());
            tag =
                tag.with(ValueTag::WITHOUT_TTL).with(if is_state { ValueTag::STATE } else { ValueTag::NONE });
            // These must never get the policy's longest TTL instead: a counter would start again, and a queue would be lost.
            let must_last = tag.has(ValueTag::COUNTER.with(ValueTag::SET).with(ValueTag::SORTED_SET));
            life = if must_last { KeyLife::Endless } else { life };
        }
        let value = tag.on(value);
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

    /// Puts a key, or deletes it if its time has passed.
    pub(crate) fn put_or_delete(
        &mut self,
        name: &ResourceName,
        value: KeyValue,
        life: Option<KeyLife>,
    ) -> CommandResult<()> {
        match life {
            Some(life) => self.put(name, value, life),
            None => self.delete(name),
        }
    }

    /// Puts a key that gets a new fencing token, whatever its value is.
    pub(crate) fn replace(
        &mut self,
        name: &ResourceName,
        value: KeyValue,
        life: KeyLife,
    ) -> CommandResult<()> {
        self.delete(name)?;
        self.put(name, value, life)
    }

    /// Whether a put takes a lock from its holder: it has another string and doesn't count, or the run has deleted the key before.
    fn is_new_holder(&mut self, name: &ResourceName, value: &KeyValue) -> CommandResult<bool> {
        if value.form().is_signal() {
            return Ok(false);
        }
        let NameState::Held(before) = self.before(name)? else { return Ok(false) };
        let was_deleted = matches!(self.footprint.written.get(name), Some(None));
        let is_string = value.form() == ValueForm::Plain && !ValueTag::of(value).has(ValueTag::COUNTER);
        let is_same = (before.value.form(), before.value.as_bytes()) == (value.form(), value.as_bytes());
        Ok(was_deleted || (is_string && !is_same))
    }

    pub(crate) fn delete(&mut self, name: &ResourceName) -> CommandResult<()> {
        self.check_write(name)?;
        self.footprint.replaced.remove(name);
        if self.before(name)?.changed() == 0 {
            self.footprint.written.remove(name);
        } else {
            self.footprint.written.insert(name.clone(), None);
        }
        Ok(())
    }

    /// Counts a part of an answer that could otherwise repeat a value without limit.
    pub(crate) fn count_answer(&mut self, part: RedisAnswer) -> CommandResult {
        self.answer_bytes += part.size();
        if self.answer_bytes > ANSWER_BYTES_MAX { Err(answer_too_large()) } else { Ok(part) }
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

pub(crate) fn answer_too_large() -> CommandFault {
    CommandFault::refused(format_args!(
        "the answer would have more than {ANSWER_BYTES_MAX} bytes: ask for less"
    ))
}
