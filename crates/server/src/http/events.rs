//! `/events`: the events of the locks, as Server-Sent Events.
//!
//! Nothing is buffered for a slow reader. A reader that falls out of the ring buffer of events gets an error, and one that
//! doesn't read is disconnected by the socket's time limit.

use super::answer::Answer;
use super::context::HandlerContext;
use crate::http_format::headers::{LAST_EVENT_ID, POSITION};
use crate::http_format::query::{number, parameters};
use crate::http_format::request::PeerClosed;
use crate::routing::cells::events::moved;
use crate::service::{AdmittedCall, CallSource, Refused, Stamped};
use axum::body::{Body, Bytes};
use axum::extract::RawQuery;
use axum::response::{IntoResponse as _, Response};
use futures::FutureExt as _;
use futures::stream::unfold;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName};
use kunci_api::wire::{Code, EventBody, Invalid, Problem};
use kunci_core::event::{Event, EventKind};
use kunci_core::view::ClosureView;
use kunci_process::{Slot, sleep};
use kunci_replica::{Compacted, Lead, ScopedWatch};
use kunci_types::{ResourceScope, Revision};
use std::convert::Infallible;
use std::fmt::Write as _;
use tokio::sync::watch;

/// The most events in one chunk. A reader that reconnects gets many events in few writes.
const EVENTS_PER_CHUNK: usize = 256;

/// Stream the events of the locks, from a given revision, as Server-Sent Events.
///
/// An event's `id` is its revision, its name is the `kind`, and its data is one line of JSON. A comment is sent as a keep-alive
/// every 10 s. If the reader falls behind the events that are kept, the stream ends with an event `compacted`, whose data is an
/// error body. If the reader loses its right, the stream ends with an event `forbidden` or `unauthenticated`.
#[cfg_attr(test, utoipa::path(
    get, path = "/events", tag = "events",
    params(
        ("prefix" = Option<String>, Query, description = "Only resources whose names begin with this, and closures that touch them; without it also events about no resource."),
        ("after" = Option<u64>, Query, description = "Only events after this revision, 0 to 2^53 − 1. Without it: from now on. A prefix that spans cells takes a cursor, such as `0:128,1:193`, and has cursors as its ids."),
        ("cell" = Option<String>, Query, description = "In a federation: only the events of this cell."),
        ("cluster" = Option<String>, Query, description = "The cluster that the revision is of, as `Kunci-Cluster` said: for readers such as a browser's EventSource, which can't send that header."),
        ("Last-Event-ID" = Option<u64>, Header, description = "As browsers send it when they connect again; goes before `after`."),
    ),
    responses(
        (status = 200, description = "The stream.", body = EventBody, content_type = "text/event-stream"),
        (status = 410, description = "Events after that revision are no longer kept: `compacted`. Or this cluster hasn't given out that revision, or isn't the one that was named: `other_history`."),
    )
))]
pub(super) async fn events(
    context: HandlerContext,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    from: CallSource,
    gone: PeerClosed,
) -> Answer {
    let wanted = wanted(query.as_deref(), &headers);
    let EventsQuery { prefix, after, cluster } = wanted.map_err(|invalid| context.service.refuse(invalid))?;
    context.check_cluster(cluster.as_deref())?;
    let place = context.streams.take(from.address).map_err(|no_place| {
        context.count_stream_too_many();
        let problem = Problem::new(Code::Overloaded, no_place.detail("streams of events"));
        context.service.refuse(problem)
    })?;
    let Stamped { body, position } = context.service.watch(after, &prefix, &from).await?;
    let (watch, admitted) = body;
    let (watch, lead) =
        (watch.of_scope(ResourceScope::Prefix(prefix.as_str().into())), context.service.lead_changes());
    let stream = EventStream {
        context,
        lead,
        reminders: watch.reminders(),
        watch,
        prefix,
        gone,
        admitted,
        last_sent: None,
        _place: place,
    };
    let chunks = unfold(Some(stream), |stream| async {
        let (chunk, stream) = stream?.next().await?;
        Some((Ok::<_, Infallible>(Bytes::from(chunk)), stream))
    });
    let headers = [
        (CONTENT_TYPE, "text/event-stream".to_owned()),
        (POSITION, position.to_string()),
        // Reverse proxies buffer a response unless this header forbids it.
        (HeaderName::from_static("x-accel-buffering"), "no".to_owned()),
    ];
    let response: Response = (headers, Body::from_stream(chunks)).into_response();
    Ok(response)
}

/// The parameters of a reader.
struct EventsQuery {
    prefix: String,
    after: Option<Revision>,
    /// The cluster that the revision belongs to.
    cluster: Option<String>,
}

fn wanted(query: Option<&str>, headers: &HeaderMap) -> Result<EventsQuery, Invalid> {
    let [prefix, after, cluster, _] = parameters(query, ["prefix", "after", "cluster", "cell"])?;
    let revision = |field: &str, text: &str| number(field, text, 0, Revision::MAX.get()).map(Revision::new);
    let after = after.map(|text| revision("after", &text)).transpose()?.flatten();
    let after = match headers.get(LAST_EVENT_ID) {
        // Browsers reconnect to the same URL, with its old `after`. This header has their real position.
        Some(last) => revision("Last-Event-ID", last.to_str().unwrap_or("not text"))?,
        None => after,
    };
    Ok(EventsQuery { prefix: prefix.unwrap_or_default(), after, cluster })
}

