//! Restores a backup into the data directory of a new cluster's first node.

use super::old_node::OldNode;
use super::{Backup, first_state};
use crate::members::FOUNDER;
use crate::storage::data_directory::{DataDirectory, OLD_DATA, RESTORED_FROM, check_no_unfinished_restore};
use crate::storage::directory_error::{DirectoryError, doing};
use crate::storage::durable::replace_file;
use crate::storage::identity::{Identity, draw_cluster_id};
use crate::storage::replay::caught;
use crate::token_clock::{self, WrongClock};
use kunci_core::cell::RESTORE_CLOSURE;
use kunci_core::command::{Command, Entry};
use kunci_core::{LockTable, Restore, RestoreDoubt, RestoreInputs, RestoredKind, Snapshot};
use kunci_transport::ClusterId;
use kunci_types::{CloseFor, ReplicationMode, Revision, WallTime};
use std::path::{Path, PathBuf};

/// What an operator may choose.
#[derive(Clone, Copy, Debug)]
pub struct RestoreOptions {
    /// The replication mode of the new cluster. It needn't be as in the old one.
    pub replication: ReplicationMode,
    /// Every token is to be larger than this too. It is needed if the clock doesn't show that they are larger than all earlier ones.
    pub token_floor: Option<Revision>,
    /// How long the new cluster grants nothing. The default is [`LockTable::close_after_restore`]. Holders that the backup
    /// knows of can make it longer.
    pub close_for: Option<CloseFor>,
    /// Whether the backup of a cell becomes a lone cluster, which owns every name.
    pub leaves_federation: bool,
    /// Whether the files of an earlier node in the data directory are moved to [`RestoredCluster::old_data`]. Tokens then continue
    /// above that node's too. If its state is later than the backup, its access rules count, and its holders stay protected.
    pub moves_old_data: bool,
    /// The highest revision in the audit log of that earlier node. It shows tokens that a damaged log has lost.
    pub audited_revision: u64,
}

impl Default for RestoreOptions {
    fn default() -> Self {
        Self {
            replication: ReplicationMode::Quorum,
            token_floor: None,
            close_for: None,
            leaves_federation: false,
            moves_old_data: false,
            audited_revision: 0,
        }
    }
}

/// The cluster that a restore has made.
#[derive(Clone, Copy, Debug)]
pub struct RestoredCluster {
    /// Its id, which is new.
    pub cluster_id: ClusterId,
    /// Every token of it is larger than this.
    pub revision: Revision,
    /// How long it grants nothing, from when it first serves.
    pub close_for: CloseFor,
    /// Whether it is a cell, which owns nothing until it has replaced the lost one in its federation.
    pub is_cell: bool,
    /// Where its access rules come from.
    pub access_rules: RulesSource,
}

/// Where the access rules of a restored cluster come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RulesSource {
    /// The backup. No later state is known.
    Backup,
    /// The backup, and the earlier node's later state has the same rules.
    Both,
    /// The earlier node's later state, in which they had changed.
    OldNode,
}

/// The first state of a restored cluster.
struct FirstState {
    table: LockTable,
    close_for: CloseFor,
    access_rules: RulesSource,
}

impl RestoredCluster {
    /// Where the files of an earlier node are kept. That is inside the data directory, which may be a volume of its own.
    pub fn old_data(&self, data: &Path) -> PathBuf {
        data.join(format!("{OLD_DATA}{}", self.cluster_id))
    }
}

