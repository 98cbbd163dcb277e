//! The states that named records have had, in the order in which the entries of all cells were first applied.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

pub(in crate::cells) struct Timeline<T> {
    /// The changes of each name, in order: the number of the change among all, and the state after it.
    changes: BTreeMap<String, Vec<(usize, Option<T>)>>,
    /// The time of each change, in µs of simulated time.
    times_us: Vec<u64>,
}

impl<T> Default for Timeline<T> {
    fn default() -> Self {
        Self { changes: BTreeMap::new(), times_us: Vec::new() }
    }
}

impl<T: PartialEq> Timeline<T> {
    /// Gives a name a state from now on; with `None` it has no record.
    pub(super) fn set(&mut self, name: &str, state: Option<T>, now_us: u64) {
        if self.last(name) != state.as_ref() {
            self.changes.entry(name.to_owned()).or_default().push((self.times_us.len(), state));
            self.times_us.push(now_us);
        }
    }

    pub(super) fn last(&self, name: &str) -> Option<&T> {
        self.changes.get(name)?.last()?.1.as_ref()
    }

    /// All states that a name has had.
    pub(super) fn history(&self, name: &str) -> impl Iterator<Item = &T> {
        self.changes.get(name).into_iter().flatten().filter_map(|(_, state)| state.as_ref())
    }

    /// The names with this prefix that have ever had a record.
    pub(super) fn names<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let later = self.changes.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        later.map(|(name, _)| name.as_str()).take_while(move |name| name.starts_with(prefix))
    }

    /// Each state that some names had together during a call, as their records in order of name. All names begin with `prefix`.
    pub(in crate::cells) fn states<'a>(
        &'a self,
        prefix: &'a str,
        is_meant: impl Fn(&str) -> bool,
        during_us: &Range<u64>,
    ) -> Vec<Vec<(&'a str, &'a T)>> {
        let first = self.times_us.partition_point(|at_us| *at_us < during_us.start);
        let end = self.times_us.partition_point(|at_us| *at_us <= during_us.end);
        let meant: Vec<_> = self
            .names(prefix)
            .filter(|name| is_meant(name))
            .map(|name| (name, &self.changes[name]))
            .collect();
        let count_before =
            |changes: &[(usize, _)], count: usize| changes.partition_point(|(number, _)| *number < count);
        let within = meant
            .iter()
            .flat_map(|(_, changes)| &changes[count_before(changes, first)..count_before(changes, end)]);
        let state_after = |count: usize| {
            let records = meant.iter().filter_map(|&(name, changes)| {
                Some((name, changes[..count_before(changes, count)].last()?.1.as_ref()?))
            });
            records.collect()
        };
        within.map(|(number, _)| number + 1).chain([first]).map(state_after).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_may_see_the_state_before_it_and_each_state_during_it() {
        let mut timeline = Timeline::default();
        for (name, state, at_us) in
            [("a/1", Some(1), 10), ("b", Some(2), 20), ("a/2", Some(3), 30), ("a/1", None, 30)]
        {
            timeline.set(name, state, at_us);
        }
        let states = |during_us| timeline.states("a/", |_| true, &during_us);

        assert_eq!(states(11..29), [[("a/1", &1)]]);
        assert_eq!(states(11..30), [vec![("a/2", &3)], vec![("a/1", &1), ("a/2", &3)], vec![("a/1", &1)]]);
        assert_eq!(states(31..40), [[("a/2", &3)]]);
    }
}
