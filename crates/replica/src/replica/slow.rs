//! Logs where a slow request has spent its time. A wait in a lock's queue doesn't count.

use crate::replica::Replica;
use crate::requests::proposal::{EntryTimes, ProposalAnswers};
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// The stages of a request, which add up to its whole time.
#[derive(Debug, PartialEq, Eq)]
struct Stages {
    /// Waiting for a place in an entry, except during syncs.
    queue: Duration,
    /// Waiting while this node's disk was syncing the log.
    sync: Duration,
    /// The rest of the wait for a quorum: the other members, their disks and the network.
    peer: Duration,
    /// Applying the entry.
    apply: Duration,
    /// Waiting for the connection's task to take the answer.
    answer: Duration,
}

impl Replica {
    /// Logs the stages of requests that have just been answered, if they took too long.
    pub(crate) fn note_if_slow(&self, arrived: Instant, decided: &ProposalAnswers) {
        let (slow, now) = (&self.parts.slow_requests, kunci_process::now());
        let total = now.saturating_duration_since(arrived);
        if total < slow.threshold {
            return;
        }
        self.parts.machine.measures.slow_requests.add(decided.answers.len() as u64);
        let stages = Stages::of(arrived..now, &decided.times, |span| self.parts.disk.syncing_during(&span));
        let stage = stages.longest();
        let Some(times) = slow.throttle.times(stage) else { return };
        let [total_ms, queue_ms, sync_ms, peer_ms, apply_ms, answer_ms] =
            [total, stages.queue, stages.sync, stages.peer, stages.apply, stages.answer]
                .map(|time| time.as_millis());
        tracing::warn!(
            stage,
            total_ms,
            queue_ms,
            sync_ms,
            peer_ms,
            apply_ms,
            answer_ms,
            times,
            "a request was slow"
        );
    }
}

impl Stages {
    /// `syncing` says for how much of a span the disk was syncing.
    fn of(whole: Range<Instant>, times: &EntryTimes, syncing: impl Fn(Range<Instant>) -> Duration) -> Self {
        let proposed = times.proposed.unwrap_or(whole.end);
        let applied = times.applied.clone().unwrap_or(whole.end..whole.end);
        let length = |span: Range<Instant>| span.end.saturating_duration_since(span.start);
        let (queued, committing) = (whole.start..proposed, proposed..applied.start);
        let (sync_queued, sync_committing) = (syncing(queued.clone()), syncing(committing.clone()));
        Self {
            queue: length(queued).saturating_sub(sync_queued),
            sync: sync_queued + sync_committing,
            peer: length(committing).saturating_sub(sync_committing),
            answer: length(applied.end..whole.end),
            apply: length(applied),
        }
    }

    fn longest(&self) -> &'static str {
        let Self { queue, sync, peer, apply, answer } = self;
        let stages = [(queue, "queue"), (sync, "sync"), (peer, "peer"), (apply, "apply"), (answer, "answer")];
        stages.into_iter().max().map_or("queue", |(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_counts_in_the_queue_and_in_the_commit_and_the_stages_add_up() {
        let (start, ms) = (kunci_process::now(), Duration::from_millis);
        let at = |offset| start + ms(offset);
        let times = EntryTimes { proposed: Some(at(100)), applied: Some(at(400)..at(403)) };
        let sync = at(10)..at(350);
        let syncing = |span: Range<Instant>| span.end.min(sync.end) - span.start.max(sync.start);

        let stages = Stages::of(start..at(410), &times, syncing);

        assert_eq!(
            stages,
            Stages { queue: ms(10), sync: ms(340), peer: ms(50), apply: ms(3), answer: ms(7) }
        );
        assert_eq!(stages.longest(), "sync");
    }

    #[test]
    fn an_entry_that_is_never_applied_has_waited_for_its_peers() {
        let start = kunci_process::now();
        let times = EntryTimes { proposed: Some(start), applied: None };
        let stages = Stages::of(start..start + Duration::from_secs(1), &times, |_| Duration::ZERO);
        assert_eq!((stages.longest(), stages.peer), ("peer", Duration::from_secs(1)));
    }
}
