//! The stream of entries from one node of a priority cluster to another. No answer to a client waits for it.
//!
//! ```text
//! follower  FROM index      source  the entries after it: ENTRY (index, bytes) …
//!                                   or, if it hasn't got those: CHUNK bytes … STATE index
//!                           source  ENTRY …, and IN_SYNC when it has first sent all, and when it is idle
//! ```
//!
//! The source closes the connection of a follower that is ahead of it, or has fallen too far behind.

use super::Priority;
use super::history::{EntryFeed, IndexedEntry, Lacking, weight};
use kunci_core::Restore;
use kunci_process::files::work;
use kunci_process::timeout;
use kunci_transport::{BODY_BYTES_MAX, Frame, Frames};
use kunci_types::{LogIndex, NodeId};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(super) const FROM: u8 = 1;
pub(super) const ENTRY: u8 = 2;
const CHUNK: u8 = 3;
pub(super) const STATE: u8 = 4;
pub(super) const IN_SYNC: u8 = 5;

/// An idle source shows this often that the connection works.
const IN_SYNC_EVERY: Duration = Duration::from_millis(500);
/// The time limit for receiving a frame.
const COMES_WITHIN: Duration = Duration::from_secs(2);
/// The time limit for sending a frame. A follower reads nothing while it checks a large state.
const LEAVES_WITHIN: Duration = Duration::from_secs(30);

impl Priority {
    /// Sends entries to a follower, until the connection ends.
    pub(super) async fn send_entries(&self, mut frames: Frames) -> io::Result<()> {
        let from: LogIndex = receive(&mut frames, BODY_BYTES_MAX).await?.value()?;
        let Some((lacking, mut feed)) = self.history.feed(from) else { return Ok(()) };
        // While a follower catches up, its limit on lag grows by the bytes that it is sent. Otherwise new entries would exceed
        // the limit before a large state has arrived.
        let mut allowed = Some(send_lacking(&mut frames, lacking, &feed).await?);
        loop {
            while let Ok(entry) = feed.entries.try_recv() {
                feed.allow(send_entry(&mut frames, &entry).await?);
            }
            if let Some(allowed) = allowed.take() {
                feed.allow(-allowed);
                send(&mut frames, &Frame::holding(IN_SYNC, &())?).await?;
            }
            flush(&mut frames).await?;
            match timeout(IN_SYNC_EVERY, feed.entries.recv()).await {
                Ok(Some(entry)) => feed.allow(send_entry(&mut frames, &entry).await?),
                Ok(None) => return Ok(()),
                Err(_) => send(&mut frames, &Frame::holding(IN_SYNC, &())?).await?,
            }
        }
    }

    /// Applies the entries of `source`, until the connection ends.
    pub(super) async fn receive_entries(&self, source: NodeId, mut frames: Frames) -> io::Result<()> {
        let index = self.parts.machine.answered(|_| ()).position.index;
        send(&mut frames, &Frame::holding(FROM, &index)?).await?;
        let (missed, mut has_caught_up) = (&self.parts.machine.missed, false);
        flush(&mut frames).await?;
        self.signals().source = Some(source);
        let mut restore = Restore::default();
        loop {
            let frame = receive(&mut frames, BODY_BYTES_MAX).await?;
            match frame.kind {
                ENTRY => {
                    let (index, entry): IndexedEntry = frame.value()?;
                    if !has_caught_up {
                        missed.note_catching_up(index);
                    }
                    self.history.follow(index, entry)?;
                }
                CHUNK => restore.chunk(&frame.body).map_err(io::Error::other)?,
                STATE => {
                    let whole = std::mem::take(&mut restore);
                    let checked = work(self.parts.snapshots.files(), async {
                        whole.finish().map_err(io::Error::other)
                    });
                    let index = frame.value()?;
                    self.history.replace(index, checked.await?)?;
                    missed.note_catching_up(index);
                    tracing::info!(from = source.get(), "took over the state of another node");
                }
                IN_SYNC => (self.signals().is_in_sync, has_caught_up) = (true, true),
                other => {
                    return Err(io::Error::other(format!("a frame of kind {other} isn't expected here")));
                }
            }
            if frame.kind == IN_SYNC || self.awaits_entries.load(Ordering::SeqCst) {
                self.facts_changed.notify_one();
            }
        }
    }
}

/// Sends the entries or the state that the follower lacks. Raises the feed's limit on lag by their size, and returns that size.
async fn send_lacking(frames: &mut Frames, lacking: Lacking, feed: &EntryFeed) -> io::Result<i64> {
    let mut allowed = 0;
    let mut allow = |bytes| {
        feed.allow(bytes);
        allowed += bytes;
    };
    match lacking {
        Lacking::Entries(entries) => {
            for entry in &entries {
                allow(send_entry(frames, entry).await?);
            }
        }
        Lacking::State(index, state) => {
            for chunk in state.chunks() {
                allow(weight(chunk.len()));
                send(frames, &Frame { kind: CHUNK, body: chunk.into() }).await?;
                // A fast follower never lets this task wait, and requests for locks share its thread.
                tokio::task::yield_now().await;
            }
            send(frames, &Frame::holding(STATE, &index)?).await?;
        }
    }
    Ok(allowed)
}

/// Sends one entry, and returns the bytes that it counts for in the follower's lag.
async fn send_entry(frames: &mut Frames, entry: &IndexedEntry) -> io::Result<i64> {
    send(frames, &Frame::holding(ENTRY, entry)?).await?;
    Ok(weight(entry.1.0.len()))
}

/// Puts a frame into the connection's buffer.
pub(super) async fn send(frames: &mut Frames, frame: &Frame) -> io::Result<()> {
    timeout(LEAVES_WITHIN, frames.writer.write(frame)).await.map_err(|_| io::ErrorKind::TimedOut)?
}

pub(super) async fn flush(frames: &mut Frames) -> io::Result<()> {
    timeout(LEAVES_WITHIN, frames.writer.flush()).await.map_err(|_| io::ErrorKind::TimedOut)?
}

/// The next frame; the end of the connection is an error.
pub(super) async fn receive(frames: &mut Frames, bytes_max: usize) -> io::Result<Frame> {
    let read =
        timeout(COMES_WITHIN, frames.reader.read(bytes_max)).await.map_err(|_| io::ErrorKind::TimedOut)?;
    read?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
