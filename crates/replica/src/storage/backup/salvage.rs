//! Makes a backup from the data directory of a stopped node, and records in it what may be missing.
//!
//! It only reads. It uses the newest snapshot that is sound, and applies the log up to the last entry that can be applied, whether
//! that is known to be committed or not: the note of a commit reaches the disk only with a later write.

use super::restore::check_new_cluster;
use super::{Backup, BackupHeader};
use crate::raft_types::LogId;
use crate::storage::data_directory::{check_no_unfinished_restore, check_not_diverged};
use crate::storage::directory_error::{DirectoryError, doing};
use crate::storage::identity::Identity;
use crate::storage::log_store::remains::LogRemains;
use crate::storage::replay::{FailedEntry, ReplayedState, caught, check_levels, decoded, index_of};
use crate::storage::snapshot_store::snapshot_files;
use kunci_core::UnappliedEffects;
use kunci_core::command::Entry;
use kunci_process::files::{self, Files};
use kunci_types::{NodeId, ReplicationMode, Revision, WallTime};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

/// A block of tokens of a priority cluster has this many bits; the vote in its log is the highest block that the node knows.
pub(crate) const BLOCK_BITS: u32 = 30;
/// How many damaged places, and how many counters, are named one by one.
const NAMED_MAX: usize = 20;

/// Where in its cluster's log a backup from a data directory ends, and what its restore has to allow for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Salvage {
    /// The node whose directory it was; `None` if its identity file is lost.
    pub node_id: Option<u64>,
    /// The term of the last entry in the backup. A priority cluster has no terms, so it is 0 there.
    pub term: u64,
    /// The index of the last entry in the backup.
    pub index: u64,
    /// Whether the node's state differed from that of a majority.
    pub has_diverged: bool,
    /// Whether the directory shows that the cluster became a cell after the last entry in the backup.
    pub lacks_federation: bool,
    /// The highest revision of which the directory has any sign. A restore continues above it.
    pub revision_seen: u64,
    /// How long a holder can go on that the log names and the backup lacks. A restore closes all resources at least so long.
    pub close_ms_min: u64,
    /// How long a restore closes all resources by default. It is longer than the minimum if entries can't be read.
    pub close_ms_default: u64,
    /// What may be missing, in sentences for the operator.
    pub may_lack: Vec<String>,
}

/// What the caller knows of a data directory from other files than its log and its snapshots.
#[derive(Clone, Copy, Debug, Default)]
pub struct OtherEvidence {
    /// The highest revision in the node's audit log.
    pub revision: u64,
    /// When the directory was made. It stands for the time of the data if the log has no entry with a time.
    pub made_at_ms: Option<u64>,
}

/// Why no backup can be made from a directory.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    /// The directory can't be read, or a later release wrote it.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// It has no state of a cluster.
    #[error(
        "data directory {} has neither a usable snapshot nor a log from its first entry on ({found}); try another node's \
         directory, or see \"Without a backup\" in docs/lost-quorum.md{}",
        directory.display(),
        if *revision_seen > 0 { format!(", and use a token floor above {revision_seen} there") } else { String::new() }
    )]
    NoState {
        /// The data directory.
        directory: PathBuf,
        /// What is wrong with its files.
        found: String,
        /// The highest revision of which it has any sign.
        revision_seen: u64,
    },
}

/// The files of a data directory, as far as they were read.
struct DirectoryRemains {
    identity: Option<Identity>,
    cluster: Option<String>,
    replication: ReplicationMode,
    log: LogRemains,
    /// Whether a snapshot that is newer than the one in use can't be used.
    lacks_snapshot: bool,
    /// Whether a snapshot that was read is that of a cell.
    shows_federation: bool,
    salvage: Salvage,
}

impl Backup {
    /// Makes a backup from the data directory at `data`, and changes nothing there. The caller must see to it that no node runs
    /// on the directory. The lock table may panic on the way; that is caught, but the process's panic hook runs.
    ///
    /// # Errors
    /// When the directory can't be read, is of a later release, has an unfinished restore, or has no state from which a cluster
    /// could begin.
    pub fn salvage(data: &Path, evidence: OtherEvidence) -> Result<Self, SalvageError> {
        check_no_unfinished_restore(&*files::current(), data)?;
        Self::salvage_any_part(data, evidence)
    }

