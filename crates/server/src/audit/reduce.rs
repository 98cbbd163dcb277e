//! Reduces old files before they are removed: a flood of grants must not displace the records of forced releases and
//! policy changes.
//!
//! Owns: which lines stay. Each group of records (those of one kind, and of denials those of one action and outcome) has the
//! same share; what a group doesn't need is the others'. The ordinary kinds are one group, of which only the newest
//! line stays. Never: which files go, and when.

use super::files::{AuditFile, UNSYNCED_BYTES_MAX, reduced_path, remove_replaced, sync_names};
use super::line::is_of_kind;
use super::read::{Forward, text_in_head};
use kunci_types::AuditKind;
use std::collections::HashMap;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// The temporary name of a file that is being written.
const UNFINISHED: &str = "audit.unfinished";
/// Nearly all lines of a busy node. Their share would only make the whole files half a file longer, and would be written anew
/// each time that a file goes. They are one group, so that no grant stays whose release is gone.
const ORDINARY: [AuditKind; 3] = [AuditKind::Granted, AuditKind::Released, AuditKind::Renewed];

/// Lets the oldest files go, but for at most about `bytes_max` of their lines: those become one reduced file in their
/// place. If the reduced file can't be written, the old ones are removed all the same, since the space is needed.
///
/// # Errors
/// When they can't be removed.
pub(super) fn let_go(folder: &Path, oldest: &[AuditFile], bytes_max: u64) -> io::Result<()> {
    let Err(error) = replace(folder, oldest, bytes_max) else { return Ok(()) };
    tracing::warn!(folder = %folder.display(), %error, "nothing could be kept of the oldest files of the audit log");
    let _ = fs::remove_file(folder.join(UNFINISHED));
    oldest
        .iter()
        .filter(|place| !place.is_reduced && place.path.exists())
        .try_for_each(|place| fs::remove_file(&place.path))
}

fn replace(folder: &Path, oldest: &[AuditFile], bytes_max: u64) -> io::Result<()> {
    let Some(newest) = oldest.last() else { return Ok(()) };
    let (mut behind, mut line) = (GroupBytes::default(), Vec::new());
    let mut all = Forward::open_all(oldest)?;
    while all.read(&mut line)? {
        if let Some(behind) = behind.of(&line) {
            *behind += line.len() as u64 + 1;
        }
    }
    let share = share_of(behind.others.values().copied().collect(), bytes_max);
    let unfinished = folder.join(UNFINISHED);
    let mut file =
        OpenOptions::new().create(true).write(true).truncate(true).mode(0o640).open(&unfinished)?;
    file.set_permissions(Permissions::from_mode(0o640))?;
    let (mut all, mut lines) = (Forward::open_all(oldest)?, Vec::new());
    while all.read(&mut line)? {
        let Some(behind) = behind.of(&line) else { continue };
        *behind = behind.saturating_sub(line.len() as u64 + 1);
        // The newest of each group stays, however small the share: it may tell how far the audit log goes.
        if *behind == 0 || (*behind < share && !is_ordinary(&line)) {
            lines.append(&mut line);
            lines.push(b'\n');
        }
        if lines.len() as u64 >= UNSYNCED_BYTES_MAX {
            write(&mut file, &mut lines)?;
        }
    }
    write(&mut file, &mut lines)?;
    // From here on it stands for all of them, also if they can't be removed before a crash.
    fs::rename(unfinished, reduced_path(folder, newest.number))?;
    sync_names(folder);
    remove_replaced(folder)
}

fn write(file: &mut File, lines: &mut Vec<u8>) -> io::Result<()> {
    file.write_all(lines)?;
    lines.clear();
    file.sync_data()
}

/// A count of bytes for each group.
#[derive(Default)]
struct GroupBytes {
    ordinary: u64,
    others: HashMap<Vec<u8>, u64>,
}

impl GroupBytes {
    /// The count of a line's group. None for what is no record.
    fn of(&mut self, line: &[u8]) -> Option<&mut u64> {
        match is_ordinary(line) {
            true => Some(&mut self.ordinary),
            false => Some(self.others.entry(group_of(line)?).or_default()),
        }
    }
}

