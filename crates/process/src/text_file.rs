//! Reads the small text files that people write: settings, certificates, keys and tokens. No error shows their content.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The largest file that is read: enough for a bundle of all public certificate authorities.
const BYTES_MAX: u64 = 4 << 20;

/// Reads a file of UTF-8, without its byte order mark.
///
/// # Errors
/// The I/O error of reading the file, `FileTooLarge` above 4 MiB, and `InvalidData` if it isn't UTF-8.
pub fn read(path: &Path) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// As [`read`], from a stream such as standard input.
///
/// # Errors
/// As [`read`].
pub fn read_from(source: impl Read) -> io::Result<String> {
    let text = String::from_utf8(bytes_of(source)?).map_err(|error| {
        let before = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
        let line = 1 + before.filter(|byte| **byte == b'\n').count();
        io::Error::new(ErrorKind::InvalidData, format!("line {line} isn't UTF-8: save the file as UTF-8"))
    })?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Reads a PEM file. Its comments may be in any encoding. Byte order marks may be anywhere, since a bundle is several
/// files concatenated.
///
/// # Errors
/// The I/O error of reading the file, `FileTooLarge` above 4 MiB, and `InvalidData` if it is UTF-16.
pub fn read_pem(path: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&bytes_of(File::open(path)?)?).replace('\u{feff}', ""))
}

fn bytes_of(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        let text = format!(
            "it is larger than the limit of {} MiB: check that it is the right file",
            BYTES_MAX >> 20
        );
        return Err(io::Error::new(ErrorKind::FileTooLarge, text));
    }
    // Detects UTF-16 by its byte order mark, or by two ASCII characters with their zero bytes.
    if matches!(
        bytes[..],
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, 1..=127, 0, ..] | [0, 1..=127, 0, 1..=127, ..]
    ) {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is UTF-16: save the file as UTF-8"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_text() {
        assert_eq!(read_from("\u{feff}é\r\n".as_bytes()).unwrap(), "é\r\n");
    }

    #[test]
    fn another_encoding_is_named() {
        let error = |bytes: &[u8]| read_from(bytes).unwrap_err().to_string();
        for bytes in [b"\xff\xfea\0", b"\xfe\xff\0a", b"a\0b\0", b"\0a\0b"] {
            assert_eq!(error(bytes), "it is UTF-16: save the file as UTF-8");
        }
        assert_eq!(error(b"a\ncaf\xe9\n"), "line 2 isn't UTF-8: save the file as UTF-8");
    }

    #[test]
    fn a_file_without_end_is_refused_with_the_limit() {
        assert!(read_from(io::repeat(b'a').take(BYTES_MAX)).is_ok());
        assert!(read_from(io::repeat(0)).unwrap_err().to_string().contains("limit of 4 MiB"));
    }
}
