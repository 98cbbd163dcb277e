//! A ZooKeeper session, kept as the Java client keeps it: it pings after a third of its timeout, doubts after two thirds of
//! silence or a closed connection, and resumes at any node with `setWatches`.

use super::wire::{IncomingFields, NO_NODE, OutgoingFields, ZnodeAnswer, ZnodeCall};
use crate::network::SimStream;
use crate::report::KeyUse;
use crate::workload::access;
use crate::workload::keys::KeyClient;
use crate::workload::keys::znode_record::{ZnodeEventType, ZnodeHeard, ZnodeSighting, ZnodeWatch};
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// The client's side of one session.
pub(super) struct ZnodeSession<'a> {
    pub(super) client: &'a mut KeyClient,
    /// The number of its current hold in the record.
    pub(super) hold: Option<usize>,
    pub(super) watches: BTreeSet<(ZnodeWatch, String)>,
    pub(super) id: u64,
    password: Bytes,
    asked_timeout_ms: u64,
    timeout_us: u64,
    is_expired: bool,
    xid: i32,
    zxid: u64,
    /// `None` while the client doubts.
    connection: Option<ZnodeConnection>,
    /// The requests without a response, each with its xid and the time of its sending.
    pending: VecDeque<(i32, u64, ZnodeCall)>,
    answers: Vec<ZnodeAnswer>,
}

struct ZnodeConnection {
    stream: SimStream,
    unread: BytesMut,
    sent_us: u64,
    heard_us: u64,
    node: String,
    /// How long that node had been frozen before.
    frozen_for: Duration,
}

impl ZnodeConnection {
    async fn next_frame(&mut self) -> Option<IncomingFields> {
        loop {
            if let Some(frame) = IncomingFields::take(&mut self.unread) {
                return Some(frame);
            }
            self.stream.read_buf(&mut self.unread).await.ok().filter(|count| *count > 0)?;
        }
    }
}

impl<'a> ZnodeSession<'a> {
    pub(super) fn new(client: &'a mut KeyClient) -> Self {
        let asked_timeout_ms = client.random.between(1_000, 4_000);
        Self {
            client,
            hold: None,
            watches: BTreeSet::new(),
            id: 0,
            password: Bytes::from_static(&[0; 16]),
            asked_timeout_ms,
            timeout_us: asked_timeout_ms * 1_000,
            is_expired: false,
            xid: 0,
            zxid: 0,
            connection: None,
            pending: VecDeque::new(),
            answers: Vec::new(),
        }
    }

    /// Sends calls in one pipeline. Returns the responses that came before the connection ended; `None` if the session has
    /// expired or the load has finished.
    pub(super) async fn ask(&mut self, calls: Vec<ZnodeCall>) -> Option<Vec<ZnodeAnswer>> {
        self.connect().await?;
        if self.client.percent(6) {
            self.send_late(calls);
        } else {
            self.send(calls).await;
        }
        while self.connection.is_some() && !self.pending.is_empty() {
            self.listen(u64::MAX).await;
        }
        Some(std::mem::take(&mut self.answers))
    }

    /// Repeats a call until it has a response.
    pub(super) async fn settle(&mut self, call: ZnodeCall) -> Option<ZnodeAnswer> {
        loop {
            if let Some(answer) = self.ask(vec![call.clone()]).await?.pop() {
                return Some(answer);
            }
        }
    }

    /// Keeps the session alive until a time, or until `is_done`.
    pub(super) async fn idle(&mut self, until_us: u64, is_done: impl Fn(&Self) -> bool) -> Option<()> {
        while self.now_us() < until_us && !is_done(self) {
            self.connect().await?;
            self.listen(until_us).await;
        }
        Some(())
    }

    /// Drops the connection.
    pub(super) fn doubt(&mut self) {
        self.client.link.tell(|| "doubts".to_owned());
        if self.hold.is_some() {
            self.client.link.count(KeyUse::ZnodeHolderDoubts);
        }
        self.connection = None;
    }

    pub(super) fn now_us(&self) -> u64 {
        self.client.link.now_us()
    }

