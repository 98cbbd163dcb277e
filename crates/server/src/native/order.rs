//! Orders the responses on a connection.
//!
//! Untagged requests with the same operation and key are answered in the order in which they came. A tagged request is answered
//! as soon as it ends.

use kunci_api::wire::native::{SessionOp, Subject, Tag};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use tokio::time::Instant;

/// A map with room for this many lanes isn't shrunk.
const LANES_KEPT: usize = 32;

/// What a response repeats of its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Echo {
    Lock(Subject),
    Session(SessionOp),
}

/// The unanswered requests of one connection, with the results of those that must wait for an earlier one.
#[derive(Debug)]
pub(super) struct AnswerOrder<T> {
    lanes: HashMap<Echo, Lane<T>>,
    count: usize,
}

/// The place of a request in this order.
#[derive(Debug)]
pub(super) struct AnswerSlot {
    subject: Echo,
    turn: Turn,
    began: Option<Instant>,
}

impl AnswerSlot {
    /// Notes when its request came. The metrics count only such requests.
    pub(super) fn since(self, began: Instant) -> Self {
        Self { began: Some(began), ..self }
    }

    /// When its request came, where that was noted.
    pub(super) fn began(&self) -> Option<Instant> {
        self.began
    }

    /// What was requested.
    pub(super) fn subject(&self) -> &Echo {
        &self.subject
    }
}

#[derive(Debug)]
enum Turn {
    AtOnce(Tag),
    InLane(u64),
}

/// Untagged requests with the same operation and key. They are numbered in the order in which they came.
#[derive(Debug)]
struct Lane<T> {
    /// The numbers of the requests that aren't answered.
    open: Range<u64>,
    /// The results that wait for an earlier request's.
    early: BTreeMap<u64, T>,
}

/// A request whose turn it is to be answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DueAnswer<T> {
    pub(super) subject: Echo,
    pub(super) tag: Option<Tag>,
    pub(super) end: T,
}

impl<T> Default for AnswerOrder<T> {
    fn default() -> Self {
        Self { lanes: HashMap::new(), count: 0 }
    }
}

impl<T> AnswerOrder<T> {
    /// How many have no answer yet.
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Adds a request.
    pub(super) fn enter(&mut self, subject: Echo, tag: Option<Tag>) -> AnswerSlot {
        self.count += 1;
        if let Some(tag) = tag {
            return AnswerSlot { subject, turn: Turn::AtOnce(tag), began: None };
        }
        let lane =
            self.lanes.entry(subject.clone()).or_insert_with(|| Lane { open: 0..0, early: BTreeMap::new() });
        lane.open.end += 1;
        AnswerSlot { subject, turn: Turn::InLane(lane.open.end - 1), began: None }
    }

    /// Takes the result of a request, and returns it if it may be answered now. After an untagged one, ask [`Self::next_due`].
    pub(super) fn end(&mut self, place: AnswerSlot, end: T) -> Option<DueAnswer<T>> {
        let AnswerSlot { subject, turn, .. } = place;
        let tag = match turn {
            Turn::AtOnce(tag) => Some(tag),
            Turn::InLane(number) => {
                debug_assert!(self.lanes.contains_key(&subject), "a lane exists as long as it has a request");
                let lane = self.lanes.get_mut(&subject)?;
                if number != lane.open.start {
                    lane.early.insert(number, end);
                    return None;
                }
                lane.open.start += 1;
                None
            }
        };
        self.count -= 1;
        Some(DueAnswer { subject, tag, end })
    }

    /// The next untagged request with this subject, if its result has waited for the one that was just answered.
    pub(super) fn next_due(&mut self, subject: &Echo) -> Option<DueAnswer<T>> {
        let Entry::Occupied(mut entry) = self.lanes.entry(subject.clone()) else { return None };
        let lane = entry.get_mut();
        if lane.open.is_empty() {
            entry.remove();
            if self.lanes.capacity() > LANES_KEPT.max(8 * self.lanes.len()) {
                self.lanes.shrink_to_fit();
            }
            return None;
        }
        let end = lane.early.remove(&lane.open.start)?;
        lane.open.start += 1;
        self.count -= 1;
        Some(DueAnswer { subject: subject.clone(), tag: None, end })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_api::wire::native::Op;
    use kunci_types::ResourceName;

    fn subject(op: Op, key: &str) -> Echo {
        Echo::Lock(Subject { op, key: Some(ResourceName::parse(key).unwrap()) })
    }

    fn ends(order: &mut AnswerOrder<u32>, place: AnswerSlot, end: u32) -> Vec<u32> {
        let first = order.end(place, end);
        std::iter::successors(first, |due| order.next_due(&due.subject)).map(|due| due.end).collect()
    }

    /// Untagged requests with the same operation and key can be distinguished only by their order.
    #[test]
    fn untagged_requests_alike_are_answered_in_the_order_in_which_they_came() {
        let mut order = AnswerOrder::default();
        let places: Vec<AnswerSlot> = (0..3).map(|_| order.enter(subject(Op::Acquire, "k"), None)).collect();
        let [first, second, third] = places.try_into().unwrap();
        assert_eq!(ends(&mut order, second, 2), [0; 0]);
        assert_eq!(order.len(), 3);
        assert_eq!(ends(&mut order, first, 1), [1, 2]);
        let fourth = order.enter(subject(Op::Acquire, "k"), None);
        assert_eq!(ends(&mut order, fourth, 4), [0; 0]);
        assert_eq!(ends(&mut order, third, 3), [3, 4]);
        assert_eq!((order.len(), order.lanes.len()), (0, 0));
    }

    #[test]
    fn other_operations_other_keys_and_tags_wait_for_nobody() {
        let mut order = AnswerOrder::default();
        let _waits = order.enter(subject(Op::Acquire, "k"), None);
        for (op, key, tag) in
            [(Op::Release, "k", None), (Op::Acquire, "l", None), (Op::Acquire, "k", Some(Tag::new(1)))]
        {
            let place = order.enter(subject(op, key), tag);
            let due = order.end(place, 5);
            assert_eq!(due, Some(DueAnswer { subject: subject(op, key), tag, end: 5 }));
        }
        assert_eq!(order.len(), 1);
    }
}
