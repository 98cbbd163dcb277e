//! Buffers the input and output of one connection, and limits how long a client may take to send a command or read a response.

use super::Hangup;
use super::pace::RefusalPace;
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::frame::{BadFrame, RespReader};
use crate::redis::limits::{COMMAND, COMMAND_WITHIN, CommandSize, UNSENT_BYTES_MAX, WRITE_WITHIN};
use bytes::{Bytes, BytesMut};
use kunci_process::{BoxedStream, now, sleep, timeout};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

/// The room for one read: some dozen commands of a pipeline.
const READ_BYTES: usize = 4 << 10;
/// The most buffered input: an incomplete argument, or the commands after one that waits.
const UNREAD_BYTES_MAX: usize = COMMAND.bytes_max + READ_BYTES;
/// How long a closing connection still reads. A socket closed with unread bytes is reset, and its peer may lose the last answer.
const LINGER: Duration = Duration::from_millis(100);

pub(super) struct RespWire {
    stream: BoxedStream,
    pub(super) version: RespVersion,
    /// Reads go here first, because the stream would fill the spare room of `unread` with zeros each time.
    read_buffer: Box<[u8; READ_BYTES]>,
    unread: BytesMut,
    frames: RespReader,
    /// When the first bytes of an incomplete command arrived.
    command_began: Option<Instant>,
    unsent: Vec<u8>,
    pub(super) pace: RefusalPace,
}

impl RespWire {
    pub(super) fn new(stream: BoxedStream) -> Self {
        Self {
            stream,
            version: RespVersion::Two,
            read_buffer: Box::new([0; READ_BYTES]),
            unread: BytesMut::new(),
            frames: RespReader::default(),
            command_began: None,
            unsent: Vec::new(),
            pace: RefusalPace::default(),
        }
    }

    /// The next command among the bytes that have arrived.
    pub(super) fn next_command(&mut self, size: CommandSize) -> Result<Option<Vec<Bytes>>, BadFrame> {
        let words = self.frames.next(&mut self.unread, size)?;
        if words.is_some() {
            self.command_began = None;
        }
        Ok(words)
    }

    /// When the command that has begun must be whole.
    pub(super) fn command_due(&mut self) -> Option<Instant> {
        let has_begun = self.frames.is_within_command() || !self.unread.is_empty();
        has_begun.then(|| *self.command_began.get_or_insert_with(now) + COMMAND_WITHIN)
    }

    /// Waits for more bytes. Nothing is lost when it is dropped.
    pub(super) async fn read(&mut self) -> Result<(), Hangup> {
        if self.unread.len() > UNREAD_BYTES_MAX {
            return Err(Hangup::Unreadable);
        }
        let Ok(count @ 1..) = self.stream.read(&mut *self.read_buffer).await else {
            return Err(Hangup::ClientLeft);
        };
        self.pace.note_input();
        self.unread.extend_from_slice(&self.read_buffer[..count]);
        Ok(())
    }

    pub(super) fn answer(&mut self, answer: &RedisAnswer) {
        self.pace.note_answer(answer);
        answer.write(self.version, &mut self.unsent);
    }

    pub(super) async fn flush_if_much(&mut self) -> Result<(), Hangup> {
        if self.unsent.len() >= UNSENT_BYTES_MAX { self.flush().await } else { Ok(()) }
    }

    /// Writes the answers. No command is read meanwhile, so a client that doesn't read holds up only itself.
    pub(super) async fn flush(&mut self) -> Result<(), Hangup> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        if let Some(pause) = self.pace.take_pause() {
            sleep(pause).await;
        }
        let write = async {
            self.stream.write_all(&self.unsent).await?;
            self.stream.flush().await
        };
        // The timer is made only if the socket is full.
        let written = tokio::select! {
            biased;
            written = write => written.map_err(|_| Hangup::ClientLeft),
            () = async { sleep(WRITE_WITHIN).await } => Err(Hangup::TooSlow),
        };
        self.unsent.clear();
        self.unsent.shrink_to(READ_BYTES);
        written
    }

    /// Writes the last answers and ends the connection.
    pub(super) async fn close(mut self) {
        if self.flush().await.is_ok() {
            let end = async {
                self.stream.shutdown().await?;
                tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
            };
            drop(timeout(LINGER, end).await);
        }
    }
}
