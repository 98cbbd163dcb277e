//! Drops commit notices that the next request makes redundant.
//!
//! After each commit the library sends every member a request without entries, which only says what is committed: a commit
//! notice. With one busy caller these are half of all messages, and each wakes both nodes. Entries, heartbeats and notices that a
//! member's clients wait for are never delayed.

use crate::raft_types::TypeConfig;
use futures::{Stream, StreamExt, stream};
use kunci_process::timeout_at;
use openraft::raft::AppendEntriesRequest;
use std::pin::Pin;
use std::time::Duration;

/// A member gets at most one notice in this time, so it applies an entry at most this much later.
const NOTICE_EVERY: Duration = Duration::from_millis(5);

type Request = AppendEntriesRequest<TypeConfig>;

/// Filters redundant notices out of a stream of requests. No notice is delayed while `is_awaited` says that clients of the member
/// are waiting.
pub(super) fn with_fewer_notices(
    requests: impl Stream<Item = Request> + Unpin,
    is_awaited: impl Fn() -> bool,
) -> impl Stream<Item = Request> {
    let start = (requests.peekable(), is_awaited, kunci_process::now());
    stream::unfold(start, |(mut requests, is_awaited, mut notice_due)| async move {
        loop {
            let request = requests.next().await?;
            if request.entries.is_empty() {
                if kunci_process::now() < notice_due && !is_awaited() {
                    let next = timeout_at(notice_due, Pin::new(&mut requests).peek()).await;
                    if next.ok().flatten().is_some_and(|next| replaces(next, &request)) {
                        continue;
                    }
                }
                notice_due = kunci_process::now() + NOTICE_EVERY;
            }
            return Some((request, (requests, is_awaited, notice_due)));
        }
    })
}

/// Whether `request` makes `notice` redundant.
fn replaces(request: &Request, notice: &Request) -> bool {
    request.prev_log_id == notice.prev_log_id && request.leader_commit >= notice.leader_commit
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{Entry, LogId, Payload, Vote};
    use kunci_types::NodeId;

    /// A caller who has an entry committed each millisecond, ten times. Returns when each notice is sent, and for which entry.
    async fn notices(is_awaited: bool) -> Vec<(u128, u64)> {
        let id = |index| LogId::new_term_index(1, index);
        let request = |previous, entries| Request {
            vote: Vote::new_committed(1, NodeId::new(1)),
            prev_log_id: Some(id(previous)),
            entries,
            leader_commit: Some(id(previous)),
        };
        let of_entry = async |index| {
            kunci_process::sleep(Duration::from_millis(1)).await;
            let entry = Entry { log_id: id(index), payload: Payload::Blank };
            stream::iter([request(index - 1, vec![entry]), request(index, Vec::new())])
        };
        let requests = Box::pin(stream::iter(1..=10).then(of_entry).flatten().chain(stream::pending()));
        let began = kunci_process::now();
        let sent = with_fewer_notices(requests, || is_awaited)
            .map(|request| (kunci_process::since(began).as_millis(), request))
            .take_until(kunci_process::sleep(Duration::from_secs(1)));
        let (notices, entries): (Vec<_>, Vec<_>) =
            sent.collect::<Vec<_>>().await.into_iter().partition(|(_, request)| request.entries.is_empty());
        assert!(entries.into_iter().map(|(at, _)| at).eq(1..=10), "no entry waits");
        notices.into_iter().map(|(at, notice)| (at, notice.leader_commit.unwrap().index)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_notice_goes_at_once_and_the_last_is_not_lost() {
        assert_eq!(notices(false).await, [(1, 1), (6, 6), (11, 10)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_with_clients_gets_each_notice_at_once() {
        assert!(notices(true).await.into_iter().eq((1..=10).map(|index| (index.into(), index))));
    }
}
