//! Encodes and decodes the basic types, such as names, owners and modes.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use alloc::vec::Vec;
use kunci_types::{
    Attempt, Caller, CallerName, CloseFor, ClosureId, ClusterTime, FencingToken, KeyValue, LeaseId,
    LockDelay, LockMode, LockSet, Metadata, Owner, Permits, Reason, ResourceName, ResourceScope, Revision,
    SessionId, Ttl, ValueForm,
};

const EXCLUSIVE: u8 = 0;
const SHARED: u8 = 1;
const PERMITS: u8 = 2;
const SEVERAL: u8 = 3;
/// These two exist only from feature level 9.
const ANY_OF_POOL: u8 = 4;
const CHOSEN_OF_POOL: u8 = 5;

/// Added to the form of a value whose tag follows.
const HAS_TAG: u8 = 128;

impl ByteWriter {
    pub(crate) fn locks(&mut self, locks: &LockSet) {
        match locks.mode() {
            LockMode::Exclusive if locks.pool().is_some() => {
                self.u8(ANY_OF_POOL);
                self.u64(locks.count() as u64);
                self.count(locks.resources().len());
            }
            LockMode::Exclusive if locks.is_several() || locks.is_of_pool() => {
                self.u8(if locks.is_of_pool() { CHOSEN_OF_POOL } else { SEVERAL });
                self.count(locks.resources().len());
            }
            LockMode::Exclusive => self.u8(EXCLUSIVE),
            LockMode::Shared => self.u8(SHARED),
            LockMode::Permits(permits) => {
                self.u8(PERMITS);
                self.u64(permits.count());
                self.u64(permits.total());
            }
        }
        locks.resources().iter().for_each(|resource| self.resource(resource));
    }

    pub(crate) fn scope(&mut self, scope: &ResourceScope) {
        self.u8(match scope {
            ResourceScope::Prefix(_) => 0,
            ResourceScope::Resource(_) => 1,
        });
        self.text(scope.as_str());
    }

    pub(crate) fn close_for(&mut self, close_for: Option<CloseFor>) {
        self.option(close_for.map(CloseFor::as_ms), Self::u64);
    }

    pub(crate) fn resource(&mut self, name: &ResourceName) {
        self.text(name.as_str());
    }

    pub(crate) fn owner(&mut self, owner: &Owner) {
        self.text(owner.as_str());
    }

    pub(crate) fn metadata(&mut self, metadata: Option<&Metadata>) {
        self.option(metadata, |writer, metadata| writer.text(metadata.as_str()));
    }

    pub(crate) fn caller(&mut self, caller: &Caller) {
        self.u8(match caller {
            Caller::Unproven(_) => 0,
            Caller::Proven(_) => 1,
        });
        self.text(caller.name());
    }

    pub(crate) fn lease_id(&mut self, lease_id: &LeaseId) {
        self.bytes.extend_from_slice(lease_id.as_bytes());
    }

    pub(crate) fn value(&mut self, value: &KeyValue) {
        match value.tag() {
            0 => self.u8(value.form() as u8),
            tag => self.tagged(value.form() as u8 + HAS_TAG, tag),
        }
        self.count(value.as_bytes().len());
        self.bytes.extend_from_slice(value.as_bytes());
    }

    pub(crate) fn session(&mut self, id: SessionId) {
        self.u64(id.get());
    }

    pub(crate) fn attempt(&mut self, attempt: Attempt) {
        self.u64(attempt.get());
    }

    pub(crate) fn time(&mut self, time: ClusterTime) {
        self.u64(time.as_ms());
    }
}

