//! Writes files atomically and with the right permissions.
//!
//! A draft is a temporary file with the new content, which then replaces the file.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// Rights of a file that only its owner may read.
pub(crate) const SECRET: u32 = 0o600;
/// Rights of a file that everybody may read.
pub(crate) const PUBLIC: u32 = 0o644;

/// Writes a file in one step, so that no reader sees half of it.
pub(crate) fn write(file: &Path, text: &str, rights: u32) -> io::Result<()> {
    let draft = write_beside(file, text, rights)?;
    put_in_place(&draft, file).inspect_err(|_| discard(&draft))
}

/// Writes a draft of a file into the same directory, and returns its name.
pub(crate) fn write_beside(file: &Path, text: &str, rights: u32) -> io::Result<PathBuf> {
    let mut draft = draft(file, rights)?;
    draft.write_all(text.as_bytes())?;
    draft.as_file().sync_all()?;
    Ok(draft.into_temp_path().keep()?)
}

/// Begins a draft of a file in the same directory. It is removed when it is dropped.
pub(crate) fn draft(file: &Path, rights: u32) -> io::Result<NamedTempFile> {
    let mut prefix = file.file_name().unwrap_or_default().to_owned();
    prefix.push(".new-");
    let rights = Permissions::from_mode(rights);
    tempfile::Builder::new().prefix(&prefix).permissions(rights).tempfile_in(directory_of(file))
}

/// Replaces a file by its draft, so that a loss of power doesn't bring the old one back.
pub(crate) fn put_in_place(draft: &Path, file: &Path) -> io::Result<()> {
    let directory = File::open(directory_of(file))?;
    std::fs::rename(draft, file)?;
    directory.sync_all()
}

/// Removes a draft.
pub(crate) fn discard(draft: &Path) {
    // An error is ignored: a leftover draft does no harm, and the user should see the earlier failure instead.
    let _ = std::fs::remove_file(draft);
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
