//! Walks through the names of a namespace in pages, each of which is little enough work for one log entry.

use crate::records::holding::{Holding, Holdings};
use crate::records::request::Waiter;
use crate::rules::status::merge;
use crate::state::store::Queue;
use crate::state::table::LockTable;
use alloc::format;
use alloc::vec::Vec;
use core::ops::Bound;
use kunci_types::ResourceName;

/// Passing over this many names costs as much as handling one record.
const SKIPS_PER_RECORD: usize = 4;

/// Some names of a namespace that are held or waited for, or that have a job.
pub struct NamePage {
    pub names: Vec<ResourceName>,
    /// The name after which the next page begins; `None` for the last page.
    pub next: Option<ResourceName>,
}

impl LockTable {
    /// The next names for which `is_meant` holds.
    pub(super) fn page(
        &self,
        namespace: &str,
        after: Option<&ResourceName>,
        is_meant: impl Fn(&ResourceName) -> bool,
    ) -> NamePage {
        let below = format!("{namespace}/");
        let itself =
            self.names_from(namespace).next().filter(|name| name.as_str() == namespace && after.is_none());
        let rest = self.names_from(after.map_or("", ResourceName::as_str).max(&below));
        let rest =
            rest.skip_while(|name| Some(*name) == after).take_while(|name| name.as_str().starts_with(&below));
        let (mut names, mut work) = (Vec::new(), 0);
        for name in itself.into_iter().chain(rest) {
            work += if is_meant(name) {
                names.push(name.clone());
                self.weight_of(name) * SKIPS_PER_RECORD
            } else {
                1
            };
            if work >= self.page_records() * SKIPS_PER_RECORD {
                return NamePage { names, next: Some(name.clone()) };
            }
        }
        NamePage { names, next: None }
    }

    /// The most records of a page.
    pub(super) fn page_records(&self) -> usize {
        #[cfg(kunci_inject)]
        if crate::injected::has_small_pages() {
            return 4;
        }
        self.due_max
    }

    fn names_from(&self, from: &str) -> impl Iterator<Item = &ResourceName> + use<'_> {
        let queues = self.store.index().queues.iter_from(Bound::Included(from));
        let in_use = merge(self.store.records().occupied_from(from).peekable(), queues.peekable());
        let (mut in_use, mut jobs) = (
            in_use.map(|(name, ..)| name).peekable(),
            self.store.records().jobs_from(from).map(|job| &job.name).peekable(),
        );
        core::iter::from_fn(move || {
            // With `chain` and `min`, LLVM 22 crashes in the shipped build: the branch weights of a switch no longer fit its cases.
            let next = *match (in_use.peek(), jobs.peek()) {
                (Some(one), Some(other)) => one.min(other),
                (one, other) => one.or(other)?,
            };
            in_use.next_if_eq(&next);
            jobs.next_if_eq(&next);
            Some(next)
        })
    }

    /// The number of a name's records. A key counts once more for each KiB of its value.
    pub(super) fn weight_of(&self, name: &ResourceName) -> usize {
        let of_key = self.store.key(name).map(|key| 1 + (key.value.as_bytes().len() >> 10));
        of_key.unwrap_or_else(|| self.holdings_at(name).count())
            + self.store.queue_length(name) as usize
            + usize::from(self.store.job(name).is_some())
    }

    pub(crate) fn holdings_at(&self, name: &ResourceName) -> impl Iterator<Item = &Holding> {
        self.store.holdings(name).into_iter().flat_map(Holdings::iter)
    }

    pub(crate) fn waiters_at(&self, name: &ResourceName) -> impl Iterator<Item = &Waiter> {
        let queued = self.store.queue(name).into_iter().flat_map(Queue::in_order);
        queued.filter_map(|terms| self.store.waiter(&terms.request))
    }
}
