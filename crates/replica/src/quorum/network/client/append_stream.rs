//! Runs one of the library's request streams over a persistent connection.
//!
//! It matches answers to requests, and retries once on a fresh connection. Every wait for an answer has a time limit.
//!
//! A stream ends only after each request has its answer, and a clean end must not be reported as an error: after an error the
//! library waits before it opens the next stream.

use super::append_link::{AppendLink, Broken};
use super::{Appended, append_failed};
use crate::raft_types::TypeConfig;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use std::time::Duration;

/// Sends the requests of `input` and gives their answers.
pub(super) fn run<S>(link: &mut AppendLink, input: S, rpc_timeout: Duration) -> BoxStream<'_, Appended>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    link.tidy();
    let run = AppendRun { link, input: Some(input), rpc_timeout, waiting: 0, again: None };
    stream::unfold(Some(run), |run| async move {
        let mut run = run?;
        let answer = run.next().await?;
        // After anything but success the stream is over.
        let goes_on = matches!(answer, Ok(Ok(_)));
        Some((answer, goes_on.then_some(run)))
    })
    .boxed()
}

struct AppendRun<'l, S> {
    link: &'l mut AppendLink,
    /// `None` when all requests were taken.
    input: Option<S>,
    rpc_timeout: Duration,
    /// How many requests of this stream await their answer. The connection may have more answers outstanding: those for dropped
    /// streams come first.
    waiting: usize,
    /// The only request so far, if it was sent on an existing connection. If that connection is dead, the request is sent
    /// again.
    again: Option<AppendEntriesRequest<TypeConfig>>,
}

enum StreamEvent {
    Answer(Result<StreamAppendResult<TypeConfig>, Broken>),
    /// An answer for an earlier stream that was dropped.
    EarlierAnswer(Result<StreamAppendResult<TypeConfig>, Broken>),
    Request(AppendEntriesRequest<TypeConfig>),
    NoMoreRequests,
}

impl<S> AppendRun<'_, S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    async fn next(&mut self) -> Option<Appended> {
        while self.input.is_some() || self.waiting > 0 {
            let done = match self.event().await? {
                StreamEvent::Answer(Ok(answer)) => {
                    self.waiting = self.waiting.saturating_sub(1);
                    self.again = None;
                    return Some(Ok(answer));
                }
                StreamEvent::EarlierAnswer(Ok(Ok(_))) => Ok(()),
                // The rejection is for an earlier stream, but the other end sends no more answers on this connection after it.
                StreamEvent::EarlierAnswer(Ok(Err(_))) => self.connection_ended(Broken::Closed).await,
                StreamEvent::Answer(Err(broken)) | StreamEvent::EarlierAnswer(Err(broken)) => {
                    self.connection_ended(broken).await
                }
                StreamEvent::Request(request) => self.request(request).await,
                StreamEvent::NoMoreRequests => {
                    self.input = None;
                    Ok(())
                }
            };
            if let Err(broken) = done {
                return Some(Err(append_failed(self.link, broken)));
            }
        }
        None
    }

    /// Waits for the next request or answer. Both waits are cancel-safe.
    async fn event(&mut self) -> Option<StreamEvent> {
        let Self { link, input, .. } = self;
        let (is_up, has_room) = (link.is_up(), link.has_room());
        let is_earlier = link.owed() > self.waiting;
        tokio::select! {
            biased;
            answer = link.answer(), if is_up => {
                Some(if is_earlier { StreamEvent::EarlierAnswer(answer) } else { StreamEvent::Answer(answer) })
            }
            Some(event) = next_of(input), if has_room => Some(event),
            // Not reached: a stream whose connection is gone waits for no answer.
            else => None,
        }
    }

    async fn request(&mut self, request: AppendEntriesRequest<TypeConfig>) -> Result<(), Broken> {
        let (is_first, is_kept) = (self.waiting == 0, self.link.is_up());
        let sent = self.link.send(&request, self.rpc_timeout).await;
        self.again = (is_first && is_kept).then_some(request);
        match sent {
            Ok(()) => {
                self.waiting += 1;
                Ok(())
            }
            Err(broken) => self.try_again(broken).await,
        }
    }

    /// Handles a broken connection. That is no error if this stream had no answer outstanding.
    async fn connection_ended(&mut self, broken: Broken) -> Result<(), Broken> {
        if self.waiting == 0 { Ok(()) } else { self.try_again(broken).await }
    }

    /// Sends the only request again on a fresh connection. Receiving it twice does no harm at the other end.
    async fn try_again(&mut self, broken: Broken) -> Result<(), Broken> {
        let may_help = matches!(broken, Broken::Io(_) | Broken::Closed);
        let Some(request) = self.again.take().filter(|_| may_help) else { return Err(broken) };
        self.link.send(&request, self.rpc_timeout).await?;
        self.waiting = 1;
        Ok(())
    }
}

/// The next request, or the end of the input; `None` if the input had ended before.
async fn next_of<S>(input: &mut Option<S>) -> Option<StreamEvent>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    Some(input.as_mut()?.next().await.map_or(StreamEvent::NoMoreRequests, StreamEvent::Request))
}