    /// As [`Self::salvage`], even if a restore has moved some of the node's files away.
    pub(super) fn salvage_any_part(data: &Path, evidence: OtherEvidence) -> Result<Self, SalvageError> {
        let files = &*files::current();
        let mut remains = DirectoryRemains::read(files, data)?;
        remains.salvage.revision_seen = remains.salvage.revision_seen.max(evidence.revision);
        let Some((mut state, failed)) = remains.furthest_state(files, data)? else {
            let Salvage { may_lack, revision_seen, .. } = remains.salvage;
            let revision_seen = ReplayedState::default()
                .table
                .account_for(&commands_from(&remains.log, 0))
                .revision
                .max(revision_seen);
            return Err(SalvageError::NoState {
                directory: data.to_owned(),
                found: may_lack.join("; "),
                revision_seen,
            });
        };
        let unapplied = commands_from(&remains.log, state.next_index());
        let effects = caught(|| state.table.account_for(&unapplied))
            .map_err(|why| doing("read the last entries in", data)(io::Error::other(why)))?;
        remains.describe(&state, failed, unapplied.len(), &effects);
        let header = BackupHeader {
            cluster: remains.cluster.unwrap_or_else(|| "unknown".to_owned()),
            saved_at_ms: time_of(&remains.log, &state).or(evidence.made_at_ms),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            salvage: Some(remains.salvage),
        };
        Ok(Self { header, table: state.table })
    }
}

impl DirectoryRemains {
    fn read(files: &dyn Files, data: &Path) -> Result<Self, DirectoryError> {
        files.list(data).map_err(doing("open data directory", data))?;
        let mut salvage = Salvage::default();
        let identity = match Identity::read(files, data) {
            Err(DirectoryError::IdentityDamaged { .. }) => None,
            read => read?,
        };
        if identity.is_none() {
            salvage.may_lack.push("the identity file is missing or damaged".to_owned());
        }
        if let Err(error) = check_not_diverged(files, data) {
            let DirectoryError::Diverged { what, .. } = error else { return Err(error) };
            salvage.has_diverged = true;
            let text =
                format!("any record may be wrong, so use another node's directory if you have one: {what}");
            salvage.may_lack.push(text);
        }
        let log = LogRemains::read(files, &data.join("log"))?;
        check_levels(&log).map_err(doing("read log", &data.join("log")))?;
        salvage.may_lack.extend(log.damage.iter().take(NAMED_MAX).cloned());
        // Only a quorum notes commits.
        let by_log =
            if log.ends.committed.is_some() { ReplicationMode::Quorum } else { ReplicationMode::Priority };
        let replication = identity.map_or(by_log, |identity| identity.replication);
        let block = log.ends.vote.filter(|_| replication == ReplicationMode::Priority);
        let after_block =
            block.map_or(0, |vote| vote.leader_id.term.saturating_add(1).saturating_mul(1 << BLOCK_BITS));
        salvage.revision_seen =
            identity.map_or(Revision::ZERO, |identity| identity.token_floor).get().max(after_block);
        salvage.node_id = identity.map(|identity| identity.node_id).map(NodeId::get);
        let cluster = identity.map(|identity| identity.cluster_id.to_string());
        Ok(Self {
            identity,
            cluster,
            replication,
            log,
            lacks_snapshot: false,
            shows_federation: false,
            salvage,
        })
    }

    /// Replays the log from the newest sound snapshot, or from its first entry. The snapshots of a node that has diverged may
    /// have its wrong state, so then the oldest beginning is used that gets as far.
    fn furthest_state(
        &mut self,
        files: &dyn Files,
        data: &Path,
    ) -> Result<Option<(ReplayedState, Option<FailedEntry>)>, DirectoryError> {
        let directory = data.join("snapshots");
        let paths = if files.exists(&directory) { snapshot_files(files, &directory)? } else { Vec::new() };
        let mut best: Option<(ReplayedState, _)> = None;
        for path in paths.iter().map(Some).chain([None]) {
            let begin = path.map_or(Ok(Some(ReplayedState::default())), |path| self.snapshot(files, path))?;
            let Some(begin) = begin else {
                self.lacks_snapshot |= best.is_none();
                continue;
            };
            let (state, failed) = begin.replay(&self.log, self.replication, check_new_cluster);
            if state.last.is_some() && best.as_ref().is_none_or(|(best, _)| state.last >= best.last) {
                best = Some((state, failed));
            }
            if best.is_some() && !self.salvage.has_diverged {
                break;
            }
        }
        Ok(best)
    }

