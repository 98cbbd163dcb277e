//! Splits a connection's bytes into frames, and writes its responses. A frame's length is checked before it is buffered.

use super::fault::{Rejection, Served};
use super::request::JuteFrame;
use super::response::put_code;
use bytes::{Buf as _, BytesMut};
use kunci_process::{
    BoxedStream, ClientMemory, MemoryUse, NoMemory, Reservation, now, sleep_until, timeout_at,
};
use kunci_types::Revision;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

/// The largest request of a client that has no session yet, or hasn't authenticated.
pub(super) const STRANGERS_BYTES_MAX: usize = 4 << 10;
/// A request up to this size is skipped, so that its client gets an error. ZooKeeper's own limit is 1 MiB.
const SKIPPED_BYTES_MAX: usize = 4 << 20;
/// A request's number and its operation.
const HEADER_BYTES: usize = 8;
const READ_BYTES: usize = 4 << 10;
/// A buffer keeps about this size, and is part of what its connection costs.
const KEPT_BYTES_MAX: usize = 4 << 10;
/// A frame takes so many times its length: in a buffer that grows by doubling, and as the requests that it becomes.
const FRAME_COPIES: usize = 4;

/// A client that keeps being refused is read once in this time. Some recipes repeat a refused request at once, and for ever.
pub(super) const REFUSAL_PAUSE: Duration = Duration::from_millis(100);
/// How many pauses a client is spared at first.
const PAUSES_SPARED: u32 = 10;

/// The bytes that haven't become frames yet.
#[derive(Default)]
pub(super) struct JuteInput {
    pub(super) bytes: BytesMut,
    to_skip: usize,
    /// The length of the frame that has arrived in part.
    awaited: usize,
}

impl JuteInput {
    pub(super) fn next_frame(&mut self, bytes_max: usize) -> Served<Option<JuteFrame>> {
        let skipped = self.to_skip.min(self.bytes.len());
        self.bytes.advance(skipped);
        self.to_skip -= skipped;
        let Some(found) = self.bytes.first_chunk().copied().map(i32::from_be_bytes) else { return Ok(None) };
        let Some(length) = usize::try_from(found).ok().filter(|length| *length <= SKIPPED_BYTES_MAX) else {
            return Err(Rejection::closing(
                "length",
                format!("a request has {found} bytes: expected at most {bytes_max}"),
            ));
        };
        let kept = if length > bytes_max { HEADER_BYTES } else { length };
        if self.bytes.len() < 4 + kept {
            self.awaited = kept;
            return Ok(None);
        }
        self.awaited = 0;
        self.bytes.advance(4);
        self.to_skip = length - kept;
        Ok(Some(JuteFrame { bytes: self.bytes.split_to(kept), length }))
    }
}

/// A connection with its buffers.
pub(super) struct JuteStream {
    stream: BoxedStream,
    pub(super) input: JuteInput,
    pub(super) output: Vec<u8>,
    /// Whether each frame gets its own write, and so its own TLS record. kazoo reads one frame and then waits for the socket, so
    /// it would see the rest of a record only after its next ping.
    pub(super) writes_each_frame: bool,
    /// Whether a request was refused since the last read.
    pub(super) has_refused: bool,
    /// When the pauses would end if none were spared.
    paused_until: Instant,
    input_memory: Reservation,
    output_memory: Reservation,
}

impl JuteStream {
    pub(super) fn new(stream: BoxedStream, memory: &ClientMemory) -> Self {
        Self {
            stream,
            input: JuteInput::default(),
            output: Vec::new(),
            writes_each_frame: false,
            has_refused: false,
            paused_until: now(),
            input_memory: memory.reservation(MemoryUse::Request, FRAME_COPIES * KEPT_BYTES_MAX),
            output_memory: memory.reservation(MemoryUse::Request, KEPT_BYTES_MAX),
        }
    }

