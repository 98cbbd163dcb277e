//! Requests in progress, as one future for each call of the service.

use super::batch;
use super::calls::CallEnd;
use super::order::AnswerSlot;
use futures::future::BoxFuture;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// One or more requests that are in progress.
pub(super) enum Call {
    /// A single request. It has its slot in the order of responses until it has ended.
    Alone(Option<AnswerSlot>, BoxFuture<'static, Option<CallEnd>>),
    Together(batch::Ends),
}

/// The answers of a call, one for each of its requests; `None` for a request whose client is gone.
pub(super) type Ended = Vec<(AnswerSlot, Option<CallEnd>)>;

impl Future for Call {
    type Output = Ended;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Ended> {
        match &mut *self {
            Self::Alone(place, end) => {
                let end = ready!(end.as_mut().poll(cx));
                Poll::Ready(place.take().map(|place| (place, end)).into_iter().collect())
            }
            Self::Together(ends) => {
                let ends = ready!(ends.as_mut().poll(cx));
                Poll::Ready(ends.into_iter().map(|(place, end)| (place, Some(end))).collect())
            }
        }
    }
}