/// Why a backup wasn't restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory isn't empty, or can't be written.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// A cell needs a quorum.
    #[error(
        "the backup is of a cell, which can't be a priority cluster: restore it as a quorum, or with --leave-federation"
    )]
    PriorityCell,
    /// The restored cluster would grant the names of cells that may still run.
    #[error(
        "the backup ends before its cluster became a cell, so it would be restored as a lone cluster that grants the names of all \
         cells: use the directory of another node, or replace the cell by an empty cluster with `kunci cells join NAME ADDRESS \
         --replace --without-backup`; only if no other cell will ever run again, restore with --leave-federation"
    )]
    LacksFederation,
    /// The new cluster's first state breaks an invariant.
    #[error(
        "no node could start from the restored state: {0}; this is a bug in kunci, so keep the file and report it, and use another \
         backup or a later release"
    )]
    Broken(String),
    /// The clock can't be right.
    #[error(
        "{0}; the clock decides where fencing tokens continue, so set it, or give --token-floor with a number above every token that \
         was granted (see \"Tokens after a restore\" in docs/lost-quorum.md)"
    )]
    Clock(#[from] WrongClock),
    /// The clock can't be right, or wasn't when the backup was saved.
    #[error(
        "this machine's clock is {:.3} s before the time at which the backup was saved, and the clock decides where fencing tokens \
         continue, so they could repeat those of another restore; set the clock, or give --token-floor with a number above every \
         token that was granted (see \"Tokens after a restore\" in docs/lost-quorum.md)",
        std::time::Duration::from_millis(*ms).as_secs_f64()
    )]
    ClockBehind {
        /// By how much.
        ms: u64,
    },
    /// The clock doesn't order the restores of this backup's cluster.
    #[error(
        "the backup's fencing tokens are ahead of the clock, so another restore may have gone higher than this one would; if this \
         cluster has not been restored since the backup, give --token-floor {floor}, and otherwise a floor above the tokens of that \
         restore (see \"Tokens after a restore\" in docs/lost-quorum.md)"
    )]
    AheadOfClock {
        /// A revision above all that the backup's own cluster can have used.
        floor: u64,
    },
    /// Too few revisions would be left.
    #[error(
        "the new cluster would begin at revision {found}, expected at most {}; check the token floor, and this machine's date",
        Revision::FLOOR_MAX
    )]
    TooHigh {
        /// The revision.
        found: u64,
    },
}

impl From<RestoreDoubt> for RestoreError {
    fn from(doubt: RestoreDoubt) -> Self {
        match doubt {
            RestoreDoubt::ClockBehind { ms } => Self::ClockBehind { ms },
            RestoreDoubt::AheadOfClock { floor } => Self::AheadOfClock { floor },
            RestoreDoubt::TooHigh { found } => Self::TooHigh { found },
        }
    }
}

impl Backup {
    /// Makes the data directory of a new cluster's first node at `data`. It is on disk when this returns. Blocks the thread.
    ///
    /// # Errors
    /// When the directory can't be used, or no revision is known to be safe. No node starts from what a failed restore leaves.
    pub async fn restore(
        &self,
        data: &Path,
        options: RestoreOptions,
    ) -> Result<RestoredCluster, RestoreError> {
        if self.header.salvage.as_ref().is_some_and(|salvage| salvage.lacks_federation)
            && !options.leaves_federation
        {
            return Err(RestoreError::LacksFederation);
        }
        let moves_old_data = options.moves_old_data
            || check_no_unfinished_restore(&*kunci_process::files::current(), data).is_err();
        let old = if moves_old_data {
            OldNode::read(data, options.audited_revision, self)
        } else {
            OldNode::default()
        };
        let FirstState { mut table, close_for, access_rules } = self.first_state(options, &old)?;
        let revision = table.revision();
        let cluster_id = draw_cluster_id(data)?;
        table.set_restored_cell((!options.leaves_federation).then_some(cluster_id));
        let is_cell = table.federation().is_some();
        if is_cell && options.replication == ReplicationMode::Priority {
            return Err(RestoreError::PriorityCell);
        }
        let identity = Identity {
            cluster_id,
            node_id: FOUNDER,
            id_in_certificate: FOUNDER,
            replication: options.replication,
            token_floor: revision,
            has_started: true,
        };
        let restored = RestoredCluster { cluster_id, revision, close_for, is_cell, access_rules };
        let old_data = moves_old_data.then(|| restored.old_data(data));
        let fill = async |stores| {
            first_state::write(stores, &table).await.map_err(doing("fill data directory", data))?;
            let (file, lineage) = (data.join(RESTORED_FROM), old.restored_from(self));
            replace_file(&*kunci_process::files::current(), &file, lineage.as_bytes()).await
        };
        DataDirectory::make_filled(data, identity, old_data.as_deref(), fill).await?;
        Ok(restored)
    }

    /// Whether a restore of it stays closed until an operator opens it, because its own cluster was closed like that.
    pub fn stays_closed(&self) -> bool {
        let closures = self.table.view().closures();
        closures
            .iter()
            .any(|closure| closure.id.as_str() == RESTORE_CLOSURE && closure.remaining_ms.is_none())
    }

    /// Does all that a restore would do now, except writing. Returns the revision at which the new cluster would begin.
    ///
    /// # Errors
    /// When that restore would fail even with a token floor, or no node could start from its result.
    pub fn check_restore(&self) -> Result<Revision, RestoreError> {
        let options = RestoreOptions { token_floor: Some(Revision::ZERO), ..RestoreOptions::default() };
        self.first_state(options, &OldNode::default()).map(|state| state.table.revision())
    }

