//! `/events`: the events of the locks, as Server-Sent Events.
//!
//! Owns: the stream's form and its signs of life. Never: a buffer for a slow reader; a reader that falls out of the
//! ring of events gets an error, and one that doesn't read is disconnected by the socket's time limit.

use super::answer::Answer;
use super::connection::POSITION;
use super::context::{HandlerContext, PeerClosed};
use super::query::{number, parameters};
use crate::service::{AdmittedCall, CallSource, Refused, Stamped, event_body};
use axum::body::{Body, Bytes};
use axum::extract::RawQuery;
use axum::response::{IntoResponse as _, Response};
use futures::FutureExt as _;
use futures::stream::unfold;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName};
use kunci_api::{Code, EventBody, Invalid, Problem};
use kunci_core::event::{Event, EventKind};
use kunci_core::view::ClosureView;
use kunci_process::Slot;
use kunci_process::sleep;
use kunci_replica::{Compacted, Lead, Watch};
use kunci_types::{ResourceScope, Revision};
use std::convert::Infallible;
use std::fmt::Write as _;
use std::sync::Arc;
use tokio::sync::watch;

/// The most events in one chunk. A reader that reconnects gets many events in few writes.
const EVENTS_PER_CHUNK: usize = 256;

/// What happens to the locks, from a revision on, as Server-Sent Events.
///
/// The event's `id` is its revision, its name the `kind`, its data one line of JSON. A comment comes as a sign of life
/// every 10 s. The stream ends with an event `compacted`, whose data is a problem, when the reader falls behind what is
/// kept; and with an event `forbidden` or `unauthenticated` when the reader may see them no longer.
#[utoipa::path(
    get, path = "/events", tag = "events",
    params(
        ("prefix" = Option<String>, Query, description = "Only resources whose names begin with this, and closures that touch them; without it also events about no resource."),
        ("after" = Option<u64>, Query, description = "Only events after this revision, 0 to 2^53 − 1. Without it: from now on."),
        ("cluster" = Option<String>, Query, description = "The cluster that the revision is of, as `Kunci-Cluster` said: for readers such as a browser's EventSource, which can't send that header."),
        ("Last-Event-ID" = Option<u64>, Header, description = "As browsers send it when they connect again; goes before `after`."),
    ),
    responses(
        (status = 200, description = "The stream.", body = EventBody, content_type = "text/event-stream"),
        (status = 410, description = "Events after that revision are no longer kept: `compacted`. Or this cluster hasn't given out that revision, or isn't the one that was named: `other_history`."),
    )
)]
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
    let (watch, after, admitted) = body;
    let lead = context.service.lead_changes();
    let stream =
        EventStream { context, lead, watch, prefix, gone, admitted, seen: after, told: None, _place: place };
    let chunks = unfold(Some(stream), |stream| async {
        let (chunk, stream) = stream?.next().await?;
        Some((Ok::<_, Infallible>(Bytes::from(chunk)), stream))
    });
    let headers = [
        (CONTENT_TYPE, "text/event-stream".to_owned()),
        (POSITION, position.to_string()),
        // Reverse proxies gather an answer before they pass it on, unless they are told.
        (HeaderName::from_static("x-accel-buffering"), "no".to_owned()),
    ];
    let response: Response = (headers, Body::from_stream(chunks)).into_response();
    Ok(response)
}

/// The parameters of a reader.
struct EventsQuery {
    prefix: String,
    after: Option<Revision>,
    /// Whose revision that is.
    cluster: Option<String>,
}

fn wanted(query: Option<&str>, headers: &HeaderMap) -> Result<EventsQuery, Invalid> {
    let [prefix, after, cluster] = parameters(query, ["prefix", "after", "cluster"])?;
    let revision = |field: &str, text: &str| number(field, text, 0, Revision::MAX.get()).map(Revision::new);
    let after = after.map(|text| revision("after", &text)).transpose()?.flatten();
    let after = match headers.get("last-event-id") {
        // Browsers repeat the address with its `after`; where they are is what this header says.
        Some(last) => revision("Last-Event-ID", last.to_str().unwrap_or("not text"))?,
        None => after,
    };
    Ok(EventsQuery { prefix: prefix.unwrap_or_default(), after, cluster })
}

