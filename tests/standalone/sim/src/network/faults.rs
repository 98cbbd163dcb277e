//! The effects of faults on the network.

use super::connection::{ConnectionPhase, Segment, SegmentInFlight, Side, SimConnection};
use super::route::{Host, Route, RouteQuality, sent_again_after};
use super::state::{Key, NetworkEvent, NetworkState};
use crate::randomness::Seeded;
use std::time::Duration;
use tokio::time::Instant;

/// When a fault breaks a connection right after data has arrived, the receiver has this long to read it.
const READ_WITHIN: Duration = Duration::from_millis(2);

impl NetworkState {
    pub(super) fn cut(&mut self, from: &str, to: &str) {
        let (from, to) = (self.host(from), self.host(to));
        if !self.routes.cut(from, to, Instant::now()) {
            return;
        }
        let is_between = |connection: &SimConnection| {
            let hosts = (connection.caller.host, connection.called.host);
            hosts == (from, to) || hosts == (to, from)
        };
        let keys: Vec<Key> = self
            .connections
            .iter()
            .filter(|(_, connection)| is_between(connection))
            .map(|(key, _)| *key)
            .collect();
        for key in keys {
            self.watch_silence(key, Side::Caller);
            self.watch_silence(key, Side::Called);
        }
    }

    pub(super) fn mend(&mut self, from: &str, to: &str) {
        let way = (self.host(from), self.host(to));
        self.mend_way(way);
    }

    pub(super) fn mend_all(&mut self) {
        self.routes.usual_again();
        self.refused.clear();
        let cuts: Vec<Route> = self.routes.cuts().copied().collect();
        cuts.into_iter().for_each(|way| self.mend_way(way));
        self.connections.values_mut().for_each(|connection| connection.slow_by = Duration::ZERO);
    }

    pub(super) fn last_arrival(&self) -> Option<Instant> {
        let ends = self.connections.values().flat_map(|connection| [&connection.caller, &connection.called]);
        ends.filter_map(|end| Some(end.flight.back()?.due)).max()
    }

    fn mend_way(&mut self, (from, to): Route) {
        if let Some(cut_for) = self.routes.mend(from, to, Instant::now()) {
            let asleep = self.waiting_for(|sender, receiver| (sender, receiver) == (from, to));
            self.send_again(asleep, cut_for);
        }
    }

    pub(super) fn set_quality(&mut self, from: &str, to: &str, quality: RouteQuality) {
        let (from, to) = (self.host(from), self.host(to));
        self.routes.set_quality(from, to, quality);
    }

    /// The connections that wait for a route.
    pub(super) fn waiting_for(&self, is_way: impl Fn(Host, Host) -> bool) -> Vec<NetworkEvent> {
        let mut waiting = Vec::new();
        for (key, connection) in &self.connections {
            let (caller, called) = (connection.caller.host, connection.called.host);
            if connection.is_held_up {
                match connection.phase {
                    ConnectionPhase::Requested if is_way(caller, called) => {
                        waiting.push(NetworkEvent::ConnectRequest(*key));
                    }
                    ConnectionPhase::Accepted if is_way(called, caller) => {
                        waiting.push(NetworkEvent::ConnectAccepted(*key));
                    }
                    _ => {}
                }
            }
            for (side, from, to) in [(Side::Caller, called, caller), (Side::Called, caller, called)] {
                let end = connection.end(side);
                if !end.flight.is_empty() && !end.is_scheduled && is_way(from, to) {
                    waiting.push(NetworkEvent::SegmentArrives(*key, side));
                }
            }
        }
        waiting
    }

