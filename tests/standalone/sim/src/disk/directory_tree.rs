//! The directories of a simulated disk: the names that processes see, the names on the disk, and the unsynced changes.

use super::Loss;
use super::content::{self, Content};
use crate::randomness::Seeded;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// A file or directory.
#[derive(Clone)]
enum DirectoryEntry {
    Directory,
    File(Arc<Mutex<Content>>),
}

/// One change of a directory.
enum NameChange {
    Set(PathBuf, DirectoryEntry),
    Moved { from: PathBuf, to: PathBuf },
    Gone(PathBuf),
}

/// The paths of a disk's files and directories. The root, and the directory above a data directory, always exist.
#[derive(Default)]
pub(super) struct DirectoryTree {
    seen: BTreeMap<PathBuf, DirectoryEntry>,
    on_disk: BTreeMap<PathBuf, DirectoryEntry>,
    /// The changes that aren't on the disk yet, by directory, oldest first.
    changes: BTreeMap<PathBuf, Vec<NameChange>>,
}

impl DirectoryTree {
    pub(super) fn exists(&self, path: &Path) -> bool {
        self.seen.contains_key(path)
    }

    pub(super) fn is_directory(&self, path: &Path) -> bool {
        path.parent().is_none_or(|above| above.as_os_str().is_empty())
            || matches!(self.seen.get(path), Some(DirectoryEntry::Directory))
    }

    pub(super) fn file(&self, path: &Path) -> io::Result<Arc<Mutex<Content>>> {
        match self.seen.get(path) {
            Some(DirectoryEntry::File(file)) => Ok(Arc::clone(file)),
            Some(DirectoryEntry::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn make_file(&mut self, path: &Path) -> io::Result<Arc<Mutex<Content>>> {
        let file = Arc::default();
        self.make(path, DirectoryEntry::File(Arc::clone(&file)))?;
        Ok(file)
    }

    pub(super) fn make_directory(&mut self, path: &Path) -> io::Result<()> {
        self.make(path, DirectoryEntry::Directory)
    }

    fn make(&mut self, path: &Path, named: DirectoryEntry) -> io::Result<()> {
        if self.exists(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let directory = path.parent().unwrap_or(Path::new(""));
        if !self.is_directory(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.seen.insert(path.to_owned(), named.clone());
        self.change(directory, NameChange::Set(path.to_owned(), named));
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (Some(directory), true) = (from.parent(), from.parent() == to.parent()) else {
            // The product never moves a file to another directory, so this isn't simulated.
            return Err(io::ErrorKind::CrossesDevices.into());
        };
        let named = self.seen.remove(from).ok_or(io::ErrorKind::NotFound)?;
        self.seen.insert(to.to_owned(), named);
        self.change(directory, NameChange::Moved { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.file(path)?;
        self.seen.remove(path);
        self.change(path.parent().unwrap_or(Path::new("")), NameChange::Gone(path.to_owned()));
        Ok(())
    }

    pub(super) fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        if !self.is_directory(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(self.seen.keys().filter(|path| path.parent() == Some(directory)).cloned().collect())
    }

    /// The files with their names, by name.
    pub(super) fn files(&self) -> impl Iterator<Item = (&PathBuf, &Arc<Mutex<Content>>)> {
        self.seen.iter().filter_map(|(path, named)| match named {
            DirectoryEntry::File(file) => Some((path, file)),
            DirectoryEntry::Directory => None,
        })
    }

    /// Whether this file would still be at `path` after a crash.
    #[cfg(kunci_inject)]
    pub(super) fn is_on_disk(&self, path: &Path, file: &Arc<Mutex<Content>>) -> bool {
        matches!(self.on_disk.get(path), Some(DirectoryEntry::File(named)) if Arc::ptr_eq(named, file))
    }

    /// All files that could exist after a crash, each once, including those without a name now.
    pub(super) fn all_files(&self) -> Vec<(PathBuf, Arc<Mutex<Content>>)> {
        let mut all: Vec<(PathBuf, Arc<Mutex<Content>>)> = Vec::new();
        for (path, named) in self.seen.iter().chain(&self.on_disk) {
            if let DirectoryEntry::File(file) = named
                && !all.iter().any(|(_, known)| Arc::ptr_eq(known, file))
            {
                all.push((path.clone(), Arc::clone(file)));
            }
        }
        all
    }

    /// Bytes of all files.
    pub(super) fn bytes(&self) -> u64 {
        self.files().map(|(_, file)| content::lock(file).length() as u64).sum()
    }

    /// How many changes of a directory aren't on the disk.
    pub(super) fn changes_of(&self, directory: &Path) -> usize {
        self.changes.get(directory).map_or(0, Vec::len)
    }

    /// The oldest `count` changes of a directory have reached the disk.
    pub(super) fn sync(&mut self, directory: &Path, count: usize) {
        let Some(changes) = self.changes.get_mut(directory) else { return };
        for change in changes.drain(..count.min(changes.len())) {
            match change {
                NameChange::Set(path, named) => drop(self.on_disk.insert(path, named)),
                NameChange::Moved { from, to } => {
                    if let Some(named) = self.on_disk.remove(&from) {
                        self.on_disk.insert(to, named);
                    }
                }
                NameChange::Gone(path) => drop(self.on_disk.remove(&path)),
            }
        }
    }

    /// Crashes the machine. Returns descriptions of the lost changes.
    pub(super) fn crash(&mut self, loss: Loss, random: &mut Seeded) -> Vec<String> {
        let directories: Vec<PathBuf> = self.changes.keys().cloned().collect();
        let mut lost = Vec::new();
        for directory in directories {
            let count = self.changes_of(&directory);
            let kept = match loss {
                Loss::All => 0,
                Loss::Nothing => count,
                Loss::Some | Loss::Torn => random.index(count + 1),
            };
            self.sync(&directory, kept);
            if kept < count {
                lost.push(format!(
                    "{}: {} of {count} changes of names lost",
                    directory.display(),
                    count - kept
                ));
            }
        }
        self.changes.clear();
        self.seen = std::mem::take(&mut self.on_disk);
        // The content of a lost directory is lost too.
        let reachable =
            |names: &Self, path: &Path| path.parent().is_none_or(|above| names.is_directory(above));
        while let Some(lost) = self.seen.keys().find(|path| !reachable(self, path)).cloned() {
            self.seen.remove(&lost);
        }
        self.on_disk = self.seen.clone();
        lost
    }

    fn change(&mut self, directory: &Path, change: NameChange) {
        self.changes.entry(directory.to_owned()).or_default().push(change);
    }
}
