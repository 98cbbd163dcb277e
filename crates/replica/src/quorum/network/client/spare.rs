//! Finds the spare member: the follower whose answers a quorum doesn't need, because all others answer quickly.
//!
//! Only the last one in the order of succession can be spare. So the first, which stands for election when the leader ends, has the
//! whole log. If another follower stalls or dies, one request waits for [`PACE`] at most, and then no member is spare.

use super::pacing::PACE;
use kunci_process::{now, since};
use kunci_transport::Dialer;
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// After a slower answer, the last member might have been the faster one.
const QUICK_ANSWER: Duration = Duration::from_millis(2);

/// When each member last gave a quick answer to one kind of request. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(super) struct QuickAnswers(Arc<Mutex<BTreeMap<NodeId, Instant>>>);

impl QuickAnswers {
    pub(super) fn note_answer(&self, member: NodeId, took: Duration) {
        let mut answers = self.answers();
        if took <= QUICK_ANSWER {
            answers.insert(member, now());
        } else {
            answers.remove(&member);
        }
    }

    pub(super) fn is_spare(&self, dialer: &Dialer, member: NodeId) -> bool {
        self.is_spare_among(&dialer.roster().successors(dialer.me().node_id), member)
    }

    fn is_spare_among(&self, successors: &[NodeId], member: NodeId) -> bool {
        let [others @ .., last] = successors else { return false };
        let answers = self.answers();
        let is_quick = |other| answers.get(other).is_some_and(|at| since(*at) < PACE);
        *last == member && !others.is_empty() && others.iter().all(is_quick)
    }

    fn answers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_last_follower_is_spare_and_only_while_all_others_answer_quickly() {
        let (answers, [two, three, four]) = (QuickAnswers::default(), [2, 3, 4].map(NodeId::new));
        answers.note_answer(two, QUICK_ANSWER);
        answers.note_answer(four, Duration::ZERO);
        assert!(answers.is_spare_among(&[two, four], four));
        assert!(!answers.is_spare_among(&[two, four], two));
        assert!(!answers.is_spare_among(&[two, three, four], four), "the third hasn't answered");
        assert!(!answers.is_spare_among(&[four], four), "a quorum of two needs it");

        answers.note_answer(four, QUICK_ANSWER * 2);
        assert!(!answers.is_spare_among(&[four, two], two), "the last answer was slow");
        tokio::time::advance(PACE).await;
        assert!(!answers.is_spare_among(&[two, four], four), "the second has fallen silent");
    }
}
