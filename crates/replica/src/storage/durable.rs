//! File operations that survive a power cut, by the right order of write, sync, rename and directory sync.

use crate::storage::directory_error::{DirectoryError, doing};
use kunci_process::files::{Access, Files};
use std::path::Path;

/// Makes new, renamed and removed names in `directory` durable.
pub(crate) async fn sync_directory(files: &dyn Files, directory: &Path) -> Result<(), DirectoryError> {
    files.sync_directory(directory).await.map_err(doing("sync directory", directory))
}

/// Makes `directory` and all missing directories above it. Their names aren't on disk yet: see [`settle_names`].
pub(crate) fn make_directory(files: &dyn Files, directory: &Path) -> Result<(), DirectoryError> {
    let missing = directory
        .ancestors()
        .take_while(|directory| !directory.as_os_str().is_empty() && !files.is_directory(directory));
    let missing: Vec<&Path> = missing.collect();
    missing
        .into_iter()
        .rev()
        .try_for_each(|directory| files.make_directory(directory).map_err(doing("make directory", directory)))
}

/// Makes every name in `directory`, and every name on the way to it, durable.
///
/// An earlier process may have been killed before it synced them, and a person who made a mount point doesn't sync it. A power
/// cut would then remove the whole directory, with all synced files in it.
pub(crate) async fn settle_names(files: &dyn Files, directory: &Path) -> Result<(), DirectoryError> {
    sync_directory(files, directory).await?;
    files.sync_way_to(directory).await.map_err(doing("sync the directories above", directory))
}

/// Replaces the file at `path`: after a crash it has the old content or the new, never a mix.
pub(crate) async fn replace_file(
    files: &dyn Files,
    path: &Path,
    content: &[u8],
) -> Result<(), DirectoryError> {
    let temporary = path.with_extension("tmp");
    let file = files.open(&temporary, Access::Replace).map_err(doing("make file", &temporary))?;
    file.append(content).map_err(doing("write file", &temporary))?;
    file.sync_all().await.map_err(doing("sync file", &temporary))?;
    put_in_place(files, &temporary, path).await
}

/// Gives a synced temporary file its name, durably.
pub(crate) async fn put_in_place(
    files: &dyn Files,
    temporary: &Path,
    path: &Path,
) -> Result<(), DirectoryError> {
    files.rename(temporary, path).map_err(doing("rename file into place as", path))?;
    sync_directory(files, path.parent().unwrap_or(Path::new("."))).await
}
