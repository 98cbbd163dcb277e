//! Draws numbers and names. There are few names, so that commands of all protocols meet at them.

use kunci_types::{CallerName, Owner, ResourceName, ResourceScope, SessionId, Ttl};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use std::cell::{Cell, RefCell};

/// The empty namespace is that of the names which begin with `/`.
pub(super) const NAMESPACES: [&str; 3] = ["a", "b", ""];
pub(super) const NAMES: [&str; 10] = ["a", "a/1", "a/2", "a/4", "a/1/x", "b", "b/1", "b/4", "/e/1", "/e/2"];
pub(super) const CALLERS: [&str; 2] = ["x", "y"];

/// Its methods take `&self`, so that one expression can draw several values.
pub(super) struct RandomValues {
    generator: RefCell<Xoshiro256PlusPlus>,
    last_unique: Cell<u64>,
}

impl RandomValues {
    pub(super) fn new(seed: u64) -> Self {
        Self { generator: Xoshiro256PlusPlus::seed_from_u64(seed).into(), last_unique: Cell::new(0) }
    }

    pub(super) fn below(&self, end: u64) -> u64 {
        self.generator.borrow_mut().random_range(0..end)
    }

    pub(super) fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// A number that was never drawn before.
    pub(super) fn unique(&self) -> u64 {
        self.last_unique.update(|last| last + 1);
        self.last_unique.get()
    }

    pub(super) fn any<T>(&self, all: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all = Vec::from_iter(all);
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len() as u64) as usize))
    }

    pub(super) fn one_of<T, const N: usize>(&self, all: [T; N]) -> T {
        self.any(all).unwrap()
    }

    /// One of the last few.
    pub(super) fn recent<'a, T>(&self, all: &'a [T]) -> Option<&'a T> {
        self.any(all.iter().rev().take(8))
    }

    /// Between one and `max` values.
    pub(super) fn several<T>(&self, max: u64, draw: impl FnMut() -> T) -> Vec<T> {
        std::iter::repeat_with(draw).take(1 + self.below(max) as usize).collect()
    }

    pub(super) fn sometimes<T>(&self, one_in: u64, draw: impl FnOnce() -> T) -> Option<T> {
        self.one_in(one_in).then(draw)
    }

    pub(super) fn name(&self) -> ResourceName {
        ResourceName::from_log(self.one_of(NAMES))
    }

    pub(super) fn scope(&self) -> ResourceScope {
        match self.below(3) {
            0 => ResourceScope::Resource(self.name()),
            _ => ResourceScope::Prefix(self.prefix().into()),
        }
    }

    pub(super) fn prefix(&self) -> &'static str {
        self.one_of(["", "a", "a/", "a/1/", "b", "b/", "/e/"])
    }

    /// There are few durations, so that deadlines are often equal.
    pub(super) fn duration_ms(&self) -> u64 {
        self.one_of([1_000, 2_000, 5_000, 5_000, 10_000, 30_000])
    }

    pub(super) fn ttl(&self) -> Ttl {
        Ttl::from_ms(self.duration_ms())
    }

    pub(super) fn owner(&self) -> Owner {
        Owner::from_log(self.one_of(["p", "q", "r"]))
    }

    pub(super) fn caller(&self) -> CallerName {
        CallerName::from_log(self.one_of(CALLERS))
    }

    /// An id that an etcd client has chosen.
    pub(super) fn etcd_session(&self) -> SessionId {
        SessionId::new(1 + self.below(3)).unwrap()
    }

    /// An id that a node has drawn. It rarely equals one of an etcd client.
    pub(super) fn new_session(&self) -> SessionId {
        if self.one_in(20) { self.etcd_session() } else { SessionId::new(100 + self.unique()).unwrap() }
    }
}