    async fn connect(&mut self) -> Option<()> {
        // A lost cell has no machines.
        while !self.is_expired && !self.client.is_finished() && !self.client.link.sim().names().is_empty() {
            if self.connection.is_some() {
                return Some(());
            }
            let within = Duration::from_micros(self.timeout_us / 3);
            if kunci_process::timeout(within, self.handshake()).await.ok().flatten().is_none() {
                self.client.pause(20, 300).await;
            }
        }
        None
    }

    async fn handshake(&mut self) -> Option<()> {
        let link = self.client.link.clone();
        let mut names = link.sim().names();
        let number = self.client.random.index(names.len());
        let node = names.swap_remove(number);
        let frozen_for = self.frozen_for(&node);
        let (mut stream, sent_us) = (link.connect(number as u64).await.ok()?, link.now_us());
        let request = OutgoingFields::default().int(0).long(self.zxid).int(self.asked_timeout_ms as i32);
        stream.write_all(&request.long(self.id).counted(&self.password).flag(false).frame()).await.ok()?;
        let mut connection =
            ZnodeConnection { stream, unread: BytesMut::new(), sent_us, heard_us: 0, node, frozen_for };
        let mut fields = connection.next_frame().await?;
        let (_version, timeout_ms, id) = (fields.int()?, fields.int()?, fields.long()?);
        link.tell(|| format!("has session {id:x} for {timeout_ms} ms"));
        self.is_expired = timeout_ms <= 0;
        if self.is_expired {
            link.count(KeyUse::ZnodeSessionExpired);
            return None;
        }
        (self.id, self.password, self.timeout_us) = (id, fields.counted()?, timeout_ms as u64 * 1_000);
        connection.heard_us = link.now_us();
        self.connection = Some(connection);
        self.rely(sent_us);
        self.record(ZnodeHeard::Connected);
        let lost = self
            .pending
            .drain(..)
            .filter_map(|(.., call)| Some((call.unique_path()?.clone(), link.now_us())));
        link.record().znodes.lost_creates.extend(lost);
        let mut calls = Vec::from_iter(access::token(link.sim()).map(ZnodeCall::Auth));
        if !self.watches.is_empty() {
            link.count(KeyUse::ZnodeWatchesMoved);
            calls.push(ZnodeCall::SetWatches(self.zxid, self.watches.iter().cloned().collect()));
        }
        self.send(calls).await;
        Some(())
    }

    fn frozen_for(&self, node: &str) -> Duration {
        self.client.link.sim().with_machine(node, |machine| machine.frozen_for).unwrap_or(Duration::MAX)
    }

    /// Records how long the response to a request of this time lets the client rely on its session. A node that was frozen takes
    /// its last keep-alive for that much younger than it is.
    fn rely(&self, asked_us: u64) {
        let Some(connection) = &self.connection else { return };
        let frozen_for = self.frozen_for(&connection.node).saturating_sub(connection.frozen_for);
        let until = Duration::from_micros(asked_us + self.timeout_us * 2 / 3).saturating_sub(frozen_for);
        self.client.link.record().znodes.sure_until_us.insert(self.id, until.as_micros() as u64);
    }

    fn enqueue(&mut self, calls: Vec<ZnodeCall>) -> Vec<u8> {
        let mut bytes = Vec::new();
        for call in calls {
            self.xid += 1;
            let xid = call.xid(self.xid);
            self.client.link.tell(|| format!("asks {call:?}"));
            bytes.extend(call.frame(xid));
            self.pending.push_back((xid, self.now_us(), call));
        }
        bytes
    }

    async fn send(&mut self, calls: Vec<ZnodeCall>) {
        let (bytes, now_us) = (self.enqueue(calls), self.now_us());
        let Some(connection) = &mut self.connection else { return };
        connection.sent_us = now_us;
        if connection.stream.write_all(&bytes).await.is_err() {
            self.connection = None;
        }
    }

    /// Loses the connection with these calls in flight, as behind a proxy. They arrive before or after the session is resumed.
    fn send_late(&mut self, calls: Vec<ZnodeCall>) {
        let (bytes, late_ms) = (self.enqueue(calls), self.client.random.below(8).pow(2));
        let Some(ZnodeConnection { mut stream, .. }) = self.connection.take() else { return };
        kunci_process::spawn(async move {
            kunci_process::sleep(Duration::from_millis(late_ms)).await;
            // The node may have closed the connection.
            drop(stream.write_all(&bytes).await);
            kunci_process::sleep(Duration::from_millis(200)).await;
        });
    }

