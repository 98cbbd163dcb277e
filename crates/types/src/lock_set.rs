//! What one request locks: one resource in any mode, or exclusively several resources, or any few of a pool.

use crate::mode::LockMode;
use crate::name::ResourceName;
use crate::visible::Quoted;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use twox_hash::XxHash3_64;

/// The resources of one request or lease, and their mode. Several resources can only be locked exclusively.
///
/// # Example
/// ```
/// use kunci_types::{LockSet, ResourceName};
/// let names = ["accounts/7", "accounts/3"].map(|name| ResourceName::parse(name).unwrap());
/// assert_eq!(LockSet::several(names.to_vec()).unwrap().first().as_str(), "accounts/3");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockSet(LockSetShape);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum LockSetShape {
    One(ResourceName, LockMode),
    /// At least two, sorted, and none twice.
    Several(Arc<[ResourceName]>),
    /// So many of these.
    Any(Pool, u16),
    /// The members of a pool that a lease has got: at least one, sorted, and none twice.
    Chosen(Arc<[ResourceName]>),
}

/// The list of a request that needs only some of its resources. Pools are compared quickly, in an order without a meaning.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pool {
    digest: u64,
    /// At least one, sorted, and none twice.
    members: Arc<[ResourceName]>,
}

/// Why resources can't be locked in one request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLockSet {
    /// No resource was given, or too many.
    #[error("the request names {count} resources: expected 1 to {}", LockSet::RESOURCES_MAX)]
    Count {
        /// How many were given.
        count: usize,
    },
    /// A pool has no resource, or too many.
    #[error("the pool has {count} resources: expected 1 to {}", LockSet::POOL_MAX)]
    PoolSize {
        /// How many were given.
        count: usize,
    },
    /// The request asks for none of a pool, or for more than it has.
    #[error("the request asks for any {any} of {count}: expected 1 to {count}")]
    Any {
        /// How many it asks for.
        any: u64,
        /// How many resources it names.
        count: usize,
    },
    /// Some of a pool in another mode than exclusive.
    #[error(
        "any of a pool can't be locked as {mode}: each member has one holder, so leave out one of the two"
    )]
    PoolMode {
        /// The mode that was asked for.
        mode: LockMode,
    },
    /// The same resource twice.
    #[error("the request names {} twice: name each resource once", Quoted(resource.as_str()))]
    Twice {
        /// The name that made the set invalid.
        resource: ResourceName,
    },
    /// Several resources in another mode than exclusive.
    #[error("several resources can't be locked as {mode}: lock them exclusively, or name only one")]
    Mode {
        /// The mode that was asked for.
        mode: LockMode,
    },
}

impl LockSet {
    /// The most resources of a request that needs them all.
    pub const RESOURCES_MAX: usize = 16;
    /// The most resources of a pool.
    pub const POOL_MAX: usize = 256;

    /// One resource.
    pub const fn one(resource: ResourceName, mode: LockMode) -> Self {
        Self(LockSetShape::One(resource, mode))
    }

    /// Exclusive locks on 1 to [`LockSet::RESOURCES_MAX`] different resources, given in any order.
    ///
    /// # Errors
    ///
    /// [`InvalidLockSet::Count`] if there are none or too many, and [`InvalidLockSet::Twice`] if one is named
    /// twice.
    pub fn several(resources: Vec<ResourceName>) -> Result<Self, InvalidLockSet> {
        Self::new(resources, LockMode::Exclusive)
    }

    /// Locks on these resources in this mode.
    ///
    /// # Errors
    ///
    /// As [`LockSet::several`]. Also [`InvalidLockSet::Mode`] if there are several resources and the mode isn't
    /// exclusive.
    pub fn new(mut resources: Vec<ResourceName>, mode: LockMode) -> Result<Self, InvalidLockSet> {
        if !(1..=Self::RESOURCES_MAX).contains(&resources.len()) {
            return Err(InvalidLockSet::Count { count: resources.len() });
        }
        if resources.len() == 1 {
            return Ok(Self::one(resources.remove(0), mode));
        }
        if !mode.is_exclusive() {
            return Err(InvalidLockSet::Mode { mode });
        }
        sorted(resources).map(|resources| Self(LockSetShape::Several(resources)))
    }

