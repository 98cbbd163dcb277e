//! Joins the requests that nobody waits for, because each request wakes two nodes, and each with entries costs a sync.
//!
//! - After each commit the library sends every member a request without entries, which only says what is committed: a commit
//!   notice. With one busy caller these are half of all messages.
//! - A quorum needs no answer of the [spare member](super::spare).
//!
//! Such a request goes at once if it is the first for a while, so rare requests never wait.

use crate::raft_types::{Payload, TypeConfig};
use futures::{Stream, StreamExt, stream};
use kunci_process::{now, timeout_at};
use openraft::raft::AppendEntriesRequest;
use std::pin::Pin;
use std::time::Duration;

/// A member gets at most one such request in this time, so it stores and applies an entry at most this much later.
pub(super) const PACE: Duration = Duration::from_millis(5);
/// A request with more bytes is worth its cost, and neither waits nor grows.
const JOINED_BYTES_MAX: usize = 32 << 10;

type Request = AppendEntriesRequest<TypeConfig>;

/// Which requests to a member may wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MayWait {
    /// The member has clients of its own, who wait until it has applied an entry.
    Nothing,
    Notices,
    NoticesAndEntries,
}

pub(super) fn paced(
    requests: impl Stream<Item = Request> + Unpin,
    may_wait: impl Fn() -> MayWait,
) -> impl Stream<Item = Request> {
    stream::unfold((requests.peekable(), may_wait, now()), |(mut requests, may_wait, mut due)| async move {
        let mut request = requests.next().await?;
        let waits = |allowed, request: &Request| match allowed {
            MayWait::Nothing => false,
            MayWait::Notices => request.entries.is_empty(),
            MayWait::NoticesAndEntries => is_small(request),
        };
        while waits(may_wait(), &request) {
            let next = match now() < due {
                true => {
                    timeout_at(due, Pin::new(&mut requests).next_if(|next| joins(&request, next))).await.ok()
                }
                false => None,
            };
            let Some(mut next) = next.flatten() else {
                due = now() + PACE;
                break;
            };
            request.entries.append(&mut next.entries);
            request.leader_commit = next.leader_commit;
        }
        Some((request, (requests, may_wait, due)))
    })
}

fn is_small(request: &Request) -> bool {
    let bytes = request.entries.iter().map(|entry| match &entry.payload {
        Payload::Normal(bytes) => size_of_val(entry) + bytes.0.len(),
        Payload::Blank | Payload::Membership(_) => JOINED_BYTES_MAX,
    });
    bytes.sum::<usize>() < JOINED_BYTES_MAX
}

/// Whether one request can say what both do. The library matches an answer to its requests by the last entry that it names.
fn joins(request: &Request, next: &Request) -> bool {
    let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
    (next.vote, next.prev_log_id) == (request.vote, last)
        && next.leader_commit >= request.leader_commit
        && (request.entries.is_empty() || is_small(next))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{Entry, EntryBytes, LogId, Vote};
    use kunci_types::NodeId;

    /// A caller who has an entry of `bytes` committed each millisecond, ten times. Returns for each request when it is sent, its
    /// entries, and its commit.
    async fn sent(may_wait: MayWait, bytes: usize) -> Vec<(u128, Vec<u64>, u64)> {
        let id = |index| LogId::new_term_index(1, index);
        let request = |previous, entries| Request {
            vote: Vote::new_committed(1, NodeId::new(1)),
            prev_log_id: Some(id(previous)),
            entries,
            leader_commit: Some(id(previous)),
        };
        let of_entry = async |index| {
            kunci_process::sleep(Duration::from_millis(1)).await;
            let entry =
                Entry { log_id: id(index), payload: Payload::Normal(EntryBytes(vec![0; bytes].into())) };
            stream::iter([request(index - 1, vec![entry]), request(index, Vec::new())])
        };
        let requests = Box::pin(stream::iter(1..=10).then(of_entry).flatten().chain(stream::pending()));
        let began = now();
        let summary = |request: Request| {
            let entries = request.entries.iter().map(|entry| entry.log_id.index).collect();
            (kunci_process::since(began).as_millis(), entries, request.leader_commit.unwrap().index)
        };
        let sent = paced(requests, || may_wait).map(summary);
        sent.take_until(kunci_process::sleep(Duration::from_secs(1))).collect().await
    }

    /// Checks that no entry waits, and returns when each notice is sent, and for which entry.
    async fn notices(may_wait: MayWait, bytes: usize) -> Vec<(u128, u64)> {
        let (notices, entries): (Vec<_>, Vec<_>) =
            sent(may_wait, bytes).await.into_iter().partition(|(_, entries, _)| entries.is_empty());
        let each_at_once = (1..=10).map(|index| (u128::from(index), vec![index]));
        assert!(entries.into_iter().map(|(at, entries, _)| (at, entries)).eq(each_at_once));
        notices.into_iter().map(|(at, _, commit)| (at, commit)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_notice_goes_at_once_and_the_last_is_not_lost() {
        assert_eq!(notices(MayWait::Notices, 9).await, [(1, 1), (6, 6), (11, 10)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_with_clients_gets_each_notice_at_once() {
        assert!(
            notices(MayWait::Nothing, 9).await.into_iter().eq((1..=10).map(|index| (index.into(), index)))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_spare_member_gets_the_first_entry_at_once_and_the_others_together() {
        let wanted = [(1, vec![1], 0), (6, vec![2, 3, 4, 5, 6], 5), (11, vec![7, 8, 9, 10], 10)];
        assert_eq!(sent(MayWait::NoticesAndEntries, 9).await, wanted);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_entry_never_waits() {
        assert_eq!(notices(MayWait::NoticesAndEntries, JOINED_BYTES_MAX).await.last(), Some(&(11, 10)));
    }
}
