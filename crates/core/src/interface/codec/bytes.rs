//! Numbers, texts, options and lists as bytes, and what can be wrong with them.

use alloc::vec::Vec;

/// Why bytes from the log or a snapshot can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Another release wrote it.
    #[error(
        "{what} has format {found}, and this kunci reads up to {known}: run the release that wrote it, or a newer one"
    )]
    UnknownFormat {
        /// What was read.
        what: &'static str,
        /// Its format.
        found: u8,
        /// The newest format that is known.
        known: u8,
    },
    /// A newer release wrote a command that this one doesn't know.
    #[error(
        "the log holds command {found}, which this kunci doesn't know: run the release that wrote it, or a newer one"
    )]
    UnknownCommand {
        /// The command's number.
        found: u8,
    },
    /// The bytes end too early.
    #[error("the bytes end in the middle of {what}")]
    Ends {
        /// The value that was being read.
        what: &'static str,
    },
    /// The bytes aren't a valid value.
    #[error("{what} is {found}, which has no meaning")]
    Meaningless {
        /// The value that was being read.
        what: &'static str,
        /// What was found, as a number.
        found: u64,
    },
    /// There are bytes left over.
    #[error("{bytes} bytes are left over after {what}")]
    LeftOver {
        /// What was read before.
        what: &'static str,
        /// How many are left.
        bytes: usize,
    },
}

/// A buffer that values are encoded into.
pub(crate) struct ByteWriter {
    pub(crate) bytes: Vec<u8>,
}

impl ByteWriter {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    pub(crate) fn u8(&mut self, number: u8) {
        self.bytes.push(number);
    }

    pub(crate) fn u32(&mut self, number: u32) {
        self.bytes.extend_from_slice(&number.to_be_bytes());
    }

    pub(crate) fn u64(&mut self, number: u64) {
        self.bytes.extend_from_slice(&number.to_be_bytes());
    }

    /// Writes a variant's tag and its one numeric field.
    pub(crate) fn tagged(&mut self, tag: u8, number: u64) {
        self.u8(tag);
        self.u64(number);
    }

    pub(crate) fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) {
        self.count(items.len());
        items.iter().for_each(|item| write(self, item));
    }

    pub(crate) fn count(&mut self, count: usize) {
        // No entry or text comes near this length. A longer one would get a wrong count here, and be refused when it is
        // read.
        self.bytes.extend_from_slice(&u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes());
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.count(text.len());
        self.bytes.extend_from_slice(text.as_bytes());
    }

    pub(crate) fn option<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        match value {
            None => self.u8(0),
            Some(value) => {
                self.u8(1);
                write(self, value);
            }
        }
    }
}

/// Reads values from bytes, and never panics, whatever the bytes are.
pub(crate) struct ByteReader<'a> {
    pub(crate) bytes: &'a [u8],
}

impl<'a> ByteReader<'a> {
    pub(crate) fn take(&mut self, count: usize, what: &'static str) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.bytes.split_at_checked(count).ok_or(DecodeError::Ends { what })?;
        self.bytes = rest;
        Ok(taken)
    }

    pub(crate) fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], DecodeError> {
        self.take(N, what)?.try_into().map_err(|_| DecodeError::Ends { what })
    }

    pub(crate) fn u8(&mut self, what: &'static str) -> Result<u8, DecodeError> {
        Ok(u8::from_be_bytes(self.array(what)?))
    }

    /// Takes the next byte if it is `tag`, and returns whether it was.
    pub(crate) fn take_tag(&mut self, tag: u8) -> bool {
        self.bytes.strip_prefix(&[tag]).map(|rest| self.bytes = rest).is_some()
    }

    pub(crate) fn u32(&mut self, what: &'static str) -> Result<u32, DecodeError> {
        Ok(u32::from_be_bytes(self.array(what)?))
    }

    pub(crate) fn u64(&mut self, what: &'static str) -> Result<u64, DecodeError> {
        Ok(u64::from_be_bytes(self.array(what)?))
    }

    pub(crate) fn count(&mut self, what: &'static str) -> Result<usize, DecodeError> {
        Ok(u32::from_be_bytes(self.array(what)?) as usize)
    }

    pub(crate) fn text(&mut self, what: &'static str) -> Result<&'a str, DecodeError> {
        let count = self.count(what)?;
        let bytes = self.take(count, what)?;
        core::str::from_utf8(bytes)
            .map_err(|fault| DecodeError::Meaningless { what, found: fault.valid_up_to() as u64 })
    }

    pub(crate) fn option<T>(
        &mut self,
        what: &'static str,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        match self.u8(what)? {
            0 => Ok(None),
            1 => read(self).map(Some),
            found => Err(DecodeError::Meaningless { what, found: found.into() }),
        }
    }

    /// The value whose index in `values` is the next byte.
    pub(crate) fn one_of<T: Copy>(&mut self, what: &'static str, values: &[T]) -> Result<T, DecodeError> {
        let found = self.u8(what)?;
        values.get(usize::from(found)).copied().ok_or(DecodeError::Meaningless { what, found: found.into() })
    }

    pub(crate) fn list<T>(
        &mut self,
        what: &'static str,
        read: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = self.count(what)?;
        // A damaged count reserves a few items, or no more memory than there are bytes; the vector grows with the items that
        // are really there.
        let mut items = Vec::with_capacity(count.min((self.bytes.len() / size_of::<T>().max(1)).max(4)));
        for _ in 0..count {
            items.push(read(self)?);
        }
        Ok(items)
    }

    pub(crate) fn end(&self, what: &'static str) -> Result<(), DecodeError> {
        match self.bytes.len() {
            0 => Ok(()),
            bytes => Err(DecodeError::LeftOver { what, bytes }),
        }
    }
}