/// The message that ends a stream with an error.
fn last(problem: &Problem) -> String {
    format!(
        "event: {}\ndata: {}\n\n",
        problem.code.as_str(),
        serde_json::to_string(problem).unwrap_or_default()
    )
}

/// One reader.
struct EventStream {
    context: HandlerContext,
    lead: watch::Receiver<Lead>,
    watch: ScopedWatch,
    reminders: watch::Receiver<()>,
    prefix: String,
    gone: PeerClosed,
    admitted: AdmittedCall,
    /// The last id that was sent.
    last_sent: Option<Revision>,
    _place: Slot,
}

enum StreamStep {
    Event(Box<Event>),
    Compacted(Compacted),
    Alive,
    /// The reader has lost the right to see the events.
    NoLongerAdmitted(Box<Refused>),
    End,
}

impl From<Option<Result<Event, Compacted>>> for StreamStep {
    fn from(next: Option<Result<Event, Compacted>>) -> Self {
        match next {
            Some(Ok(event)) => Self::Event(Box::new(event)),
            Some(Err(compacted)) => Self::Compacted(compacted),
            None => Self::End,
        }
    }
}

impl EventStream {
    /// The next chunk, and the stream unless that is its last.
    async fn next(mut self) -> Option<(String, Option<Self>)> {
        if self.last_sent.is_none() {
            // Sent at once, so that the reader knows that it is connected, and from which revision to resume if it reconnects.
            let chunk = format!("retry: 1000\n: after revision {}\n", self.watch.position()) + &self.place();
            return Some((chunk, Some(self)));
        }
        let mut chunk = String::new();
        for _ in 0..EVENTS_PER_CHUNK {
            let step = if chunk.is_empty() {
                self.wait().await
            } else {
                // Events that are there already are sent in the same chunk, without waiting for more.
                let Some(next) = self.watch.next().now_or_never() else { break };
                StreamStep::from(next)
            };
            match step {
                StreamStep::Event(event) if self.is_moved_by(&event) => {
                    return Some((chunk + &last(&moved()), None));
                }
                StreamStep::Event(event) => self.push(&event, &mut chunk),
                StreamStep::Alive => {
                    chunk.push_str(": alive\n");
                    chunk.push_str(&self.place());
                    break;
                }
                StreamStep::Compacted(compacted) => {
                    return Some((chunk + &last(&self.context.service.compacted(compacted)), None));
                }
                StreamStep::NoLongerAdmitted(refused) => {
                    return Some((chunk + &last(&refused.problem), None));
                }
                StreamStep::End => return (!chunk.is_empty()).then_some((chunk, None)),
            }
        }
        if chunk.is_empty() {
            chunk = self.place();
        }
        Some((chunk, Some(self)))
    }

    async fn wait(&mut self) -> StreamStep {
        tokio::select! {
            biased;
            () = self.context.stop.cancelled() => StreamStep::End,
            () = self.gone.0.cancelled() => StreamStep::End,
            // A node that has lost leadership may get no more events, so its readers reconnect to the new leader.
            _ = self.lead.wait_for(|lead| *lead != Lead::Here) => StreamStep::End,
            refused = self.context.service.no_longer_admitted(&self.admitted) => StreamStep::NoLongerAdmitted(refused),
            next = self.watch.next() => next.into(),
            Ok(()) = self.reminders.changed() => StreamStep::Alive,
            () = sleep(self.context.limits.alive_every) => StreamStep::Alive,
        }
    }

    /// Whether the events of some of the reader's names are in another cell before or after this one.
    fn is_moved_by(&self, event: &Event) -> bool {
        event.moved_shard().is_some_and(|shard| shard.touches(&self.prefix))
    }

    fn push(&mut self, event: &Event, chunk: &mut String) {
        let is_wanted = match &event.kind {
            EventKind::Resource { resource, .. } => resource.as_str().starts_with(&self.prefix),
            EventKind::Closed(ClosureView { scope, .. }) | EventKind::Opened { scope, .. } => {
                scope.overlaps(&ResourceScope::Prefix(self.prefix.as_str().into()))
            }
            EventKind::Znode { .. } | EventKind::Cell(_) => false,
            EventKind::PolicyChanged | EventKind::RevisionRaised | EventKind::AccessChanged => {
                self.prefix.is_empty()
            }
        };
        if !is_wanted {
            return;
        }
        let body: EventBody = self.context.service.dated_event(event);
        let data = serde_json::to_string(&body).unwrap_or_default();
        // Writing to a `String` can't fail.
        let _ = write!(chunk, "id: {}\nevent: {}\ndata: {data}\n\n", event.revision, body.kind);
        self.last_sent = Some(event.revision);
    }

    /// An id without data. The reader gets no event, but its position moves past the events that it didn't want.
    fn place(&mut self) -> String {
        let seen = self.watch.position();
        if self.last_sent.replace(seen) == Some(seen) { "\n".to_owned() } else { format!("id: {seen}\n\n") }
    }
}
