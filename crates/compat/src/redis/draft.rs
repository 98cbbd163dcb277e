//! A draft: the keys as one command sees them, with the changes that it would make.
//!
//! The draft records what a run read and wrote, so that one transaction can check the reads and do the writes.
//!
//! A run is one execution of a command or script.

use crate::redis::Subscribers;
use crate::redis::answer::RedisAnswer;
use crate::redis::clock::ClockUse;
use crate::redis::derived::is_derived;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{
    ANSWER_BYTES_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX, NAMES_MAX, QUICK_BUDGET, QUICK_BYTES_MAX,
    READ_BYTES_MAX, ScriptBudget,
};
use crate::redis::names::RedisDatabase;
use crate::redis::number::integer;
use crate::redis::value::PairSearch;
use bytes::Bytes;
use kunci_core::key::{
    KeyLife, KeyOperation, KeySelection, KeyView, LARGE_TRANSACTION_PUTS_MAX, Put, TRANSACTION_SIZE_MAX,
    ValueTag, ViewOf,
};
use kunci_types::{FencingToken, KeyValue, ResourceName, Ttl, ValueForm};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a run needs to know beside the keys.
#[derive(Clone, Copy)]
pub(crate) struct RunContext<'a> {
    pub(crate) database: RedisDatabase,
    /// When the command arrived, by this node's clock. It only seeds random choices.
    pub(crate) arrived: Duration,
    /// The cluster's time of day, from 1970. Until that is known it is a guess, and a run that uses it doesn't count.
    pub(crate) time_of_day: Duration,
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
    /// Whether the remaining time in the state is more than a guess.
    fn knows_time(&self, name: &ResourceName) -> bool {
        self.fact(name).is_some()
    }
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
    /// Whether such a time was a guess.
    pub(crate) has_guessed_time: bool,
    /// Whether it used a key's fencing token or revision.
    pub(crate) uses_revision: bool,
    /// Whether a script asked for the TTL of a key that isn't there.
    pub(crate) has_missed_ttl: bool,
    /// Whether a script was stopped because it had used its budget.
    pub(crate) is_over_budget: bool,
    /// The names that reading commands looked at, if the client tracks them.
    pub(crate) tracked: BTreeSet<ResourceName>,
    /// The keys that it has deleted, other than lists and sets.
    pub(crate) released: BTreeSet<ResourceName>,
    /// The sets and sorted sets that have handed it a member.
    pub(crate) popped: BTreeSet<ResourceName>,
    /// Whether it has called another writing command than `PEXPIRE`.
    pub(crate) does_more_than_extend: bool,
    /// Whether it has put a string on the condition that the key exists, which is how ShedLock extends a lock.
    pub(crate) has_set_if_held: bool,
    pub(crate) clock_use: ClockUse,
}

impl Footprint {
    /// The same footprint, without its writes.
    pub(crate) fn without_writes(self) -> Self {
        Self { written: BTreeMap::new(), replaced: BTreeSet::new(), ..self }
    }

    /// Whether it needs no request.
    pub(crate) fn is_empty(&self) -> bool {
        self.looked.is_empty() && self.written.is_empty() && self.clock_use == ClockUse::None
    }

    /// The bytes of the values that it writes.
    pub(crate) fn value_bytes(&self) -> usize {
        self.written.values().flatten().map(|(value, _)| value.as_bytes().len()).sum()
    }

    /// The deletes come first, because the lock table compares each delete with all puts before it.
    pub(crate) fn operations(&self) -> impl Iterator<Item = KeyOperation> {
        let deleted = self.written.iter().filter(|(_, after)| after.is_none()).map(|(name, _)| name);
        let deletes = self
            .replaced
            .iter()
            .chain(deleted)
            .map(|name| KeyOperation::Delete(KeySelection::One(name.clone())));
        deletes.chain(self.written.iter().filter_map(|(name, after)| {
            after.clone().map(|(value, life)| KeyOperation::Put(Put { name: name.clone(), value, life }))
        }))
    }

    /// Whether its transaction would have more than the usual number of compares and operations.
    pub(crate) fn is_large(&self) -> bool {
        self.looked.len() + self.write_count() > TRANSACTION_SIZE_MAX
    }

