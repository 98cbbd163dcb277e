//! One connection: the data in flight in both directions, and the state of each end.

use super::route::Host;
use bytes::{Buf as _, BytesMut};
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::task::Waker;
use std::time::Duration;
use tokio::time::Instant;

/// The most unread bytes in one direction; then the sender must wait.
pub(super) const WINDOW_BYTES: usize = 64 << 10;
/// The most bytes that are recorded of what a caller sends. A fault replays them on a new connection, as duplicate requests.
const SAID_BYTES_MAX: usize = 16 << 10;

/// One end of a connection: the connecting host's, or the accepting one's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    Caller,
    Called,
}

impl Side {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Caller => Self::Called,
            Self::Called => Self::Caller,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPhase {
    /// The request to connect is in flight.
    Requested,
    /// The called host has accepted.
    Accepted,
    /// The caller has received the answer.
    Open,
}

/// Data or a signal in flight to one end.
pub(super) enum Segment {
    Bytes(BytesMut),
    /// The end of the data.
    End,
    /// The connection doesn't exist at the other end.
    Reset,
}

/// Data that arrives together.
pub(super) struct SegmentInFlight {
    pub(super) due: Instant,
    pub(super) carried: Segment,
}

pub(super) struct ConnectionEnd {
    pub(super) host: Host,
    /// Which of the host's successive processes owns this end.
    pub(super) incarnation: u64,
    /// Data in flight to this end.
    pub(super) flight: VecDeque<SegmentInFlight>,
    /// Whether an event is planned for the arrival of this data.
    pub(super) is_scheduled: bool,
    /// Data that has arrived and wasn't read yet.
    pub(super) arrived: BytesMut,
    /// Whether no more data follows.
    pub(super) is_at_end: bool,
    /// The error that this end has seen.
    pub(super) broken: Option<ErrorKind>,
    /// Whether this end was dropped.
    pub(super) is_dropped: bool,
    /// Whether this end has closed its sending side.
    pub(super) has_ended: bool,
    /// The number of bytes to this end that weren't read yet.
    pub(super) unread_bytes: usize,
    /// How long this end waits on a cut route before it gives up.
    pub(super) silence_max: Duration,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
    pub(super) watcher: Option<Waker>,
}

impl ConnectionEnd {
    pub(super) fn new(host: Host, incarnation: u64, silence_max: Duration) -> Self {
        Self {
            host,
            incarnation,
            flight: VecDeque::new(),
            is_scheduled: false,
            arrived: BytesMut::new(),
            is_at_end: false,
            broken: None,
            is_dropped: false,
            has_ended: false,
            unread_bytes: 0,
            silence_max,
            reader: None,
            writer: None,
            watcher: None,
        }
    }

    /// Wakes all tasks that wait at this end.
    pub(super) fn wake_all(&mut self, woken: &mut Vec<Waker>) {
        woken.extend([self.reader.take(), self.writer.take(), self.watcher.take()].into_iter().flatten());
    }

    /// Breaks this end with an error.
    pub(super) fn break_off(&mut self, why: ErrorKind, woken: &mut Vec<Waker>) {
        if self.broken.is_none() {
            self.broken = Some(why);
            self.arrived.clear();
            self.wake_all(woken);
        }
    }

    /// Drops this end after the death of its process.
    pub(super) fn die(&mut self) {
        self.is_dropped = true;
        self.broken = Some(ErrorKind::ConnectionReset);
        (self.reader, self.writer, self.watcher) = (None, None, None);
    }

    /// Whether nothing more can happen at this end.
    pub(super) fn is_over(&self) -> bool {
        self.is_dropped && self.flight.is_empty()
    }

    /// Adds data behind all data in flight. Data for the same time arrives together.
    pub(super) fn send(&mut self, due: Instant, soonest: Instant, carried: Segment) {
        if let (Some(SegmentInFlight { due, carried: Segment::Bytes(before) }), Segment::Bytes(bytes)) =
            (self.flight.back_mut(), &carried)
            && *due >= soonest
        {
            before.extend_from_slice(bytes);
            return;
        }
        let due = self.flight.back().map_or(due, |before| before.due.max(due));
        self.flight.push_back(SegmentInFlight { due, carried });
    }

    /// Reads the data that has arrived, as far as it fits.
    pub(super) fn read(&mut self, room: &mut [u8]) -> usize {
        let count = room.len().min(self.arrived.len());
        let (Some(room), Some(bytes)) = (room.get_mut(..count), self.arrived.get(..count)) else { return 0 };
        room.copy_from_slice(bytes);
        self.arrived.advance(count);
        self.unread_bytes = self.unread_bytes.saturating_sub(count);
        count
    }
}

/// A connection: its two ends, and a record of what the connecting host sent.
pub(super) struct SimConnection {
    pub(super) phase: ConnectionPhase,
    pub(super) port: u16,
    pub(super) caller: ConnectionEnd,
    pub(super) called: ConnectionEnd,
    /// The delay that a fault adds to all data of this connection.
    pub(super) slow_by: Duration,
    /// Whether the request to connect, or its answer, waits until a cut route works again.
    pub(super) is_held_up: bool,
    /// The first bytes that the caller sent, up to `SAID_BYTES_MAX`.
    pub(super) said: BytesMut,
}

impl SimConnection {
    pub(super) const fn end(&self, side: Side) -> &ConnectionEnd {
        match side {
            Side::Caller => &self.caller,
            Side::Called => &self.called,
        }
    }

    pub(super) const fn end_mut(&mut self, side: Side) -> &mut ConnectionEnd {
        match side {
            Side::Caller => &mut self.caller,
            Side::Called => &mut self.called,
        }
    }

    /// Records bytes that the caller sends, up to `SAID_BYTES_MAX`.
    pub(super) fn remember(&mut self, bytes: &[u8]) {
        let room = SAID_BYTES_MAX.saturating_sub(self.said.len());
        self.said.extend_from_slice(bytes.get(..room.min(bytes.len())).unwrap_or_default());
    }
}