/// One reader.
struct EventStream {
    context: HandlerContext,
    lead: watch::Receiver<Lead>,
    watch: Watch,
    prefix: String,
    gone: PeerClosed,
    admitted: AdmittedCall,
    /// Everything up to here was sent, or isn't wanted.
    seen: Revision,
    /// The last id that was sent.
    told: Option<Revision>,
    _place: Slot,
}

enum StreamStep {
    Event(Arc<Event>),
    Compacted(Compacted),
    Alive,
    /// Its reader may see no more.
    NoLongerAdmitted(Box<Refused>),
    End,
}

impl From<Option<Result<Arc<Event>, Compacted>>> for StreamStep {
    fn from(next: Option<Result<Arc<Event>, Compacted>>) -> Self {
        match next {
            Some(Ok(event)) => Self::Event(event),
            Some(Err(compacted)) => Self::Compacted(compacted),
            None => Self::End,
        }
    }
}

impl EventStream {
    /// The next chunk, and the stream unless that is its last.
    async fn next(mut self) -> Option<(String, Option<Self>)> {
        if self.told.is_none() {
            // At once, so that a reader knows that it is connected, and where a new connection has to go on.
            let chunk = format!("retry: 1000\n: after revision {}\n", self.seen) + &self.place();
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
                StreamStep::Event(event) => self.push(&event, &mut chunk),
                StreamStep::Alive => {
                    chunk.push_str(": alive\n");
                    chunk.push_str(&self.place());
                    break;
                }
                StreamStep::Compacted(compacted) => {
                    let problem = self.context.service.compacted(compacted);
                    let data = serde_json::to_string(&problem).unwrap_or_default();
                    // Writing to a text can't fail.
                    let _ = write!(chunk, "event: compacted\ndata: {data}\n\n");
                    return Some((chunk, None));
                }
                StreamStep::NoLongerAdmitted(refused) => {
                    let data = serde_json::to_string(&refused.problem).unwrap_or_default();
                    // Writing to a text can't fail.
                    let _ = write!(chunk, "event: {}\ndata: {data}\n\n", refused.problem.code.as_str());
                    return Some((chunk, None));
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
            // A node that doesn't lead any more may hear of nothing: its readers go on at the new leader.
            _ = self.lead.wait_for(|lead| *lead != Lead::Here) => StreamStep::End,
            refused = self.context.service.no_longer_admitted(&self.admitted) => StreamStep::NoLongerAdmitted(refused),
            next = self.watch.next() => next.into(),
            () = sleep(self.context.limits.alive_every) => StreamStep::Alive,
        }
    }

    fn push(&mut self, event: &Event, chunk: &mut String) {
        self.seen = event.revision;
        let is_wanted = match &event.kind {
            EventKind::Resource { resource, .. } => resource.as_str().starts_with(&self.prefix),
            EventKind::Closed(ClosureView { scope, .. }) | EventKind::Opened { scope, .. } => {
                scope.overlaps(&ResourceScope::Prefix(self.prefix.as_str().into()))
            }
            EventKind::PolicyChanged | EventKind::RevisionRaised | EventKind::AccessChanged => {
                self.prefix.is_empty()
            }
        };
        if !is_wanted {
            return;
        }
        let body: EventBody = event_body(event);
        let data = serde_json::to_string(&body).unwrap_or_default();
        // Writing to a text can't fail.
        let _ = write!(chunk, "id: {}\nevent: {}\ndata: {data}\n\n", event.revision, body.kind);
        self.told = Some(event.revision);
    }

    /// An id without data: no event for the reader, but where it goes on, past what it didn't want.
    fn place(&mut self) -> String {
        if self.told == Some(self.seen) {
            return "\n".to_owned();
        }
        self.told = Some(self.seen);
        format!("id: {}\n\n", self.seen)
    }
}
