//! Orders the responses on a connection.
//!
//! Untagged requests with the same operation and key are answered in the order in which they came. A tagged request is answered
//! as soon as it ends.

use kunci_api::native::{Op, Subject, Tag};
use std::collections::{HashMap, VecDeque};
use tokio::time::Instant;

/// The unanswered requests of one connection, with the results of those that must wait for an earlier one.
#[derive(Debug)]
pub(super) struct AnswerOrder<T> {
    lanes: HashMap<Subject, Lane<T>>,
    count: usize,
}

/// The place of a request in this order.
#[derive(Debug)]
pub(super) struct AnswerSlot {
    subject: Subject,
    turn: Turn,
    began: Option<Instant>,
}

impl AnswerSlot {
    /// Notes when its request came.
    pub(super) fn since(self, began: Instant) -> Self {
        Self { began: Some(began), ..self }
    }

    /// When its request came, where that was noted.
    pub(super) fn began(&self) -> Option<Instant> {
        self.began
    }

    /// The requested operation.
    pub(super) fn op(&self) -> Op {
        self.subject.op
    }
}

#[derive(Debug)]
enum Turn {
    AtOnce(Tag),
    InLane(u64),
}

/// Untagged requests with the same operation and key, oldest first.
#[derive(Debug)]
struct Lane<T> {
    /// The sequence number of the oldest request.
    first: u64,
    ends: VecDeque<Option<T>>,
}

/// A request whose turn it is to be answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DueAnswer<T> {
    pub(super) subject: Subject,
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
    pub(super) fn enter(&mut self, subject: Subject, tag: Option<Tag>) -> AnswerSlot {
        self.count += 1;
        if let Some(tag) = tag {
            return AnswerSlot { subject, turn: Turn::AtOnce(tag), began: None };
        }
        let lane =
            self.lanes.entry(subject.clone()).or_insert_with(|| Lane { first: 0, ends: VecDeque::new() });
        lane.ends.push_back(None);
        let number = lane.first + lane.ends.len() as u64 - 1;
        AnswerSlot { subject, turn: Turn::InLane(number), began: None }
    }

    /// Stores the result of a request, and returns all requests that may be answered now, in order.
    pub(super) fn end(&mut self, place: AnswerSlot, end: T) -> Vec<DueAnswer<T>> {
        let AnswerSlot { subject, turn, .. } = place;
        let due = match turn {
            Turn::AtOnce(tag) => vec![DueAnswer { subject, tag: Some(tag), end }],
            Turn::InLane(number) => self.end_in_lane(&subject, number, end),
        };
        self.count -= due.len();
        debug_assert!(self.lanes.len() <= self.count, "a lane is kept without a request");
        due
    }

    fn end_in_lane(&mut self, subject: &Subject, number: u64, end: T) -> Vec<DueAnswer<T>> {
        debug_assert!(self.lanes.contains_key(subject), "a lane exists as long as it has a request");
        let Some(lane) = self.lanes.get_mut(subject) else { return Vec::new() };
        let behind = usize::try_from(number - lane.first).unwrap_or(usize::MAX);
        debug_assert!(matches!(lane.ends.get(behind), Some(None)), "a request ends once, in its own place");
        if let Some(mine) = lane.ends.get_mut(behind) {
            *mine = Some(end);
        }
        let mut due = Vec::new();
        while let Some(end) = lane.ends.front_mut().and_then(Option::take) {
            lane.ends.pop_front();
            lane.first += 1;
            due.push(DueAnswer { subject: subject.clone(), tag: None, end });
        }
        if lane.ends.is_empty() {
            self.lanes.remove(subject);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_types::ResourceName;

    fn subject(op: Op, key: &str) -> Subject {
        Subject { op, key: Some(ResourceName::parse(key).unwrap()) }
    }

    fn ends(due: &[DueAnswer<u32>]) -> Vec<u32> {
        due.iter().map(|due| due.end).collect()
    }

    /// Untagged requests with the same operation and key can be distinguished only by their order.
    #[test]
    fn untagged_requests_alike_are_answered_in_the_order_in_which_they_came() {
        let mut order = AnswerOrder::default();
        let places: Vec<AnswerSlot> = (0..3).map(|_| order.enter(subject(Op::Acquire, "k"), None)).collect();
        let [first, second, third] = places.try_into().unwrap();
        assert_eq!(ends(&order.end(second, 2)), [0; 0]);
        assert_eq!(order.len(), 3);
        assert_eq!(ends(&order.end(first, 1)), [1, 2]);
        let fourth = order.enter(subject(Op::Acquire, "k"), None);
        assert_eq!(ends(&order.end(fourth, 4)), [0; 0]);
        assert_eq!(ends(&order.end(third, 3)), [3, 4]);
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
            assert_eq!(due, [DueAnswer { subject: subject(op, key), tag, end: 5 }]);
        }
        assert_eq!(order.len(), 1);
    }
}
