//! Jute, the encoding of ZooKeeper's records: big-endian numbers, and bytes or items after their count, which is -1 for null.

use super::fault::{Rejection, Served};
use bytes::{Buf as _, BufMut as _};

/// Reads the fields of one frame. It allocates nothing, whatever a count says.
pub(super) struct JuteReader<'a>(pub(super) &'a [u8]);

fn cut_short() -> Rejection {
    Rejection::closing("malformed", "a request ends in the middle of a field: expected ZooKeeper's protocol")
}

impl<'a> JuteReader<'a> {
    pub(super) fn flag(&mut self) -> Served<bool> {
        self.0.try_get_u8().map(|byte| byte != 0).map_err(|_| cut_short())
    }

    pub(super) fn int(&mut self) -> Served<i32> {
        self.0.try_get_i32().map_err(|_| cut_short())
    }

    pub(super) fn long(&mut self) -> Served<i64> {
        self.0.try_get_i64().map_err(|_| cut_short())
    }

    pub(super) fn buffer(&mut self) -> Served<Option<&'a [u8]>> {
        match self.int()? {
            -1 => Ok(None),
            count => usize::try_from(count)
                .ok()
                .and_then(|count| self.0.split_off(..count))
                .map(Some)
                .ok_or_else(cut_short),
        }
    }

    /// A buffer or a string, with null as empty.
    pub(super) fn bytes(&mut self) -> Served<&'a [u8]> {
        self.buffer().map(Option::unwrap_or_default)
    }
}

pub(super) fn put_buffer(output: &mut Vec<u8>, bytes: &[u8]) {
    output.put_u32(bytes.len() as u32);
    output.put_slice(bytes);
}

/// Writes the path of the znode with this name.
pub(super) fn put_path(output: &mut Vec<u8>, name: &str) {
    output.put_u32(1 + name.len() as u32);
    output.put_u8(b'/');
    output.put_slice(name.as_bytes());
}

/// Writes what `fields` writes, after its length.
pub(super) fn put_frame(output: &mut Vec<u8>, fields: impl FnOnce(&mut Vec<u8>)) {
    output.put_u32(0);
    let start = output.len();
    fields(output);
    let length = (output.len() - start) as u32;
    output[start - 4..start].copy_from_slice(&length.to_be_bytes());
}
