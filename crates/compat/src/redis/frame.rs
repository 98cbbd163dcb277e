//! Reads commands from the bytes of a connection. In RESP2 and RESP3 a command is an array of bulk strings.
//!
//! No library is used. Those for RESP parse any value, nested to any depth, and start again with each piece that arrives. A
//! server has to refuse a length before it waits for the bytes, and to look at each byte only once.

use crate::redis::limits::CommandSize;
use bytes::{Buf as _, Bytes, BytesMut};

/// The longest header line: a type byte such as `*`, the digits of any allowed length, and CRLF.
const HEADER_BYTES_MAX: usize = 16;
/// Words share allocations of this size. A word that is kept, such as a channel's name, keeps no more than that.
const SHARED_BYTES: usize = 512;
/// The most words for which room is made before they arrive.
const RESERVED_WORDS_MAX: usize = 10;
/// What a word takes beside its bytes.
const WORD_BYTES: usize = 2 * size_of::<Bytes>();

/// Why no more commands can be read from a connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadFrame {
    #[error("expected '{expected}', got '{}'", found.escape_ascii())]
    Sign { expected: char, found: u8 },
    #[error("invalid length: expected digits and CRLF")]
    Length,
    #[error("a command of {found} words: expected 1 to {max}")]
    Words { found: usize, max: usize },
    #[error("a command of more than {max} bytes")]
    Large { max: usize },
    #[error("a word is longer than its length says: expected CRLF")]
    End,
}

/// The part of a command that has arrived.
#[derive(Debug, Default)]
pub(crate) struct RespReader {
    words: Vec<Bytes>,
    /// Room for the next words.
    room: BytesMut,
    /// How many words are still to come.
    missing: usize,
    bytes: usize,
    /// The length of the word whose bytes are awaited.
    awaited: usize,
    /// While the command is skipped: how many bytes of its current word are still to come.
    skipped: Option<usize>,
}

/// The memory of a command's words.
pub(crate) fn bytes_of(words: &[Bytes]) -> usize {
    words.iter().map(|word| WORD_BYTES + word.len()).sum()
}

impl RespReader {
    /// Takes the next whole command from `input`. It has at least one word.
    pub(crate) fn next(
        &mut self,
        input: &mut BytesMut,
        size: CommandSize,
    ) -> Result<Option<Vec<Bytes>>, BadFrame> {
        if !self.skip(input, size)? {
            return Ok(None);
        }
        if self.missing == 0 {
            let Some((count, header_bytes)) = header(input, b'*')? else { return Ok(None) };
            if !(1..=size.words_max).contains(&count) {
                return Err(BadFrame::Words { found: count, max: size.words_max });
            }
            input.advance(header_bytes);
            (self.missing, self.bytes) = (count, 0);
            // Succeeds if the words of earlier commands are dropped.
            _ = self.room.try_reclaim(SHARED_BYTES);
            self.words.reserve_exact(count.min(RESERVED_WORDS_MAX));
        }
        while self.missing > 0 {
            let Some((length, start)) = header(input, b'$')? else { return Ok(None) };
            if self.bytes.saturating_add(length) > size.bytes_max {
                return Err(BadFrame::Large { max: size.bytes_max });
            }
            let end = start + length;
            match input.get(end..end + 2) {
                None => {
                    self.awaited = length;
                    return Ok(None);
                }
                Some(b"\r\n") => self.awaited = 0,
                Some(_) => return Err(BadFrame::End),
            }
            self.push_word(&input[start..end]);
            input.advance(end + 2);
            self.missing -= 1;
            self.bytes += length;
        }
        Ok(Some(std::mem::take(&mut self.words)))
    }

    /// The memory that the incomplete command has announced.
    pub(crate) fn announced_bytes(&self) -> usize {
        if self.missing == 0 || self.is_skipping() {
            return 0;
        }
        self.bytes + self.awaited + WORD_BYTES * self.words.len()
    }

    /// Drops the incomplete command, and the rest of it when that arrives.
    pub(crate) fn skip_command(&mut self) {
        (self.words, self.awaited, self.skipped) = (Vec::new(), 0, Some(0));
    }

    /// Whether the rest of a dropped command is still to come.
    pub(crate) fn is_skipping(&self) -> bool {
        self.skipped.is_some()
    }

    /// Discards what has arrived of a dropped command, and says whether that was all.
    fn skip(&mut self, input: &mut BytesMut, size: CommandSize) -> Result<bool, BadFrame> {
        while let Some(skipped) = &mut self.skipped {
            let count = input.len().min(*skipped);
            input.advance(count);
            *skipped -= count;
            match (*skipped, self.missing) {
                (1.., _) => return Ok(false),
                (0, 0) => self.skipped = None,
                (0, _) => {
                    let Some((length, start)) = header(input, b'$')? else { return Ok(false) };
                    self.bytes = self.bytes.saturating_add(length);
                    if self.bytes > size.bytes_max {
                        return Err(BadFrame::Large { max: size.bytes_max });
                    }
                    *skipped = start + length + 2;
                    self.missing -= 1;
                }
            }
        }
        Ok(true)
    }