    /// Whether no transaction can commit it.
    pub(crate) fn has_too_many_puts(&self) -> bool {
        self.is_large() && self.written.values().flatten().count() > LARGE_TRANSACTION_PUTS_MAX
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
    /// The size of the values that it has looked at.
    read_bytes: usize,
    /// The size of the names that it has looked at, and of those that it has written.
    name_bytes: usize,
    /// See [`Self::count_work`].
    work_bytes: usize,
    /// How often the current command may search a collection that it reads.
    pub(crate) passes: usize,
    /// The sorted set whose scores a script is changing one by one. It is stored before the next other command.
    pub(crate) rescored: Option<(ResourceName, BTreeMap<Bytes, f64>)>,
    pub(crate) search: PairSearch,
    /// The shortened names that no known library has derived from a lock's.
    long_names: RefCell<BTreeSet<ResourceName>>,
    clock_use: Cell<ClockUse>,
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
            read_bytes: 0,
            name_bytes: 0,
            work_bytes: 0,
            passes: 1,
            rescored: None,
            search: PairSearch::default(),
            long_names: RefCell::default(),
            clock_use: Cell::default(),
        }
    }

    pub(crate) fn name(&self, key: &[u8]) -> CommandResult<ResourceName> {
        let mut is_unknown = false;
        let name = self.context.database.name_if(key, |key| {
            is_unknown = !is_derived(key);
            !is_unknown || self.is_in_script
        })?;
        if is_unknown {
            self.long_names.borrow_mut().insert(name.clone());
        }
        Ok(name)
    }

    /// Only a release may put a key whose name is too long. A lock with such a name must fail when it is taken.
    pub(crate) fn check_long_names(&self) -> CommandResult<()> {
        let is_put = |name| matches!(self.footprint.written.get(name), Some(Some(_)));
        let long_names = self.long_names.take();
        if self.footprint.released.is_empty() && long_names.iter().any(is_put) {
            return Err(CommandFault::refused(format_args!(
                "a key is too long: expected at most {KEY_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }

    /// Counts the arguments of the next command.
    pub(crate) fn begin_command(&mut self, arguments: usize) -> CommandResult<()> {
        // A script's budget is checked between its commands.
        if self.is_in_script {
            self.work_bytes = 0;
        }
        self.passes = 1 + arguments / 16;
        self.count_work(arguments * 128)
    }

    /// Counts bytes that a command is about to go through, and ends a first run that would take too long. Work of
    /// unknown size counts as `usize::MAX`.
    pub(crate) fn count_work(&mut self, bytes: usize) -> CommandResult<()> {
        self.work_bytes = self.work_bytes.saturating_add(bytes);
        if self.context.budget == QUICK_BUDGET && self.work_bytes > QUICK_BYTES_MAX {
            self.footprint.is_over_budget = true;
            return Err(CommandFault::refused("the command needs the full budget"));
        }
        Ok(())
    }

    /// The time of day, from 1970.
    pub(crate) fn time_of_day(&self, used: ClockUse) -> Duration {
        self.clock_use.set(self.clock_use.get().max(used));
        self.context.time_of_day
    }

    pub(crate) fn into_footprint(self) -> Footprint {
        Footprint { clock_use: self.clock_use.get(), ..self.footprint }
    }

    /// Counts a name that joins `count` others in the compares or in the operations of the transaction.
    fn count_name(&mut self, name: &ResourceName, count: usize) -> CommandResult<()> {
        self.name_bytes += name.as_str().len();
        if count >= NAMES_MAX || self.name_bytes > NAME_BYTES_MAX { Err(too_many_names()) } else { Ok(()) }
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
        if is_new {
            self.count_name(name, self.footprint.looked.len())?;
        }
        let state = self.source.state(name);
        if is_new {
            self.footprint.looked.insert(name.clone(), state.changed());
            if let NameState::Held(key) = &state {
                self.read_bytes += key.value.as_bytes().len();
            }
        }
        if self.read_bytes > READ_BYTES_MAX {
            return Err(CommandFault::refused(too_many_bytes()));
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
        self.footprint.has_guessed_time |= !self.source.knows_time(name);
        Ok(match self.before(name)? {
            NameState::Free => None,
            NameState::Held(key) => key.remaining_ms,
            NameState::Blocked { remaining_ms, .. } => Some(remaining_ms),
        })
    }

    /// The revision of a name's last change before the run; 0 if it has no key.
    pub(crate) fn revision(&mut self, name: &ResourceName) -> CommandResult<u64> {
        self.footprint.uses_revision = true;
        Ok(self.before(name)?.changed())
    }

    /// The fencing token of the key that has this name.
    pub(crate) fn token(&mut self, name: &ResourceName) -> CommandResult<FencingToken> {
        self.footprint.uses_revision = true;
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
        let is_kept_but_new = life == KeyLife::Kept && self.value(name)?.is_none();
        let mut life = match (life, self.footprint.written.get(name)) {
            (KeyLife::Kept, Some(Some((_, earlier)))) => *earlier,
            _ if is_kept_but_new => KeyLife::Endless,
            (life, _) => life,
        };
        let is_without_ttl = match life {
            KeyLife::Kept => {
                self.value(name)?.is_none_or(|old| ValueTag::of(&old).has(ValueTag::WITHOUT_TTL))
            }
            KeyLife::Longest | KeyLife::Endless => true,
            KeyLife::For(_) | KeyLife::Session(_) => false,
        };
        let mut tag =
            ValueTag::of(&value).without(ValueTag::WITHOUT_TTL.with(ValueTag::STATE).with(ValueTag::EXEMPT));
        if is_without_ttl {
            // A string is taken for a lock, but scripts set the numbers of semaphores and latches.
            let is_state =
                value.form() != ValueForm::Plain || (self.is_in_script && integer(value.as_bytes()).is_ok());
            tag =
                tag.with(ValueTag::WITHOUT_TTL).with(if is_state { ValueTag::STATE } else { ValueTag::NONE });
            // These lose a TTL that a node of 0.4.0 gave them: a counter would start again, and a queue would be lost.
            let must_last = tag.has(ValueTag::COUNTER.with(ValueTag::SET).with(ValueTag::SORTED_SET));
            life = if must_last { KeyLife::Endless } else { life };
        } else if ValueTag::of(&value).has(ValueTag::WITHOUT_TTL) {
            tag = tag.without(ValueTag::MAY_BE_LOCK);
        }
        let value = tag.on(value);
        if self.read_holder_change(name, &value)? {
            if self.footprint.replaced.insert(name.clone()) {
                self.count_name(name, self.footprint.write_count())?;
            }
            if life == KeyLife::Kept {
                life = self
                    .remaining_ms(name)?
                    .map_or(KeyLife::Endless, |ms| KeyLife::For(Ttl::from_ms(ms.max(1))));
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
    fn read_holder_change(&mut self, name: &ResourceName, value: &KeyValue) -> CommandResult<bool> {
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
        if let NameState::Held(key) = self.before(name)? {
            self.footprint.written.insert(name.clone(), None);
            self.footprint.released.extend((!key.value.form().is_signal()).then_some(key.name));
        } else {
            self.footprint.written.remove(name);
        }
        Ok(())
    }

    /// Notes that a set or sorted set hands a member out. The values alone don't tell that from a holder that removes itself.
    pub(crate) fn record_pop(&mut self, key: &[u8]) -> CommandResult<()> {
        self.footprint.popped.insert(self.name(key)?);
        Ok(())
    }

    /// Counts a part of an answer that could otherwise repeat a value without limit.
    pub(crate) fn count_answer(&mut self, part: RedisAnswer) -> CommandResult {
        self.answer_bytes += part.size();
        if self.answer_bytes > ANSWER_BYTES_MAX { Err(answer_too_large()) } else { Ok(part) }
    }

    fn check_write(&mut self, name: &ResourceName) -> CommandResult<()> {
        if !self.footprint.written.contains_key(name) {
            self.count_name(name, self.footprint.write_count())?;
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
        "too many keys in one command: it may read or delete {NAMES_MAX} and set {LARGE_TRANSACTION_PUTS_MAX}, whose names may have \
         {NAME_BYTES_MAX} bytes together"
    ))
}

pub(crate) fn too_many_bytes() -> String {
    format!("the keys have more than {READ_BYTES_MAX} bytes together: name fewer")
}

pub(crate) fn answer_too_large() -> CommandFault {
    CommandFault::refused(format_args!(
        "the answer would have more than {ANSWER_BYTES_MAX} bytes: ask for less"
    ))
}
