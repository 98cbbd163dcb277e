//! Delivers the data in flight when it is due.

use super::connection::{ConnectionPhase, Segment, SegmentInFlight, Side};
use super::state::{Key, NetworkEvent, NetworkState};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::Instant;

/// The most connections that wait to be accepted. Further requests get no answer.
const BACKLOG_MAX: usize = 128;
/// How long a host waits before it repeats a request to connect that got no answer because the backlog was full.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

impl NetworkState {
    /// Delivers all data that is due.
    pub(super) fn move_all(&mut self, now: Instant) {
        while let Some(due) = self.take_due(now) {
            match due {
                NetworkEvent::ConnectRequest(key) => self.asked(key, now),
                NetworkEvent::ConnectAccepted(key) => self.answered(key),
                NetworkEvent::ConnectRefused(key) => self.refused(key),
                NetworkEvent::SegmentArrives(key, side) => self.arrives(key, side, now),
                NetworkEvent::SilenceCheck(key, side) => self.silence(key, side, now),
            }
        }
    }

    fn asked(&mut self, key: Key, now: Instant) {
        let Some(connection) = self.connections.get_mut(&key) else { return };
        let (from, to, port) = (connection.caller.host, connection.called.host, connection.port);
        if connection.caller.is_dropped {
            // The caller gave up before the request arrived.
            self.connections.remove(&key);
            return;
        }
        if !self.is_open(from, to) {
            self.hold_up(key);
            return;
        }
        let (answer_due, _) = self.arrival(to, from);
        let Some(host) = self.hosts.get_mut(to) else { return };
        let incarnation = host.incarnation;
        match host.listeners.get_mut(&port) {
            Some(_) if self.refused.contains(&(from, to)) => {
                host.refusals += 1;
                self.schedule(answer_due, NetworkEvent::ConnectRefused(key));
            }
            Some(listener) if listener.backlog.len() < BACKLOG_MAX => {
                listener.backlog.push_back(key);
                self.woken.extend(listener.waiting.take());
                if let Some(connection) = self.connections.get_mut(&key) {
                    connection.phase = ConnectionPhase::Accepted;
                    connection.called.incarnation = incarnation;
                }
                self.schedule(answer_due, NetworkEvent::ConnectAccepted(key));
            }
            Some(_) => self.schedule(now + ASK_AGAIN_AFTER, NetworkEvent::ConnectRequest(key)),
            None => self.schedule(answer_due, NetworkEvent::ConnectRefused(key)),
        }
    }

    fn answered(&mut self, key: Key) {
        let Some(connection) = self.connections.get(&key) else { return };
        if !self.is_open(connection.called.host, connection.caller.host) {
            self.hold_up(key);
            return;
        }
        if let Some(connection) = self.connections.get_mut(&key) {
            connection.phase = ConnectionPhase::Open;
            self.woken.extend(connection.caller.writer.take());
        }
    }

    fn refused(&mut self, key: Key) {
        let Some(connection) = self.connections.get_mut(&key) else { return };
        connection.called.die();
        let is_heard = !self.routes.is_cut(connection.called.host, connection.caller.host);
        if is_heard {
            connection.caller.break_off(ErrorKind::ConnectionRefused, &mut self.woken);
        }
        self.forget_if_over(key);
    }

    fn hold_up(&mut self, key: Key) {
        if let Some(connection) = self.connections.get_mut(&key) {
            connection.is_held_up = true;
        }
    }

    fn arrives(&mut self, key: Key, side: Side, now: Instant) {
        let Some(connection) = self.connections.get_mut(&key) else { return };
        let (from, to) = (connection.end(side.other()).host, connection.end(side).host);
        connection.end_mut(side).is_scheduled = false;
        if !self.is_open(from, to) {
            // The data stays in flight, as TCP would retransmit it, and arrives when the route is open again.
            return;
        }
        let mut is_unknown = false;
        while let Some(connection) = self.connections.get_mut(&key) {
            let end = connection.end_mut(side);
            match end.flight.front() {
                Some(parcel) if parcel.due <= now => {}
                Some(parcel) => {
                    let due = parcel.due;
                    end.is_scheduled = true;
                    self.schedule(due, NetworkEvent::SegmentArrives(key, side));
                    break;
                }
                None => break,
            }
            let Some(SegmentInFlight { carried, .. }) = end.flight.pop_front() else { break };
            self.trace.mark(&[key, side as u64, size(&carried)]);
            if end.is_dropped {
                // The sender must learn that the connection doesn't exist.
                is_unknown |= !matches!(carried, Segment::Reset);
                continue;
            }
            match carried {
                Segment::Bytes(bytes) if end.arrived.is_empty() => end.arrived = bytes,
                Segment::Bytes(bytes) => end.arrived.extend_from_slice(&bytes),
                Segment::End => {
                    end.is_at_end = true;
                    self.woken.extend(end.watcher.take());
                }
                Segment::Reset => {
                    end.flight.clear();
                    end.break_off(ErrorKind::ConnectionReset, &mut self.woken);
                }
            }
            self.woken.extend(end.reader.take());
        }
        if is_unknown
            && self.connections.get(&key).is_some_and(|connection| !connection.end(side.other()).is_dropped)
        {
            self.send_from(key, side, Segment::Reset);
        }
        self.forget_if_over(key);
    }

    /// An end that receives nothing sends a keepalive, and gives up without an answer.
    fn silence(&mut self, key: Key, side: Side, now: Instant) {
        let Some(connection) = self.connections.get(&key) else { return };
        let end = connection.end(side);
        let (here, there, silence_max) = (end.host, connection.end(side.other()).host, end.silence_max);
        if end.is_dropped || end.broken.is_some() {
            return;
        }
        if connection.end(side.other()).is_dropped && connection.phase == ConnectionPhase::Open {
            // The other end is gone. If the keepalive gets through, the answer is a reset.
            if self.is_open(here, there) && !self.routes.is_cut(there, here) && end.flight.is_empty() {
                if let Some(connection) = self.connections.get_mut(&key) {
                    connection.end_mut(side).break_off(ErrorKind::ConnectionReset, &mut self.woken);
                }
                return;
            }
        }
        let cuts = [self.routes.cut_since(here, there), self.routes.cut_since(there, here)];
        let since = match cuts.into_iter().flatten().min() {
            Some(since) => since,
            None if self.is_up(there) => return,
            None => now - silence_max,
        };
        if since + silence_max <= now {
            self.trace.mark(&[key, side as u64, u64::MAX]);
            if let Some(connection) = self.connections.get_mut(&key) {
                connection.end_mut(side).break_off(ErrorKind::TimedOut, &mut self.woken);
            }
        } else {
            self.schedule(since + silence_max, NetworkEvent::SilenceCheck(key, side));
        }
    }
}

fn size(carried: &Segment) -> u64 {
    match carried {
        Segment::Bytes(bytes) => bytes.len() as u64,
        Segment::End => u64::MAX - 1,
        Segment::Reset => u64::MAX - 2,
    }
}