    pub(super) fn send_again(&mut self, asleep: Vec<NetworkEvent>, cut_for: Duration) {
        for due in asleep {
            match due {
                NetworkEvent::ConnectRequest(key)
                | NetworkEvent::ConnectAccepted(key)
                | NetworkEvent::ConnectRefused(key) => {
                    if let Some(connection) = self.connections.get_mut(&key) {
                        connection.is_held_up = false;
                    }
                }
                NetworkEvent::SegmentArrives(key, side) => {
                    if let Some(connection) = self.connections.get_mut(&key) {
                        connection.end_mut(side).is_scheduled = true;
                    }
                }
                NetworkEvent::SilenceCheck(..) => {}
            }
            let after = sent_again_after(cut_for, &mut self.random);
            self.schedule(Instant::now() + after, due);
        }
    }

    pub(super) fn watch_silence(&mut self, key: Key, side: Side) {
        let Some(connection) = self.connections.get(&key) else { return };
        let end = connection.end(side);
        if !end.is_dropped && end.broken.is_none() {
            let at = Instant::now() + end.silence_max;
            self.schedule(at, NetworkEvent::SilenceCheck(key, side));
        }
    }

    fn open_of(&self, host: &str) -> Vec<Key> {
        let is_open = |connection: &SimConnection| {
            let (caller, called) = (self.name(connection.caller.host), self.name(connection.called.host));
            let is_of_host = caller == host || called == host;
            let is_whole = connection.caller.broken.is_none() && connection.called.broken.is_none();
            is_of_host && is_whole && connection.phase == ConnectionPhase::Open
        };
        self.connections.iter().filter(|(_, connection)| is_open(connection)).map(|(key, _)| *key).collect()
    }

    fn words(&self, key: Key) -> Option<String> {
        let connection = self.connections.get(&key)?;
        let (caller, called) = (self.name(connection.caller.host), self.name(connection.called.host));
        Some(format!("{caller} to {called}:{}", connection.port))
    }

    pub(super) fn break_one(&mut self, host: &str, random: &mut Seeded) -> Option<String> {
        let key = *random.pick(&self.open_of(host))?;
        let words = self.words(key);
        self.reset(key, random);
        words
    }

    pub(super) fn break_all(&mut self, from: &str, to: &str, random: &mut Seeded) {
        let way = (self.host(from), self.host(to));
        for key in self.open_of(to) {
            if self.connections.get(&key).is_some_and(|open| (open.caller.host, open.called.host) == way) {
                self.reset(key, random);
            }
        }
    }

    fn reset(&mut self, key: Key, random: &mut Seeded) {
        for side in [Side::Caller, Side::Called] {
            let Some(connection) = self.connections.get(&key) else { return };
            if !self.is_open(connection.end(side.other()).host, connection.end(side).host) {
                // The route is cut, so the reset is lost and later data may still arrive. Drop nothing, or the stream would have
                // a gap.
                self.watch_silence(key, side);
                continue;
            }
            let Some(end) = self.connections.get_mut(&key).map(|connection| connection.end_mut(side)) else {
                continue;
            };
            // A random part of the data in flight still arrives.
            let kept = random.index(end.flight.len() + 1);
            end.flight.truncate(kept);
            if let Some(SegmentInFlight { carried: Segment::Bytes(bytes), .. }) = end.flight.back_mut() {
                bytes.truncate(random.index(bytes.len()).max(1));
            }
            // Data that arrives before the reset may be read first.
            let last = end.flight.back().map(|parcel| parcel.due);
            self.send_from(key, side.other(), Segment::Reset);
            let end = self.connections.get_mut(&key).map(|connection| connection.end_mut(side));
            if let (Some(last), Some(SegmentInFlight { due, carried: Segment::Reset })) =
                (last, end.and_then(|end| end.flight.back_mut()))
            {
                *due = last.max(*due) + READ_WITHIN;
            }
        }
    }

    pub(super) fn slow_one(&mut self, host: &str, by: Duration, random: &mut Seeded) -> Option<String> {
        let key = *random.pick(&self.open_of(host))?;
        let connection = self.connections.get_mut(&key)?;
        connection.slow_by = by;
        for side in [Side::Caller, Side::Called] {
            connection.end_mut(side).flight.iter_mut().for_each(|parcel| parcel.due += by);
        }
        self.words(key)
    }
}
