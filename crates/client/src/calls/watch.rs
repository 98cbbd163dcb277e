//! Follows the cluster's events. A broken stream goes on at the next server, after the last event.

use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind, Retry};
use crate::network::http::{Events, HttpServer, SentEvent, first_alive};
use crate::protocol::http_call::{HttpCall, with_query};
use kunci_api::wire::{Code, EventBody, Problem};
use kunci_process::sleep;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// A sequence of events that continues on a new stream when one breaks.
#[derive(Debug)]
pub struct Watch {
    context: Arc<ClientContext>,
    /// The given addresses, and then those that stand in for them.
    servers: Vec<HttpServer>,
    turn: usize,
    prefix: Option<String>,
    cell: Option<Arc<str>>,
    cursor: Option<String>,
    /// The id of the cluster, because revisions have a meaning only in its history.
    cluster: Option<String>,
    stream: Option<Events>,
    arrived: VecDeque<SentEvent>,
    /// Whether the last stream broke or didn't begin.
    is_interrupted: bool,
    /// Whether another cluster has taken the place of the first. The watch then starts at the oldest event that this cluster
    /// keeps.
    begins_anew: bool,
    /// The code with which a server last said that it can't serve now.
    unavailable: Option<Code>,
}

/// A message of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Watched {
    /// The cursor has moved past this event.
    Event(Box<EventBody>),
    /// A stream has begun.
    Connected,
    /// The stream broke for this reason. The next call tries again.
    Interrupted(String),
    /// Another cluster than before answers: its revisions begin anew, and so does the watch.
    OtherCluster,
}

impl Watch {
    /// The pause between two attempts to connect.
    pub const PAUSE: Duration = Duration::from_millis(500);

    pub(crate) fn new(
        context: Arc<ClientContext>,
        cell: Option<Arc<str>>,
        prefix: Option<String>,
        cursor: Option<String>,
    ) -> Self {
        Self {
            servers: context.servers.clone(),
            context,
            turn: 0,
            prefix: prefix.filter(|prefix| !prefix.is_empty()),
            cell,
            cursor,
            cluster: None,
            stream: None,
            arrived: VecDeque::new(),
            is_interrupted: false,
            begins_anew: false,
            unavailable: None,
        }
    }

    /// The revision of the last event, or the revision after which the watch began. A watch of several cells has none.
    pub fn last_seen(&self) -> Option<u64> {
        self.cursor()?.parse().ok()
    }

    /// The position after the last event, from which another watch can go on.
    pub fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Opens the first stream. Each server is tried once, and again until the client's retry timeout.
    pub(crate) async fn begin(&mut self) -> Result<(), Error> {
        let context = self.context.clone();
        let began_at = context.clock.now();
        loop {
            let outcome = match self.connect().await? {
                Watched::Connected => self.read_start().await,
                other => other,
            };
            let Watched::Interrupted(why) = outcome else { return Ok(()) };
            let (kind, limit) = match self.unavailable {
                Some(code) => (ErrorKind::Unavailable(code), context.retry.timeout),
                None => (ErrorKind::Unreachable, context.retry.outage),
            };
            if self.turn >= self.servers.len()
                && context.clock.now().plus(Self::PAUSE).since(began_at) >= limit
            {
                let detail = format!("the watch can't begin: {why}");
                return Err(Error::new(kind, Certainty::NotApplied, Retry::After(Self::PAUSE), detail));
            }
        }
    }

    /// Reads the revision after which the stream begins. Without it, a second stream would skip the events in between.
    async fn read_start(&mut self) -> Watched {
        while self.cursor.is_none()
            && self.arrived.is_empty()
            && let Some(stream) = &mut self.stream
        {
            match stream.next().await {
                Ok(events) => self.arrived.extend(events),
                Err(why) => {
                    // No revision was read yet, so the next stream may come from any cluster.
                    self.cluster = None;
                    return self.interrupt(why);
                }
            }
        }
        Watched::Connected
    }

