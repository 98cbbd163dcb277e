//! Damages the synced data of a disk with flipped bits and misdirected writes.
//!
//! A log with a torn end is never damaged, because damage there can't be distinguished from a crash.

use super::content::{self, Content};
use super::{DataPart, SimDiskState};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

impl SimDiskState {
    pub(super) fn flip_bit(&mut self, part: DataPart) -> Option<String> {
        let files = self.sound_files(part);
        let (path, file) = self.random.pick(&files)?;
        let bit = content::lock(file).flip(&mut self.random);
        Some(format!("bit {bit} of {}", path.display()))
    }

    /// The last synced write to the log turns out to have landed on older data, and to have left zeros in its own place.
    pub(super) fn misdirect_write(&mut self) -> Option<String> {
        let mut files = self.sound_files(DataPart::Log);
        let (meant_path, meant) = files.last()?.clone();
        let write = content::lock(&meant).last_synced_write()?;
        if self.random.below(4) == 0 {
            files = self.sound_files(DataPart::Snapshots);
        }
        let (path, file) = self.random.pick(&files)?;
        let end = if Arc::ptr_eq(file, &meant) { write.start } else { content::lock(file).synced() };
        let at = content::lock(file).place_for(write.len(), end, &mut self.random)?;
        let bytes = content::lock(&meant).bytes().get(write.clone())?.to_vec();
        content::lock(file).overwrite(at, bytes.get(..bytes.len().min(end - at))?);
        content::lock(&meant).overwrite(write.start, &vec![0; bytes.len()]);
        let (meant_path, path) = (meant_path.display(), path.display());
        Some(format!("the bytes {write:?} of {meant_path} were written to byte {at} of {path}"))
    }

    pub(super) fn has_damage(&self, part: DataPart) -> bool {
        let mut files = self.names.files().filter(|(path, _)| DataPart::of(path) == part);
        let has_lost_end = part == DataPart::Log && self.has_lost_end();
        !has_lost_end && files.any(|(_, file)| content::lock(file).is_damaged())
    }

    fn has_lost_end(&self) -> bool {
        let files = self.names.files().filter(|(path, _)| DataPart::of(path) == DataPart::Log);
        files.last().is_some_and(|(_, file)| content::lock(file).ends_in_zeros())
    }

    /// The files of a part that can be damaged, by name.
    fn sound_files(&mut self, part: DataPart) -> Vec<(PathBuf, Arc<Mutex<Content>>)> {
        // Record the durable entries before any is damaged: they did reach the disk.
        #[cfg(kunci_inject)]
        self.note_log();
        // An unfinished new identity is simply overwritten, so damage to it doesn't matter.
        let counts = |path: &Path| part != DataPart::Identity || path.ends_with("identity");
        let files = self.names.files().filter(|(path, _)| DataPart::of(path) == part && counts(path));
        let (sound, unsound): (Vec<_>, Vec<_>) =
            files.map(|(path, file)| (path.clone(), Arc::clone(file))).partition(|(_, file)| {
                let content = content::lock(file);
                content.synced() > 0 && !content.is_torn()
            });
        if part == DataPart::Log && !unsound.is_empty() { Vec::new() } else { sound }
    }
}
