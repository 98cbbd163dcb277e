//! Buffers the input and output of one connection, and limits the time and the memory for a command or a response.

use super::Hangup;
use super::pace::RefusalPace;
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::frame::{BadFrame, RespReader, bytes_of};
use crate::redis::limits::{COMMAND, COMMAND_WITHIN, CommandSize, UNSENT_BYTES_MAX, WRITE_WITHIN};
use bytes::{Bytes, BytesMut};
use kunci_process::{BoxedStream, ClientMemory, MemoryUse, NoMemory, Reservation, now, sleep, timeout};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

/// The room for one read: some dozen commands of a pipeline.
const READ_BYTES: usize = 4 << 10;
/// The most buffered input: an incomplete argument, or the commands after one that waits.
const UNREAD_BYTES_MAX: usize = COMMAND.bytes_max + READ_BYTES;
/// A command or an answer of this size is part of what its connection costs, and so is never refused for lack of memory.
const SMALL_BYTES: usize = 4 << 10;
/// How long a closing connection still reads. A socket closed with unread bytes is reset, and its peer may lose the last answer.
const LINGER: Duration = Duration::from_millis(100);

/// A command's words, or why it was dropped.
pub(super) type ReceivedCommand = Result<Vec<Bytes>, NoMemory>;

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
    /// The memory of the commands that were taken and aren't decided yet.
    taken_bytes: usize,
    /// Whether `unread` has more room than usual commands need.
    has_grown: bool,
    memory: Reservation,
}

impl RespWire {
    pub(super) fn new(stream: BoxedStream, memory: &ClientMemory) -> Self {
        Self {
            stream,
            version: RespVersion::Two,
            read_buffer: Box::new([0; READ_BYTES]),
            unread: BytesMut::new(),
            frames: RespReader::default(),
            command_began: None,
            unsent: Vec::new(),
            pace: RefusalPace::default(),
            taken_bytes: 0,
            has_grown: false,
            memory: memory.reservation(MemoryUse::Request, SMALL_BYTES),
        }
    }

    /// The next command among the bytes that have arrived. A command for which the node has no memory is refused as soon as its
    /// size is known. `is_in_multi` says that the connection would keep it until `EXEC`.
    pub(super) fn next_command(
        &mut self,
        size: CommandSize,
        is_in_multi: bool,
    ) -> Result<Option<ReceivedCommand>, BadFrame> {
        let was_skipping = self.frames.is_skipping();
        let words = self.frames.next(&mut self.unread, size)?;
        if words.is_some() || was_skipping != self.frames.is_skipping() {
            self.command_began = None;
        }
        if self.has_grown && self.unread.len() <= READ_BYTES {
            (self.unread, self.has_grown) = (BytesMut::from(&self.unread[..]), false);
        }
        let Some(words) = words else {
            let is_large = self.frames.announced_bytes() > SMALL_BYTES;
            let refused = is_large.then(|| self.memory.try_resize(self.input_bytes()).err()).flatten();
            return Ok(refused.inspect(|_| self.frames.skip_command()).map(Err));
        };
        let bytes = bytes_of(&words);
        // `EXEC` and `DISCARD` free what the commands before them take.
        if (bytes > SMALL_BYTES || (is_in_multi && words.len() > 1))
            && let Err(why) = self.memory.try_resize(self.taken_bytes + bytes)
        {
            return Ok(Some(Err(why)));
        }
        self.taken_bytes += bytes;
        Ok(Some(Ok(words)))
    }

    /// Notes that the connection keeps none of the commands that it has taken.
    pub(super) fn forget_commands(&mut self) {
        self.taken_bytes = 0;
        self.memory.shrink_to(self.input_bytes());
    }

    /// The memory of all undecided commands. Those that are still arriving count twice, because their buffer grows by doubling.
    fn input_bytes(&self) -> usize {
        self.taken_bytes + 2 * self.frames.announced_bytes().max(self.unread.len().saturating_sub(READ_BYTES))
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
        self.has_grown |= self.unread.len() > 2 * READ_BYTES;
        // The commands after one that waits.
        if self.unread.len() > self.frames.announced_bytes() + 2 * READ_BYTES {
            self.memory.try_resize(self.input_bytes()).map_err(|_| Hangup::Unreadable)?;
        }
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
        let input_bytes = self.input_bytes();
        let write = async {
            self.stream.write_all(&self.unsent).await?;
            self.stream.flush().await
        };
        // This runs only if the socket is full.
        let patience = async {
            let has_room = self.unsent.capacity() <= SMALL_BYTES
                || self.memory.try_resize(input_bytes + self.unsent.capacity()).is_ok();
            if has_room {
                sleep(WRITE_WITHIN).await;
            }
        };
        let written = tokio::select! {
            biased;
            written = write => written.map_err(|_| Hangup::ClientLeft),
            () = patience => Err(Hangup::TooSlow),
        };
        self.unsent.clear();
        self.unsent.shrink_to(SMALL_BYTES);
        self.memory.shrink_to(input_bytes);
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