    /// The state in a snapshot file; `None` if that can't be used, which is noted.
    fn snapshot(&mut self, files: &dyn Files, path: &Path) -> Result<Option<ReplayedState>, DirectoryError> {
        let why = match ReplayedState::of_snapshot(files, path) {
            Ok((_, found)) if self.identity.is_some() && self.cluster.as_ref() != Some(&found) => {
                format!("it belongs to cluster {found}")
            }
            Ok((state, found)) => {
                self.cluster = Some(found);
                self.salvage.revision_seen = self.salvage.revision_seen.max(state.table.revision().get());
                self.shows_federation |=
                    state.table.federation().is_some_and(|view| !view.others().is_empty());
                match check_new_cluster(&state.table) {
                    Ok(()) => return Ok(Some(state)),
                    Err(why) => why,
                }
            }
            Err(error)
                if matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied) =>
            {
                return Err(doing("use snapshot", path)(error));
            }
            Err(error) => error.to_string(),
        };
        self.salvage.may_lack.push(format!("the snapshot {} can't be used: {why}", path.display()));
        Ok(None)
    }

    /// Completes the record of the backup. `readable` is the number of entries with commands that weren't applied.
    fn describe(
        &mut self,
        state: &ReplayedState,
        failed: Option<FailedEntry>,
        readable: usize,
        effects: &UnappliedEffects,
    ) {
        let (log, salvage, next) = (&self.log, &mut self.salvage, state.next_index());
        let is_quorum = self.replication == ReplicationMode::Quorum;
        let index = |id: Option<LogId>| id.map_or(0, |id| index_of(id, self.replication).get());
        salvage.index = index(state.last);
        salvage.term = state.last.filter(|_| is_quorum).map_or(0, |last| last.leader_id.term);
        salvage.revision_seen = salvage.revision_seen.max(effects.revision).max(state.table.revision().get());
        salvage.lacks_federation = state.table.federation().is_none_or(|view| view.others().is_empty())
            && (effects.changes_cells
                || (state.table.federation().is_none() && (effects.is_of_cell || self.shows_federation)));
        if let Some((id, why)) = failed {
            salvage.may_lack.push(format!("entry {} can't be applied: {why}", index(Some(id))));
        }
        let left = log.ends.last.map_or(0, |last| (last.index + 1).saturating_sub(next));
        if left > 0 {
            let (first, last) = (salvage.index + 1, index(log.ends.last));
            salvage.may_lack.push(format!("the changes of entries {first} to {last} aren't in the backup"));
        }
        let of_library = log.entries.range(next..).filter(|(_, entry)| decoded(entry).is_none()).count();
        let has_unread = left > (readable + of_library) as u64
            || log.is_end_unknown
            || log.after_damage.contains(&next)
            || (self.lacks_snapshot && log.ends.last > state.last);
        if has_unread {
            salvage.may_lack.push(UNREAD.to_owned());
        }
        salvage.close_ms_min = effects.hold_ms.max(state.doubtful_hold_ms);
        let is_unbounded = has_unread || salvage.has_diverged;
        salvage.close_ms_default =
            salvage.close_ms_min.max(if is_unbounded { effects.any_hold_ms } else { 0 });
        salvage.may_lack.extend(sentences_of(effects));
        if is_quorum && log.ends.committed < state.last && log.entries.contains_key(&(next - 1)) {
            salvage.may_lack.push(format!(
                "the entries after {} are in the backup, but this node didn't know whether they were committed",
                index(log.ends.committed)
            ));
        }
        salvage.may_lack.push(if is_quorum { OF_QUORUM } else { OF_PRIORITY }.to_owned());
    }
}

const UNREAD: &str =
    "some entries can't be read; if they had a token floor or an import, restore with --token-floor";
const OF_QUORUM: &str = "other nodes may have later entries: make a backup from each directory that is left, and verify them together";
const OF_PRIORITY: &str = "a priority cluster answers before it writes, so the last changes may be missing, and other nodes may have \
    later ones: make a backup from each directory that is left, and verify them together";

fn sentences_of(effects: &UnappliedEffects) -> Vec<String> {
    let mut sentences = Vec::new();
    if effects.has_import {
        sentences.push(
            "the entries that weren't applied have steps of an import, whose copies are missing".to_owned(),
        );
    }
    if effects.changes_cells {
        sentences.push(
            "the entries that weren't applied change the federation, so other cells may own names that the backup has"
                .to_owned(),
        );
    }
    let counter = |(name, number): &(_, i64)| {
        format!("the counter {name} may have reached {number}: set it above that")
    };
    sentences.extend(effects.lost_counters.iter().take(NAMED_MAX).map(counter));
    if let Some(more @ 1..) = effects.lost_counters.len().checked_sub(NAMED_MAX) {
        let highest = effects.lost_counters.iter().map(|(_, number)| *number).max().unwrap_or_default();
        sentences.push(format!("{more} more counters may have reached numbers up to {highest}"));
    }
    sentences
}

/// The entries with commands that can be read, from an index of the log on.
fn commands_from(log: &LogRemains, index: u64) -> Vec<Entry> {
    log.entries.range(index..).filter_map(|(_, entry)| decoded(entry)?.ok()).collect()
}

/// The leader's wall time at the last entry of a state. A restore allows for the revisions that were used since then.
fn time_of(log: &LogRemains, state: &ReplayedState) -> Option<u64> {
    let mut applied = log.entries.range(..state.next_index()).rev();
    applied.find_map(|(_, entry)| decoded(entry)?.ok()?.provenance.wall()).map(WallTime::as_ms)
}