    fn push_word(&mut self, word: &[u8]) {
        if word.len() > SHARED_BYTES / 2 {
            return self.words.push(Bytes::copy_from_slice(word));
        }
        if self.room.capacity() < word.len() {
            self.room = BytesMut::with_capacity(SHARED_BYTES);
        }
        self.room.extend_from_slice(word);
        self.words.push(self.room.split().freeze());
    }

    /// Whether a command has begun.
    pub(crate) fn is_within_command(&self) -> bool {
        self.missing > 0 || self.is_skipping()
    }
}

/// The number in the line at the start of `input`, and the length of that line.
fn header(input: &[u8], sign: u8) -> Result<Option<(usize, usize)>, BadFrame> {
    let Some((&found, rest)) = input.split_first() else { return Ok(None) };
    if found != sign {
        return Err(BadFrame::Sign { expected: sign.into(), found });
    }
    let digits = rest.iter().take(HEADER_BYTES_MAX).take_while(|byte| byte.is_ascii_digit()).count();
    match &rest[digits..] {
        _ if digits + 3 > HEADER_BYTES_MAX => Err(BadFrame::Length),
        [] | [b'\r'] => Ok(None),
        [b'\r', b'\n', ..] => {
            let number = str::from_utf8(&rest[..digits]).ok().and_then(|text| text.parse().ok());
            Ok(Some((number.ok_or(BadFrame::Length)?, digits + 3)))
        }
        _ => Err(BadFrame::Length),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::limits::{COMMAND, STRANGERS_COMMAND};

    fn first(bytes: &[u8], size: CommandSize) -> Result<Option<Vec<Bytes>>, BadFrame> {
        RespReader::default().next(&mut bytes.into(), size)
    }

    #[test]
    fn commands_are_the_same_wherever_their_bytes_are_cut() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$4\r\n\r\n*\xff\r\n*2\r\n$4\r\nECHO\r\n$0\r\n\r\n";
        for piece in 1..=bytes.len() {
            let (mut reader, mut input, mut read) = (RespReader::default(), BytesMut::new(), Vec::new());
            for piece in bytes.chunks(piece) {
                input.extend_from_slice(piece);
                while let Some(words) = reader.next(&mut input, COMMAND).unwrap() {
                    read.push(words);
                }
            }
            assert_eq!(read, [[&b"GET"[..], b"\r\n*\xff"], [b"ECHO", b""]]);
            assert!(input.is_empty() && !reader.is_within_command());
        }
    }

    #[test]
    fn the_command_after_a_skipped_one_is_read_wherever_their_bytes_are_cut() {
        let rest = b"\r\n*1\r\n\r\n$2\r\nNX\r\n*1\r\n$4\r\nPING\r\n";
        for piece in 1..=rest.len() {
            let (mut reader, mut read) = (RespReader::default(), Vec::new());
            let mut input = BytesMut::from(&b"*3\r\n$3\r\nSET\r\n$7\r\na"[..]);
            assert_eq!(reader.next(&mut input, COMMAND), Ok(None));
            assert_eq!(reader.announced_bytes(), 3 + 7 + WORD_BYTES);
            reader.skip_command();
            for piece in rest.chunks(piece) {
                input.extend_from_slice(piece);
                read.extend(reader.next(&mut input, COMMAND).unwrap());
            }
            assert_eq!(read, [[&b"PING"[..]]]);
        }
    }

    #[test]
    fn a_size_is_refused_before_its_bytes_arrive() {
        assert_eq!(first(b"*8193\r\n", COMMAND), Err(BadFrame::Words { found: 8_193, max: 8_192 }));
        assert_eq!(first(b"*2\r\n$1\r\na\r\n$1048576\r\n", COMMAND), Err(BadFrame::Large { max: 1 << 20 }));
        assert_eq!(first(b"*2\r\n$1\r\na\r\n$1048575\r\n", COMMAND), Ok(None));
        assert_eq!(first(b"*1\r\n$16385\r\n", STRANGERS_COMMAND), Err(BadFrame::Large { max: 16 << 10 }));
        assert_eq!(first(b"*00000000000000", COMMAND), Err(BadFrame::Length));
    }

    #[test]
    fn only_an_array_of_bulk_strings_is_a_command() {
        for bad in ["PING\r\n", "*0\r\n", "*-1\r\n", "*\r\n", "*1\n", "*1\r\n*1\r\n", "*1\r\n$1\r\nab\r\n"] {
            assert!(first(bad.as_bytes(), COMMAND).is_err(), "{bad:?}");
        }
    }
}
