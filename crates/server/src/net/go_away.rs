//! Refuses an HTTP/2 connection without serving it: empty settings, and then a GOAWAY. RFC 9113, sections 3.4, 6.5, 6.8 and 7.

use super::streams::{self, ClientStream};
use super::unserved::Unserved;
use kunci_process::timeout;
use std::io;
use std::time::Duration;

/// How long the GOAWAY waits for the client's first call.
const FIRST_CALL_WITHIN: Duration = Duration::from_secs(1);
const PREFACE_BYTES: usize = 24;
const EMPTY_SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
const HEADERS: u8 = 1;
const GOAWAY: u8 = 7;

/// A GOAWAY frame which says that no call was served, and why.
pub(crate) struct GoAway(Vec<u8>);

impl GoAway {
    pub(super) fn new(why: Unserved, text: &str) -> Self {
        const REFUSED_STREAM: u8 = 0x7;
        const INADEQUATE_SECURITY: u8 = 0xc;
        const HTTP_1_1_REQUIRED: u8 = 0xd;
        let error = match why {
            Unserved::Closed => HTTP_1_1_REQUIRED,
            Unserved::WithoutTls => INADEQUATE_SECURITY,
            Unserved::TooMany => REFUSED_STREAM,
        };
        // The text is preceded by the last stream that was served, which is none, and by the error code.
        let length = u8::try_from(8 + text.len()).unwrap_or(u8::MAX);
        let mut frame = vec![0, 0, length, GOAWAY, 0, 0, 0, 0, 0];
        frame.extend([0, 0, 0, 0, 0, 0, 0, error]);
        frame.extend(text.bytes().take(usize::from(length) - 8));
        Self(frame)
    }

    /// Refuses a connection of which nothing has been read, and closes it.
    pub(super) async fn send(&self, stream: &impl ClientStream) {
        if stream.try_write(&EMPTY_SETTINGS).is_ok() {
            // If GOAWAY comes together with the settings, gRPC's C core retries its call on this connection in a tight loop, and
            // allocates until the call's deadline. Its first call shows that it is past that point.
            drop(timeout(FIRST_CALL_WITHIN, first_call(stream)).await);
            streams::refuse(&self.0, stream).await;
        }
    }
}

/// Discards a connection's frames until a call begins.
async fn first_call(stream: &impl ClientStream) -> io::Result<()> {
    let mut discarded = [0; 256];
    let mut before_next_frame = PREFACE_BYTES;
    loop {
        while before_next_frame > 0 {
            let count = before_next_frame.min(discarded.len());
            streams::read_exact(stream, discarded.split_at_mut(count).0).await?;
            before_next_frame -= count;
        }
        let mut head = [0; 9];
        streams::read_exact(stream, &mut head).await?;
        let [high, middle, low, kind, ..] = head;
        if kind == HEADERS {
            return Ok(());
        }
        before_next_frame = u32::from_be_bytes([0, high, middle, low]) as usize;
    }
}
