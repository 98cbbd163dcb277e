//! Syncs a file or a directory so that it outlives a power cut.
//!
//! On macOS, fsync(2) leaves data in the drive's cache, so both syncs of Rust's `File` use `F_FULLFSYNC` of fcntl(2). Some
//! file systems refuse that. There is no fallback to `fsync`: a node that loses a write could issue a token twice.

use std::fs::File;
use std::io;

const IS_PORTABLE: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));

pub(super) fn all(file: &File) -> io::Result<()> {
    file.sync_all().map_err(explain_refusal)
}

pub(super) fn data(file: &File) -> io::Result<()> {
    file.sync_data().map_err(explain_refusal)
}

/// macOS passes the sync to the file system as an ioctl, and each has its own code for one that it doesn't know.
fn explain_refusal(error: io::Error) -> io::Error {
    match error.raw_os_error() {
        Some(libc::ENOTSUP | libc::ENOTTY | libc::EINVAL) if IS_PORTABLE => io::Error::new(
            io::ErrorKind::Unsupported,
            format!(
                "the file system can't flush the drive's cache: {error}; use a directory on a local disk"
            ),
        ),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(all(target_os = "linux", feature = "portable"))]
    #[test]
    fn a_file_system_that_refuses_syncs_is_an_error_with_advice() {
        for sync in [all, data] {
            let error = sync(&File::open("/proc").unwrap()).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::Unsupported);
            assert!(error.to_string().ends_with("use a directory on a local disk"), "{error}");
        }
    }

    #[test]
    fn a_failing_or_full_disk_is_not_taken_for_a_refusal() {
        for code in [libc::EIO, libc::ENOSPC] {
            assert_eq!(explain_refusal(io::Error::from_raw_os_error(code)).raw_os_error(), Some(code));
        }
    }
}