    /// Exclusive locks on any `count` of 1 to [`LockSet::POOL_MAX`] different resources, given in any order.
    ///
    /// # Errors
    ///
    /// [`InvalidLockSet::PoolSize`] if there are none or too many, [`InvalidLockSet::Any`] if the count is 0 or above their
    /// number, and [`InvalidLockSet::Twice`] if one is named twice.
    pub fn any(resources: Vec<ResourceName>, count: u64) -> Result<Self, InvalidLockSet> {
        let members = members(resources)?;
        let count = u16::try_from(count)
            .ok()
            .filter(|count| (1..=members.len()).contains(&usize::from(*count)))
            .ok_or(InvalidLockSet::Any { any: count, count: members.len() })?;
        let digest = members
            .iter()
            .fold(0, |seed, name| XxHash3_64::oneshot_with_seed(seed, name.as_str().as_bytes()));
        Ok(Self(LockSetShape::Any(Pool { digest, members }, count)))
    }

    /// [`LockSet::any`] if there is a count, and otherwise [`LockSet::new`].
    ///
    /// # Errors
    ///
    /// As those. Also [`InvalidLockSet::PoolMode`] if there is a count and the mode isn't exclusive.
    pub fn asked(
        resources: Vec<ResourceName>,
        mode: LockMode,
        any: Option<u64>,
    ) -> Result<Self, InvalidLockSet> {
        match any {
            None => Self::new(resources, mode),
            Some(_) if !mode.is_exclusive() => Err(InvalidLockSet::PoolMode { mode }),
            Some(count) => Self::any(resources, count),
        }
    }

    /// The members of a pool that a lease has got.
    ///
    /// # Errors
    ///
    /// [`InvalidLockSet::PoolSize`] if there are none or too many, and [`InvalidLockSet::Twice`] if one is named twice.
    pub fn chosen(resources: Vec<ResourceName>) -> Result<Self, InvalidLockSet> {
        members(resources).map(|members| Self(LockSetShape::Chosen(members)))
    }

    /// The resources in order of name; at least one.
    #[inline]
    pub fn resources(&self) -> &[ResourceName] {
        match &self.0 {
            LockSetShape::One(resource, _) => core::slice::from_ref(resource),
            LockSetShape::Several(resources)
            | LockSetShape::Chosen(resources)
            | LockSetShape::Any(Pool { members: resources, .. }, _) => resources,
        }
    }

    /// How many of the resources a lease holds.
    #[inline]
    pub fn count(&self) -> usize {
        if let LockSetShape::Any(_, count) = self.0 { count.into() } else { self.resources().len() }
    }

    /// The list of a request for any of its resources.
    #[inline]
    pub const fn pool(&self) -> Option<&Pool> {
        if let LockSetShape::Any(pool, _) = &self.0 { Some(pool) } else { None }
    }

    /// An equal request. If its list is that of `known`, both share their memory, and so are compared at once.
    #[must_use]
    pub fn sharing(&self, known: Option<&Pool>) -> Self {
        match (&self.0, known) {
            (LockSetShape::Any(own, count), Some(known)) if own == known => {
                Self(LockSetShape::Any(known.clone(), *count))
            }
            _ => self.clone(),
        }
    }

    /// The resources of a lease that has got them from a pool.
    #[inline]
    pub const fn chosen_members(&self) -> Option<&Arc<[ResourceName]>> {
        if let LockSetShape::Chosen(members) = &self.0 { Some(members) } else { None }
    }

    /// Whether it is a pool, or was chosen from one.
    pub const fn is_of_pool(&self) -> bool {
        matches!(self.0, LockSetShape::Any(..) | LockSetShape::Chosen(_))
    }

    /// Whether `other` is this request, or a lease that it can get.
    pub fn allows(&self, other: &Self) -> bool {
        match (self.pool(), other.chosen_members()) {
            (Some(pool), Some(chosen)) => {
                chosen.len() == self.count()
                    && chosen.iter().all(|name| pool.members.binary_search(name).is_ok())
            }
            _ => self == other,
        }
    }

    /// The first resource in order of name.
    #[inline]
    pub fn first(&self) -> &ResourceName {
        &self.resources()[0]
    }

    /// Whether there is more than one resource.
    pub fn is_several(&self) -> bool {
        self.resources().len() > 1
    }

