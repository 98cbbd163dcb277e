//! Splits a connection's input into lines.
//!
//! A line's length is checked before the line is buffered, and an idle connection keeps no buffer.

use crate::net::streams::ClientStream;
use kunci_api::wire::native::{BadLine, ClientLine, LINE_BYTES_MAX, LineFault, request_bytes_max};
use std::io;

/// How much is read at a time.
pub(super) const READ_BYTES: usize = 16 << 10;

/// How much is read at a time while the node is short of memory.
pub(super) const SHORT_READ_BYTES: usize = 512;

/// Received bytes that weren't processed yet.
#[derive(Debug, Default)]
pub(super) struct LineBuffer {
    bytes: Vec<u8>,
    taken: usize,
    /// The next bytes continue a line that was refused as too long.
    is_too_long: bool,
}

/// A line that was received.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReceivedLine {
    /// A request.
    Line(ClientLine),
    /// A line that can't be read.
    Bad(BadLine),
    /// More of a line that was refused as too long, and that still doesn't end.
    MoreOfTheSame,
}

impl LineBuffer {
    /// Reads at most `bytes_max`; 0 is the end, and `None` a spurious wake-up. Call it only after [`Self::next`] has returned
    /// `None`.
    pub(super) fn read_from(
        &mut self,
        stream: &impl ClientStream,
        bytes_max: usize,
    ) -> io::Result<Option<usize>> {
        self.bytes.drain(..self.taken);
        self.taken = 0;
        let kept = self.bytes.len();
        self.bytes.resize(kept + bytes_max, 0);
        let read = match stream.try_read(self.bytes.get_mut(kept..).unwrap_or_default()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            read => read.map(Some),
        };
        self.bytes.truncate(kept + read.as_ref().map_or(0, |count| count.unwrap_or(0)));
        self.give_back();
        read
    }

    /// The next line. None when there is no whole one. `has_room` says whether the node can keep the long line of a pool.
    pub(super) fn next(&mut self, has_room: impl Fn() -> bool) -> Option<ReceivedLine> {
        loop {
            let rest = self.bytes.get(self.taken..).unwrap_or_default();
            match memchr::memchr(b'\n', rest) {
                Some(end) => {
                    self.taken += end + 1;
                    if std::mem::take(&mut self.is_too_long) {
                        continue;
                    }
                    let line = ClientLine::parse(rest.get(..end).unwrap_or_default());
                    return Some(line.map_or_else(ReceivedLine::Bad, ReceivedLine::Line));
                }
                // One more byte is allowed, for a `\r` before the line feed.
                None if rest.len() > LINE_BYTES_MAX + 1 => {
                    let is_pool = !self.is_too_long && rest.len() <= request_bytes_max(rest) + 1;
                    if is_pool && has_room() {
                        return None;
                    }
                    self.taken = self.bytes.len();
                    if std::mem::replace(&mut self.is_too_long, true) {
                        return Some(ReceivedLine::MoreOfTheSame);
                    }
                    return Some(ReceivedLine::Bad(BadLine {
                        subject: None,
                        tag: None,
                        why: if is_pool { LineFault::NoRoom } else { LineFault::TooLong },
                    }));
                }
                None => {
                    self.give_back();
                    return None;
                }
            }
        }
    }

    /// How many whole lines are left.
    pub(super) fn count(&self) -> usize {
        memchr::memchr_iter(b'\n', self.bytes.get(self.taken..).unwrap_or_default()).count()
    }

    /// Whether a line has begun and not ended.
    pub(super) fn has_begun(&self) -> bool {
        self.taken < self.bytes.len() || self.is_too_long
    }

    /// Frees the room that the unprocessed bytes don't need, and returns their number.
    pub(super) fn shrink(&mut self) -> usize {
        if self.bytes.len() - self.taken < self.bytes.capacity() {
            (self.bytes, self.taken) = (self.bytes.get(self.taken..).unwrap_or_default().to_vec(), 0);
        }
        self.bytes.len()
    }

    /// Discards the bytes that weren't processed.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    fn give_back(&mut self) {
        if self.taken == self.bytes.len() {
            (self.bytes, self.taken) = (Vec::new(), 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn came(lines: &mut LineBuffer, bytes: &[u8]) -> Vec<String> {
        lines.bytes.extend_from_slice(bytes);
        let all = std::iter::from_fn(|| lines.next(|| true));
        all.map(|came| match came {
            ReceivedLine::Line(ClientLine::Lock(line, ..)) => format!("{:?}", line.request.subject().op),
            ReceivedLine::Line(other) => format!("{other:?}"),
            ReceivedLine::Bad(bad) => bad.to_string(),
            ReceivedLine::MoreOfTheSame => "more".to_owned(),
        })
        .collect()
    }

    #[test]
    fn a_line_may_come_in_pieces_and_keeps_no_memory_behind() {
        let mut lines = LineBuffer::default();
        assert_eq!(came(&mut lines, b"P\r\nQ a\nH"), ["Ping", "Status"]);
        assert!(lines.has_begun());
        assert_eq!(came(&mut lines, b" 1"), [""; 0]);
        assert_eq!(came(&mut lines, b"\n"), ["Hello"]);
        assert!(!lines.has_begun());
        assert_eq!(lines.bytes.capacity(), 0);
    }

    #[test]
    fn only_the_line_of_a_pool_may_be_long_and_only_while_the_node_has_room() {
        let names: Vec<_> = (1..256).map(|number| format!("{number:0250}")).collect();
        let line = format!("A 0 30 try any=1 also={}", names.join(","));
        let mut lines = LineBuffer::default();
        assert_eq!(came(&mut lines, line.as_bytes()), [""; 0]);
        assert_eq!(came(&mut lines, b"\n"), ["Acquire"]);

        for too_long in [line.replace(" any=1", ""), line.repeat(2)] {
            assert!(
                came(&mut LineBuffer::default(), too_long.as_bytes())[0].starts_with("the line is too long")
            );
        }
        lines.bytes.extend_from_slice(line.as_bytes());
        assert!(matches!(
            lines.next(|| false),
            Some(ReceivedLine::Bad(BadLine { why: LineFault::NoRoom, .. }))
        ));
    }

    #[test]
    fn a_line_without_end_is_refused_before_it_is_kept() {
        let mut lines = LineBuffer::default();
        assert_eq!(came(&mut lines, &[b'x'; 4_097]), [""; 0]);
        let refused = came(&mut lines, b"x");
        assert!(refused[0].starts_with("the line is too long"), "{refused:?}");
        assert_eq!(lines.bytes.len(), lines.taken);
        assert_eq!(came(&mut lines, &[b'x'; 5_000]), ["more"]);
        assert_eq!(came(&mut lines, b"xx\nP\n"), ["Ping"]);
    }
}