    /// Whether its restore as a quorum needs a token floor, whatever the clock shows then.
    pub fn is_ahead_of_clock(&self) -> bool {
        let at = self.header.saved_at_ms.map(WallTime::from_ms).or_else(kunci_process::wall_time);
        matches!(
            self.revision_after_restore(RestoreOptions::default(), at),
            Err(RestoreDoubt::AheadOfClock { .. })
        )
    }

    fn first_state(&self, options: RestoreOptions, old: &OldNode) -> Result<FirstState, RestoreError> {
        let now = match token_clock::time() {
            Err(wrong) if options.token_floor.is_none() => return Err(wrong.into()),
            time => time.ok(),
        };
        let revision = self.revision_after_restore(options, now)?.max(old.revision.unwrap_or(Revision::ZERO));
        let of_old_node = old.later.as_ref().filter(|_| options.close_for.is_none());
        let close_for = of_old_node
            .into_iter()
            .map(|later| later.close_for(None))
            .fold(self.close_for(options.close_for), longer);
        let age_ms =
            now.zip(self.header.saved_at_ms).map_or(0, |(now, saved)| now.as_ms().saturating_sub(saved));
        let state = caught(|| {
            let mut table = self.table.after_restore(revision, close_for);
            let has_other_rules = old.later.as_ref().map(|later| table.correct_by(&later.table));
            table.skip_sequence_numbers(age_ms);
            let access_rules = match has_other_rules {
                None => RulesSource::Backup,
                Some(false) => RulesSource::Both,
                Some(true) => RulesSource::OldNode,
            };
            FirstState { table, close_for, access_rules }
        });
        state.and_then(|state| check_first_table(&state.table).map(|()| state)).map_err(RestoreError::Broken)
    }

    /// How long all resources are closed. The operator's choice can't end what is known to protect a holder: the rest of an earlier
    /// restore's closure, and the leases that a log names and this backup lacks.
    pub(super) fn close_for(&self, chosen: Option<CloseFor>) -> CloseFor {
        let (min_ms, default_ms) = self
            .header
            .salvage
            .as_ref()
            .map_or((0, 0), |salvage| (salvage.close_ms_min, salvage.close_ms_default));
        let earlier =
            self.table.view().closures().into_iter().find(|closure| closure.id.as_str() == RESTORE_CLOSURE);
        let earlier_ms = earlier.and_then(|closure| closure.remaining_ms).unwrap_or(0);
        let chosen_ms =
            chosen.map_or_else(|| self.table.close_after_restore().as_ms().max(default_ms), CloseFor::as_ms);
        CloseFor::from_ms(chosen_ms.max(min_ms).max(earlier_ms))
    }

    fn revision_after_restore(
        &self,
        options: RestoreOptions,
        now: Option<WallTime>,
    ) -> Result<Revision, RestoreDoubt> {
        let kind = match options.replication {
            ReplicationMode::Priority => RestoredKind::Priority,
            ReplicationMode::Quorum if self.cell().is_some() && !options.leaves_federation => {
                RestoredKind::Cell
            }
            ReplicationMode::Quorum => RestoredKind::Quorum,
        };
        self.table.revision_after_restore(RestoreInputs {
            kind,
            saved_at: self.header.saved_at_ms.map(WallTime::from_ms),
            now,
            revision_seen: self.header.salvage.as_ref().map_or(0, |salvage| salvage.revision_seen),
            token_floor: options.token_floor,
        })
    }
}

fn longer(one: CloseFor, other: CloseFor) -> CloseFor {
    CloseFor::from_ms(one.as_ms().max(other.as_ms()))
}

/// Fails unless a backup of `table` can be read, and a new cluster can begin from it.
pub(super) fn check_new_cluster(table: &LockTable) -> Result<(), String> {
    let read = read_back(&table.snapshot().without_outcomes())?;
    check_first_table(&caught(|| read.after_restore(read.revision(), read.close_after_restore()))?)
}

/// Tries the first table of a restored cluster as a node will use it: read from a snapshot, and taken over by a leader.
fn check_first_table(table: &LockTable) -> Result<(), String> {
    let mut read = read_back(&table.snapshot())?;
    caught(|| read.apply(&Entry::new(table.now(), vec![Command::TakeOver]))).map(drop)
}

/// Encodes a state and decodes it again. That checks its invariants, and that its indexes have counted its records correctly.
fn read_back(snapshot: &Snapshot) -> Result<LockTable, String> {
    let read = caught(|| {
        let mut restore = Restore::default();
        snapshot.chunks().try_for_each(|chunk| restore.chunk(&chunk))?;
        restore.finish()
    });
    read?.map_err(|error| format!("the state's snapshot can't be read back ({error})"))
}