fn is_ordinary(line: &[u8]) -> bool {
    ORDINARY.iter().any(|kind| is_of_kind(line, *kind))
}

/// None for what is no record.
fn group_of(line: &[u8]) -> Option<Vec<u8>> {
    let kind = text_in_head(line, b"\"kind\":\"")?;
    if kind != AuditKind::Denied.as_str().as_bytes() {
        return Some(kind.to_vec());
    }
    let [action, outcome] = [&b"\"action\":\""[..], b"\"outcome\":\""].map(|name| text_in_head(line, name));
    Some([kind, action.unwrap_or_default(), outcome.unwrap_or_default()].join(&b' '))
}

/// How many bytes each group may have, so that all have `bytes_max` together.
fn share_of(mut sizes: Vec<u64>, bytes_max: u64) -> u64 {
    sizes.sort_unstable();
    let mut left = bytes_max;
    for (groups, size) in (1..=sizes.len() as u64).rev().zip(sizes) {
        let share = left / groups;
        if size > share {
            return share.max(1);
        }
        left -= size;
    }
    u64::MAX
}

#[cfg(test)]
mod tests {
    use super::super::files::{files_of, keep};
    use super::*;

    fn lines(folder: &Path) -> Vec<Vec<u8>> {
        Forward::open(&files_of(folder).unwrap()).map(Result::unwrap).collect()
    }

    #[test]
    fn a_crash_before_the_old_files_are_removed_loses_and_doubles_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let old: Vec<_> =
            (1..=4).map(|number| folder.path().join(format!("audit-{number:08}-x.jsonl"))).collect();
        let line = |kind: &str, at: usize| format!("{{\"kind\":\"{kind}\",\"at\":\"{at}.0\"}}\n");
        let texts: Vec<String> = (1..=4)
            .map(|number| {
                line("forced", number * 1_000)
                    + &(1..900).map(|at| line("expired", number * 1_000 + at)).collect::<String>()
            })
            .collect();
        for (path, text) in old.iter().zip(&texts) {
            fs::write(path, text).unwrap();
        }
        // Two go, and then one more.
        for (gone, left) in [(2, 2), (3, 1)] {
            keep(folder.path(), (texts[3].len() * left) as u64, 3_000).unwrap();
            let kept = lines(folder.path());
            let forced = kept.iter().filter(|line| line.starts_with(b"{\"kind\":\"forced\""));
            assert_eq!(forced.count(), 4);
            assert!(kept.is_sorted_by_key(|line| text_in_head(line, b"\"at\":\"").unwrap().to_vec()));
            let bytes: usize = kept.iter().map(|line| line.len() + 1).sum();
            assert!((2_900..3_100).contains(&(bytes - texts[3].len() * left)), "{bytes}");
            // As if they hadn't been removed.
            for (path, text) in old.iter().zip(&texts).take(gone) {
                assert!(!path.exists());
                fs::write(path, text).unwrap();
            }
            assert_eq!(lines(folder.path()), kept);
        }
    }

    #[test]
    fn of_grants_and_releases_only_the_newest_line_stays_though_there_is_room() {
        let folder = tempfile::tempdir().unwrap();
        let kinds = ["granted", "forced", "granted", "granted", "released", "released", "forced"];
        let all: Vec<_> =
            (1..).zip(kinds).map(|(at, kind)| format!("{{\"kind\":\"{kind}\",\"at\":\"{at}.0\"}}")).collect();
        fs::write(folder.path().join("audit-00000001-x.jsonl"), all.join("\n") + "\n").unwrap();

        keep(folder.path(), 0, 3_000).unwrap();

        assert_eq!(lines(folder.path()), [1, 5, 6].map(|place| all[place].as_bytes()));
    }

    #[test]
    fn what_a_group_does_not_need_is_the_others() {
        assert_eq!(share_of(vec![100, 1, 100, 2], 43), 20);
        assert_eq!(share_of(vec![10, 20], 30), u64::MAX);
        assert_eq!(share_of(vec![10, 20], 0), 1);
    }
}
