//! Runs one of the library's request streams. The library opens one for each heartbeat, and long ones for entries.
//!
//! A stream takes its client's connection, and gives it back only at a clean end. So no stream meets an answer that belongs to
//! another. Every wait for an answer has a time limit, since the library sets none.
//!
//! A clean end must not be reported as an error: after an error the library waits before it opens the next stream.

use super::append_link::{AppendLink, Broken};
use super::{Appended, PeerClient};
use crate::raft_types::TypeConfig;
use futures::StreamExt;
use futures::stream::{self, BoxStream, Fuse};
use openraft::raft::{AppendEntriesRequest, AppendResult};

type Request = AppendEntriesRequest<TypeConfig>;

/// Sends the requests of `input` and gives their answers.
pub(super) fn run<'c>(
    client: &'c mut PeerClient,
    input: BoxStream<'static, Request>,
) -> BoxStream<'c, Appended> {
    stream::unfold(Some(AppendRun::new(client, input)), |run| async move {
        let mut run = run?;
        let answer = run.next_for_library().await?;
        // After anything but success the stream is over, and its connection is closed.
        let goes_on = matches!(answer, Ok(Ok(_)));
        Some((answer, goes_on.then_some(run)))
    })
    .boxed()
}

/// Sends the requests of `input` until the first is answered, and gives that answer.
pub(super) async fn first_answer(
    client: &mut PeerClient,
    input: BoxStream<'static, Request>,
) -> Option<Appended> {
    let mut run = AppendRun::new(client, input);
    let answer = run.next_for_library().await?;
    if matches!(answer, Ok(Ok(_))) {
        run.give_link_back();
    }
    Some(answer)
}

struct AppendRun<'c> {
    client: &'c mut PeerClient,
    /// Opened when there is a request to send.
    link: Option<AppendLink>,
    input: Fuse<BoxStream<'static, Request>>,
    /// The only unanswered request, if it was sent on a connection that had been idle. That connection may have died unnoticed,
    /// and the request is then sent again.
    again: Option<Request>,
}

impl<'c> AppendRun<'c> {
    fn new(client: &'c mut PeerClient, input: BoxStream<'static, Request>) -> Self {
        Self { link: client.idle_link().take(), client, input: input.fuse(), again: None }
    }

    fn give_link_back(&mut self) {
        *self.client.idle_link() = self.link.take().map(AppendLink::passing_over_owed);
    }

    async fn next_for_library(&mut self) -> Option<Appended> {
        Some(self.next().await.transpose()?.map_err(|broken| self.client.append_failed(broken)))
    }

    /// The next answer, or `None` when all requests have theirs.
    async fn next(&mut self) -> Result<Option<AppendResult<TypeConfig>>, Broken> {
        loop {
            let Some(link) = &mut self.link else {
                let Some(request) = self.input.next().await else { return Ok(None) };
                self.connect_and_send(&request).await?;
                continue;
            };
            let (is_idle, takes_more) = (link.is_idle(), link.has_room() && !self.input.is_done());
            if is_idle && self.input.is_done() {
                self.give_link_back();
                return Ok(None);
            }
            // Both waits are cancel-safe.
            tokio::select! {
                biased;
                answer = link.answer() => match answer {
                    Ok(answered) => {
                        self.again = None;
                        self.client.note_answer(&answered);
                        return Ok(Some(answered.answer));
                    }
                    Err(_) if is_idle => self.link = None,
                    Err(broken) => self.try_again(broken).await?,
                },
                request = self.input.next(), if takes_more => {
                    let Some(request) = request else { continue };
                    let sent = link.send(&request).await;
                    self.again = is_idle.then_some(request);
                    if let Err(broken) = sent {
                        self.try_again(broken).await?;
                    }
                }
            }
        }
    }

    /// Sends the only request again on a fresh connection. Receiving it twice does no harm at the other end.
    async fn try_again(&mut self, broken: Broken) -> Result<(), Broken> {
        let may_help = matches!(broken, Broken::Io(_) | Broken::Closed);
        let Some(request) = self.again.take().filter(|_| may_help) else { return Err(broken) };
        self.connect_and_send(&request).await
    }

    async fn connect_and_send(&mut self, request: &Request) -> Result<(), Broken> {
        self.link = None;
        self.link.insert(self.client.connect().await?).send(request).await
    }
}