    /// The mode of all of them.
    #[inline]
    pub const fn mode(&self) -> LockMode {
        match self.0 {
            LockSetShape::One(_, mode) => mode,
            LockSetShape::Several(_) | LockSetShape::Any(..) | LockSetShape::Chosen(_) => LockMode::Exclusive,
        }
    }
}

fn members(resources: Vec<ResourceName>) -> Result<Arc<[ResourceName]>, InvalidLockSet> {
    match resources.len() {
        1..=LockSet::POOL_MAX => sorted(resources),
        count => Err(InvalidLockSet::PoolSize { count }),
    }
}

fn sorted(mut resources: Vec<ResourceName>) -> Result<Arc<[ResourceName]>, InvalidLockSet> {
    // The lists of the log are in order, and need only this one pass.
    if !resources.is_sorted_by(|a, b| a < b) {
        resources.sort();
        if let Some(pair) = resources.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(InvalidLockSet::Twice { resource: pair[0].clone() });
        }
    }
    Ok(resources.into())
}

impl Pool {
    /// The resources in order of name.
    pub fn members(&self) -> &[ResourceName] {
        &self.members
    }

    /// A hash of the members. It is stored, so it must be the same in every release.
    pub const fn digest(&self) -> u64 {
        self.digest
    }
}

impl Ord for Pool {
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.members, &other.members) {
            return Ordering::Equal;
        }
        self.digest.cmp(&other.digest).then_with(|| self.members.cmp(&other.members))
    }
}

impl PartialOrd for Pool {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// One exclusive lock.
impl From<ResourceName> for LockSet {
    fn from(resource: ResourceName) -> Self {
        Self::one(resource, LockMode::Exclusive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: impl IntoIterator<Item = u8>) -> Vec<ResourceName> {
        numbers.into_iter().map(|number| ResourceName::from_log(&alloc::format!("r{number}"))).collect()
    }

    #[test]
    fn the_same_locks_are_equal_however_they_were_given() {
        assert_eq!(LockSet::several(names([2, 1])), LockSet::several(names([1, 2])));
        assert_eq!(LockSet::several(names([1])), Ok(ResourceName::from_log("r1").into()));
    }

    #[test]
    fn a_lock_set_has_1_to_16_distinct_names_and_several_cannot_be_shared() {
        assert!(LockSet::several(names(0..16)).is_ok());
        assert_eq!(LockSet::several(names([])), Err(InvalidLockSet::Count { count: 0 }));
        assert_eq!(LockSet::several(names(0..17)), Err(InvalidLockSet::Count { count: 17 }));
        let resource = ResourceName::from_log("r1");
        assert_eq!(LockSet::several(names([1, 2, 1])), Err(InvalidLockSet::Twice { resource }));
        let mode = LockMode::Shared;
        assert_eq!(LockSet::new(names([1, 2]), mode), Err(InvalidLockSet::Mode { mode }));
    }

    #[test]
    fn a_pool_has_1_to_256_distinct_names_and_a_count_within_their_number() {
        assert_eq!(LockSet::any(names(0..=255), 256).map(|locks| locks.count()), Ok(256));
        let too_many = [names(0..=255), alloc::vec![ResourceName::from_log("x")]].concat();
        assert_eq!(LockSet::any(too_many, 1), Err(InvalidLockSet::PoolSize { count: 257 }));
        for any in [0, 3, 65_537] {
            assert_eq!(LockSet::any(names([1, 2]), any), Err(InvalidLockSet::Any { any, count: 2 }));
        }
        let (resource, mode) = (ResourceName::from_log("r1"), LockMode::Shared);
        assert_eq!(LockSet::any(names([1, 1]), 1), Err(InvalidLockSet::Twice { resource }));
        assert_eq!(LockSet::asked(names([1]), mode, Some(1)), Err(InvalidLockSet::PoolMode { mode }));
    }

    #[test]
    fn a_pool_allows_a_lease_of_its_count_of_its_members() {
        let pool = LockSet::any(names([3, 1, 2]), 2).unwrap();
        let allows = |numbers: &[u8]| pool.allows(&LockSet::chosen(names(numbers.to_vec())).unwrap());

        assert!(allows(&[3, 1]) && pool.allows(&LockSet::any(names([1, 2, 3]), 2).unwrap()));
        assert!(!allows(&[1]) && !allows(&[1, 4]) && !pool.allows(&LockSet::several(names([1, 2])).unwrap()));
    }
}