    /// Waits for more bytes. Cancel-safe.
    pub(super) async fn read(&mut self, deadline: Instant) -> Served {
        if std::mem::take(&mut self.has_refused) {
            self.paused_until = self.paused_until.max(now()) + REFUSAL_PAUSE;
        }
        let spared = REFUSAL_PAUSE * PAUSES_SPARED;
        if self.paused_until > now() + spared {
            sleep_until(self.paused_until - spared).await;
        }
        self.input_memory.try_resize(FRAME_COPIES * self.input.awaited).map_err(without_memory)?;
        // Notifications may wait for the client's next ping.
        self.output_memory.try_resize(self.output.capacity()).map_err(without_memory)?;
        let bytes = &mut self.input.bytes;
        if bytes.len() < KEPT_BYTES_MAX && bytes.try_reclaim(2 * KEPT_BYTES_MAX + 1) {
            *bytes = BytesMut::from(&bytes[..]);
        }
        bytes.reserve(READ_BYTES);
        match timeout_at(deadline, self.stream.read_buf(bytes)).await {
            Ok(Ok(1..)) => Ok(()),
            Ok(Ok(0) | Err(_)) | Err(_) => Err(Rejection::QUIET_END),
        }
    }

    /// Adds the response to a rejected request. Fails if the rejection ends the connection.
    pub(super) async fn reject(
        &mut self,
        header: (i32, Revision),
        rejection: &Rejection,
        deadline: Instant,
    ) -> Served {
        self.has_refused |= rejection.has_reason();
        put_code(&mut self.output, header, rejection.code.ok_or(Rejection::QUIET_END)?);
        if rejection.ends_connection() {
            self.write(deadline).await.and(Err(Rejection::QUIET_END))
        } else {
            Ok(())
        }
    }

    /// Writes the output, but nothing after `deadline`.
    pub(super) async fn write(&mut self, deadline: Instant) -> Served {
        let late = || {
            Rejection::closing(
                "unread",
                "its responses couldn't be written in time: the client or this node is stalled",
            )
        };
        if now() >= deadline {
            return Err(late());
        }
        // This runs only if the socket is full.
        let patience = async {
            self.output_memory.try_resize(self.output.capacity()).map_err(without_memory)?;
            sleep_until(deadline).await;
            Err(late())
        };
        let written = tokio::select! {
            biased;
            written = Self::write_frames(&mut self.stream, &self.output, self.writes_each_frame) => {
                written.map_err(|_| Rejection::QUIET_END)
            }
            rejected = patience => rejected,
        };
        self.output.clear();
        self.output.shrink_to(KEPT_BYTES_MAX);
        self.output_memory.resize(0);
        written
    }

    async fn write_frames(
        stream: &mut BoxedStream,
        mut rest: &[u8],
        writes_each_frame: bool,
    ) -> std::io::Result<()> {
        while writes_each_frame
            && let Some(length) = rest.first_chunk().copied().map(u32::from_be_bytes)
            && let Some((frame, later)) = rest.split_at_checked(4 + length as usize)
        {
            stream.write_all(frame).await?;
            rest = later;
        }
        stream.write_all(rest).await
    }
}

/// The protocol has no error for this. The client connects again, and keeps its session.
fn without_memory(why: NoMemory) -> Rejection {
    Rejection::closing("memory", why.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::fault::KeeperCode;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_keeps_being_refused_is_read_ten_times_a_second() {
        let (mut client, node) = tokio::io::duplex(64);
        let (mut stream, began) = (JuteStream::new(Box::new(node), &ClientMemory::default()), now());
        let (refusal, deadline) =
            (Rejection::new(KeeperCode::ApiError, "", ""), began + Duration::from_secs(60));
        for round in 1..=30_u32 {
            stream.reject((1, Revision::ZERO), &refusal, deadline).await.unwrap();
            client.write_all(b"x").await.unwrap();
            stream.read(deadline).await.unwrap();
            assert_eq!((now() - began).as_millis() / 100, u128::from(round.saturating_sub(10)));
        }
    }
}