    /// Waits for one frame, at most until a time. Pings or doubts when that is due.
    async fn listen(&mut self, until_us: u64) {
        let (link, third_us) = (&self.client.link, self.timeout_us / 3);
        let Some(connection) = &mut self.connection else { return };
        let (ping_us, doubt_us) = (connection.sent_us + third_us, connection.heard_us + 2 * third_us);
        let within = Duration::from_micros(until_us.min(ping_us).min(doubt_us).saturating_sub(link.now_us()));
        let frame = kunci_process::timeout(within, connection.next_frame()).await;
        let now_us = link.now_us();
        if let Some(hold) = self.hold {
            let record = &mut link.record().znodes;
            let sure_us = &mut record.holds[hold].sure_us;
            sure_us.end = sure_us.end.max(now_us.min(record.sure_until_us[&self.id]));
        }
        match frame {
            Ok(Some(frame)) => {
                connection.heard_us = now_us;
                if self.hear(frame.clone()).is_none() {
                    self.client.link.nonsense(frame);
                    self.connection = None;
                }
            }
            Err(_) if now_us < ping_us.min(doubt_us) => {}
            Err(_) if now_us < doubt_us => self.send(vec![ZnodeCall::Ping]).await,
            Ok(None) | Err(_) => self.doubt(),
        }
    }

    /// `None` if the protocol doesn't allow this frame now.
    fn hear(&mut self, mut fields: IncomingFields) -> Option<()> {
        let xid = fields.int()?;
        if xid == -1 {
            let (_zxid, _error, code, _state) = (fields.long()?, fields.int()?, fields.int()?, fields.int()?);
            let (event, path) = (*ZnodeEventType::ALL.get((code - 1) as usize)?, fields.text()?);
            self.watches.retain(|(kind, of)| !(*of == path && event.fires(*kind)));
            self.client.link.count(KeyUse::ZnodeWatchFired);
            self.record(ZnodeHeard::Notification(event, path));
            return Some(());
        }
        let (_, asked_us, call) = self.pending.pop_front().filter(|(expected, ..)| *expected == xid)?;
        let answer = call.answer(fields)?;
        self.rely(asked_us);
        if matches!(call, ZnodeCall::SetWatches(..)) {
            self.record(ZnodeHeard::WatchesMoved { at_us: self.now_us() });
        }
        let zxid = if matches!(call, ZnodeCall::Ping | ZnodeCall::Auth(_)) { 0 } else { answer.zxid };
        if zxid > 0 {
            self.zxid = zxid;
        }
        if answer.error != 0 {
            self.client.link.tell(|| format!("gets error {} for {call:?}", answer.error));
            self.client.link.record().znodes.refused_creates.extend(call.unique_path().cloned());
        }
        let (mut read, mut sets) = (None, None);
        if let ZnodeCall::Read { kind, path, watches } = call {
            read = answer.shown.clone().map(|shown| (path.clone(), shown));
            sets = match (watches, kind, answer.error) {
                (true, ZnodeWatch::Exists, 0) => Some((ZnodeWatch::Data, path)),
                (true, ZnodeWatch::Exists, NO_NODE) | (true, _, 0) => Some((kind, path)),
                _ => None,
            };
        }
        if let Some((path, shown)) = read.clone().filter(|_| self.client.link.has_cells()) {
            let (place, during_us) = (self.client.link.sim().place(), asked_us..self.now_us());
            self.client.link.record().znodes.sightings.push(ZnodeSighting { place, path, shown, during_us });
        }
        self.watches.extend(sets.clone());
        self.record(ZnodeHeard::Response { asked_us, zxid, read, sets });
        if xid > 0 {
            self.client.link.sim().counts().operations += 1;
            self.answers.push(answer);
        }
        Some(())
    }

    fn record(&self, heard: ZnodeHeard) {
        self.client.link.tell(|| format!("hears {heard:?}"));
        self.client.link.record().znodes.heard.entry(self.id).or_default().push(heard);
    }
}