    /// Waits for the next message. May be dropped and called again.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`Code::Compacted`] if the events after the last one aren't kept
    /// any more, or with the server's code if it refuses the watch.
    pub async fn next(&mut self) -> Result<Watched, Error> {
        self.context.runtime.clone().inside(self.read_next()).await
    }

    async fn read_next(&mut self) -> Result<Watched, Error> {
        loop {
            while let Some(event) = self.arrived.pop_front() {
                if let Some(event) = self.take(event)? {
                    return Ok(Watched::Event(Box::new(event)));
                }
            }
            let Some(stream) = &mut self.stream else { return self.connect().await };
            match stream.next().await {
                Ok(events) => self.arrived.extend(events),
                Err(why) => return Ok(self.interrupt(why)),
            }
        }
    }

    fn take(&mut self, event: SentEvent) -> Result<Option<EventBody>, Error> {
        self.cursor = event.id.or(self.cursor.take());
        if event.data.is_empty() {
            return Ok(None);
        }
        match event.kind.as_deref().and_then(Code::read) {
            // The access token was removed. The next stream sends a newer one from its file, or is refused.
            Some(Code::Unauthenticated) => {
                (self.stream, self.is_interrupted) = (None, true);
                Ok(None)
            }
            Some(Code::Compacted | Code::Forbidden) => {
                self.stream = None;
                let problem: Problem = serde_json::from_str(&event.data).map_err(Error::unreadable)?;
                Err(Error::refused(problem))
            }
            _ => serde_json::from_str(&event.data).map(Some).map_err(Error::unreadable),
        }
    }

    async fn connect(&mut self) -> Result<Watched, Error> {
        if self.is_interrupted {
            sleep(Self::PAUSE).await;
        } else if self.turn == 0 {
            let silent = first_alive(&self.servers).await;
            self.servers.rotate_left(silent);
        }
        let after = self.cursor.clone();
        let query = [("prefix", self.prefix.clone()), ("after", after), ("cluster", self.cluster.clone())];
        let call = HttpCall::get(with_query("/events", &query)).in_cell(self.cell.clone());
        let Some(server) = self.servers.get(self.turn % self.servers.len().max(1)) else {
            return Err(Error::unexpected_response());
        };
        match self.context.http.stream(server, &call, self.last_seen()).await {
            Ok(Ok(mut stream)) => {
                (self.is_interrupted, self.begins_anew) = (false, false);
                self.cluster = stream.cluster.take().or(self.cluster.take());
                self.stream = Some(Events::new(stream));
                Ok(Watched::Connected)
            }
            Ok(Err(problem)) => self.handle_refusal(*problem),
            Err(error) => Ok(self.interrupt(error.to_string())),
        }
    }

    fn handle_refusal(&mut self, problem: Problem) -> Result<Watched, Error> {
        match problem.code {
            code if code.status() == 503 => {
                self.unavailable = Some(code);
                Ok(self.interrupt(problem.detail))
            }
            // The servers answer, so the next call needs no pause.
            Code::OtherHistory if self.cluster.is_some() => {
                self.is_interrupted = false;
                (self.cursor, self.cluster, self.begins_anew) = (Some("0".to_owned()), None, true);
                Ok(Watched::OtherCluster)
            }
            Code::Compacted if self.begins_anew && problem.oldest.is_some() => {
                self.cursor = problem.oldest.map(|oldest| oldest.to_string());
                Ok(Watched::Interrupted("its first events aren't kept any more".to_owned()))
            }
            Code::OtherCluster if self.begins_anew && self.cursor.is_some() => {
                self.cursor = None;
                Ok(Watched::Interrupted("it has several cells, so the watch goes on from now".to_owned()))
            }
            _ => Err(Error::refused(problem)),
        }
    }

    fn interrupt(&mut self, why: String) -> Watched {
        (self.stream, self.is_interrupted) = (None, true);
        self.turn = self.turn.wrapping_add(1);
        self.servers.truncate(self.context.servers.len());
        self.servers.extend(self.context.stand_ins());
        Watched::Interrupted(why)
    }
}
