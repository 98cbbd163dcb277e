//! Parses Server-Sent Events, in the form that kunci sends.

use super::StreamedBody;

/// A stream of events from a server.
#[derive(Debug)]
pub(crate) struct Events {
    body: StreamedBody,
    parser: EventParser,
}

impl Events {
    /// Reads events from an answer's body.
    pub(crate) fn new(body: StreamedBody) -> Self {
        Self { body, parser: EventParser::default() }
    }

    /// Waits for the next events. An error says why no more will come. May be dropped and called again.
    pub(crate) async fn next(&mut self) -> Result<Vec<SentEvent>, String> {
        let bytes = self.body.next().await?.ok_or("the server ended the stream")?;
        let events = self.parser.push(&bytes);
        events.map_err(|EventTooLong| "the server sends something else than events".to_owned())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SentEvent {
    /// The event id: a revision, or a cursor over several cells.
    pub(crate) id: Option<String>,
    pub(crate) kind: Option<String>,
    /// The data, its lines joined.
    pub(crate) data: String,
}

/// The longest event; kunci never sends one this long.
const PENDING_BYTES_MAX: usize = 1 << 20;

/// Splits the received bytes into events.
#[derive(Debug, Default)]
struct EventParser {
    pending: Vec<u8>,
}

impl EventParser {
    /// Adds bytes and returns the events that are now complete. An error means that an event is too long.
    fn push(&mut self, bytes: &[u8]) -> Result<Vec<SentEvent>, EventTooLong> {
        self.pending.extend(bytes.iter().filter(|byte| **byte != b'\r'));
        let mut events = Vec::new();
        while let Some(end) = self.pending.windows(2).position(|pair| pair == b"\n\n") {
            let block: Vec<u8> = self.pending.drain(..end + 2).collect();
            let event = read(&String::from_utf8_lossy(&block));
            // The server sends comments without fields to keep the connection alive. They aren't events.
            if event != SentEvent::default() {
                events.push(event);
            }
        }
        if self.pending.len() > PENDING_BYTES_MAX { Err(EventTooLong) } else { Ok(events) }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct EventTooLong;

fn read(block: &str) -> SentEvent {
    let mut event = SentEvent::default();
    for line in block.lines() {
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "id" => event.id = Some(value.to_owned()).filter(|id| !id.is_empty()),
            "event" => event.kind = Some(value.to_owned()),
            "data" if event.data.is_empty() => event.data = value.to_owned(),
            "data" => event.data = format!("{}\n{value}", event.data),
            _ => {}
        }
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_whole_wherever_the_stream_is_cut() {
        let stream = b": alive\n\nid: 7\nevent: granted\ndata: {\"a\":1}\n\nid:8\r\ndata: x\r\n\r\n";
        let granted = SentEvent {
            id: Some("7".to_owned()),
            kind: Some("granted".to_owned()),
            data: "{\"a\":1}".to_owned(),
        };
        let other = SentEvent { id: Some("8".to_owned()), kind: None, data: "x".to_owned() };
        for size in 1..stream.len() {
            let mut parser = EventParser::default();
            let events = stream.chunks(size).flat_map(|bytes| parser.push(bytes).unwrap());
            assert_eq!(events.collect::<Vec<_>>(), [granted.clone(), other.clone()], "in pieces of {size}");
        }
    }

    #[test]
    fn an_event_without_an_end_is_given_up() {
        assert_eq!(EventParser::default().push(&vec![b'x'; PENDING_BYTES_MAX + 1]), Err(EventTooLong));
    }
}