impl ByteReader<'_> {
    pub(crate) fn locks(&mut self) -> Result<LockSet, DecodeError> {
        let mode = match self.u8("mode")? {
            EXCLUSIVE => LockMode::Exclusive,
            SHARED => LockMode::Shared,
            PERMITS => {
                let (found, total) = (self.u64("permits")?, self.u64("permits")?);
                LockMode::Permits(
                    Permits::new(found, total)
                        .map_err(|_| DecodeError::Meaningless { what: "permits", found })?,
                )
            }
            SEVERAL => {
                return self.lock_list(|names| LockSet::several(names).ok().filter(LockSet::is_several));
            }
            CHOSEN_OF_POOL => return self.lock_list(|names| LockSet::chosen(names).ok()),
            ANY_OF_POOL => {
                let count = self.u64("count of a pool")?;
                return self.lock_list(|names| LockSet::any(names, count).ok());
            }
            found => return Err(DecodeError::Meaningless { what: "mode", found: found.into() }),
        };
        Ok(LockSet::one(self.resource()?, mode))
    }

    fn lock_list(
        &mut self,
        of: impl FnOnce(Vec<ResourceName>) -> Option<LockSet>,
    ) -> Result<LockSet, DecodeError> {
        let resources = self.list("resources", Self::resource)?;
        let (found, is_sorted) = (resources.len() as u64, resources.is_sorted());
        of(resources)
            .filter(|_| is_sorted)
            .ok_or(DecodeError::Meaningless { what: "a list of resources", found })
    }

    pub(crate) fn scope(&mut self) -> Result<ResourceScope, DecodeError> {
        match self.u8("scope")? {
            0 => Ok(ResourceScope::Prefix(self.text("prefix")?.into())),
            1 => Ok(ResourceScope::Resource(self.resource()?)),
            found => Err(DecodeError::Meaningless { what: "scope", found: found.into() }),
        }
    }

    pub(crate) fn close_for(&mut self) -> Result<Option<CloseFor>, DecodeError> {
        self.option("closing time", |reader| Ok(CloseFor::from_ms(reader.u64("closing time")?)))
    }

    pub(crate) fn closure_id(&mut self) -> Result<ClosureId, DecodeError> {
        Ok(ClosureId::from_log(self.text("closure id")?))
    }

    pub(crate) fn reason(&mut self) -> Result<Reason, DecodeError> {
        Ok(Reason::from_log(self.text("reason")?))
    }

    pub(crate) fn resource(&mut self) -> Result<ResourceName, DecodeError> {
        Ok(ResourceName::from_log(self.text("resource name")?))
    }

    pub(crate) fn owner(&mut self) -> Result<Owner, DecodeError> {
        Ok(Owner::from_log(self.text("owner")?))
    }

    /// Reads an owner. It usually equals the caller's name, and then shares that string's allocation.
    pub(crate) fn owner_beside(&mut self, caller: &Caller) -> Result<Owner, DecodeError> {
        let text = self.text("owner")?;
        let same = caller.owner().filter(|owner| owner.as_str() == text);
        Ok(same.cloned().unwrap_or_else(|| Owner::from_log(text)))
    }

    pub(crate) fn metadata(&mut self) -> Result<Option<Metadata>, DecodeError> {
        self.option("metadata", |reader| Ok(Metadata::from_log(reader.text("metadata")?)))
    }

    pub(crate) fn caller(&mut self) -> Result<Caller, DecodeError> {
        match self.u8("caller")? {
            0 => Ok(Caller::Unproven(self.owner()?)),
            1 => Ok(Caller::Proven(self.caller_name()?)),
            found => Err(DecodeError::Meaningless { what: "caller", found: found.into() }),
        }
    }

    pub(crate) fn caller_name(&mut self) -> Result<CallerName, DecodeError> {
        Ok(CallerName::from_log(self.text("caller")?))
    }

    pub(crate) fn lease_id(&mut self) -> Result<LeaseId, DecodeError> {
        Ok(LeaseId::from_bytes(self.array("lease id")?))
    }

    pub(crate) fn value(&mut self) -> Result<KeyValue, DecodeError> {
        const WHAT: &str = "form of a value";
        let found = self.u8(WHAT)?;
        let form = ValueForm::ALL.get(usize::from(found % HAS_TAG));
        let form = form.ok_or(DecodeError::Meaningless { what: WHAT, found: found.into() })?;
        let tag = if found >= HAS_TAG { self.u64("tag of a value")? } else { 0 };
        if found >= HAS_TAG && tag == 0 {
            return Err(DecodeError::Meaningless { what: "tag of a value", found: 0 });
        }
        let count = self.count("value")?;
        Ok(KeyValue::from_log(*form, self.take(count, "value")?).with_tag(tag))
    }

    pub(crate) fn session(&mut self) -> Result<SessionId, DecodeError> {
        SessionId::new(self.u64("session")?).ok_or(DecodeError::Meaningless { what: "session", found: 0 })
    }

    pub(crate) fn attempt(&mut self) -> Result<Attempt, DecodeError> {
        Ok(Attempt::new(self.u64("attempt")?))
    }

    pub(crate) fn time(&mut self) -> Result<ClusterTime, DecodeError> {
        Ok(ClusterTime::from_ms(self.u64("cluster time")?))
    }

    pub(crate) fn ttl(&mut self) -> Result<Ttl, DecodeError> {
        Ok(Ttl::from_ms(self.u64("lease duration")?))
    }

    pub(crate) fn lock_delay(&mut self) -> Result<LockDelay, DecodeError> {
        Ok(LockDelay::from_ms(self.u64("lock-delay")?))
    }

    pub(crate) fn revision(&mut self) -> Result<Revision, DecodeError> {
        let found = self.u64("revision")?;
        Revision::new(found).ok_or(DecodeError::Meaningless { what: "revision", found })
    }

    pub(crate) fn token(&mut self) -> Result<FencingToken, DecodeError> {
        let found = self.u64("fencing token")?;
        FencingToken::presented(found).map_err(|_| DecodeError::Meaningless { what: "fencing token", found })
    }
}
