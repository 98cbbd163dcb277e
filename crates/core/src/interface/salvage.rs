//! Accounts for doubtful log entries when a backup is made from a stopped node's log.
//!
//! An entry that this node can't apply may have been applied, and answered, by another node. An entry that isn't known to be
//! committed may never have taken effect. No replica calls this code, so it depends on no feature level.

use super::backup::longest_hold_ms;
use crate::records::access_change::AccessChange;
use crate::records::cell::{CellCommand, MigrationCommand};
use crate::records::command::{Command, LeaseLasts};
use crate::records::entry::Entry;
use crate::records::event::{EventKind, ResourceChange};
use crate::records::feature_level::FeatureLevel;
use crate::records::holding::Holding;
use crate::records::import::{CopiedRecord, ImportAction};
use crate::records::key::record::KeyEnd;
use crate::records::key::tree::{TreeAction, TreeRequest};
use crate::records::key::{KeyLife, KeyRequest, Put, ValueTag};
use crate::records::occupants::Occupants;
use crate::records::session::{SessionCommand, TTL_MS_DEFAULT};
use crate::rules::effects::Effects;
use crate::rules::status::WITHOUT_END_MS;
use crate::state::store::StoredRecords;
use crate::state::table::LockTable;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use kunci_types::{ClusterPolicy, KeyValue, Origin, Owner, ResourceName, Revision, Ttl, ValueForm};

/// What commands that weren't applied to a table may have done on another node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnappliedEffects {
    /// The highest revision that a token floor or another cluster's report may have raised the cluster to.
    pub revision: u64,
    /// The longest that a holder who was granted by them can go on without a renewal, with its lock-delay.
    pub hold_ms: u64,
    /// The same for any holder at all: the most that the policy allows, before or after these commands.
    pub any_hold_ms: u64,
    /// Whether a step of an import is among them.
    pub has_import: bool,
    /// Whether they add a cell, or move names between cells.
    pub changes_cells: bool,
    /// Whether one of them is a command that only a cell gets, or that makes the cluster a cell.
    pub is_of_cell: bool,
    /// The counters that they may have raised and that the table can't take, each with its highest number.
    pub lost_counters: Vec<(ResourceName, i64)>,
}

/// The bounds that are collected while the commands are read.
#[derive(Default)]
struct UnappliedBounds {
    effects: UnappliedEffects,
    ttl_ms: u64,
    delay_ms: u64,
    default_ttl_ms: u64,
    uses_default_ttl: bool,
    /// Whether a command brings leases from another table, whose terms only the policy bounds.
    brings_leases: bool,
    /// The highest value of each counter, and whether the counter has no end.
    counters: BTreeMap<ResourceName, (KeyValue, bool)>,
    /// The changes that remove an access token or a caller.
    removals: Vec<AccessChange>,
}

impl LockTable {
    /// Applies an entry that may never have been committed. If it ends a lease or a key without its holder's consent, that holder
    /// may still work. Returns the longest time in ms for which such a holder can go on, or 0.
    pub fn apply_uncommitted(&mut self, entry: &Entry) -> u64 {
        let before = self.store.records().clone();
        let hold_ms = |kind: &EventKind| {
            let EventKind::Resource { resource, change, .. } = kind else { return 0 };
            let is_taken_away = matches!(
                change,
                ResourceChange::Expired { .. }
                    | ResourceChange::Forced { .. }
                    | ResourceChange::Abandoned { .. }
            );
            if is_taken_away { hold_ms_of(&before, resource) } else { 0 }
        };
        self.apply(entry).events.iter().map(|event| hold_ms(&event.kind)).max().unwrap_or(0)
    }

    /// Finds what the entries after this table's last one may have done, without applying them. The counters that they raise are
    /// raised in this table, and the access tokens and callers that they remove are removed, so that no restore takes that back.
    pub fn account_for<'a>(&mut self, unapplied: impl IntoIterator<Item = &'a Entry>) -> UnappliedEffects {
        let mut bounds = UnappliedBounds::default();
        bounds.allow(self.policy());
        let mut unapplied = unapplied.into_iter().peekable();
        if unapplied.peek().is_some() {
            // Any entry can grant a lock to a waiter, or renew a lease that has a lock-delay.
            let records = self.store.records();
            for waiter in records.all_waiters() {
                bounds.hold(Some(waiter.terms.ttl), waiter.terms.lock_delay.as_ms());
            }
            records.all_holdings().for_each(|holding| bounds.hold(None, holding.terms.lock_delay.as_ms()));
            records.sessions.into_iter().for_each(|(_, session)| bounds.hold(Some(session.countdown.ttl), 0));
        }
        unapplied.flat_map(|entry| &entry.commands).for_each(|command| bounds.read(command));
        bounds.removals.into_iter().for_each(|removal| self.access.restore(removal));
        let default_ttl_ms = if bounds.uses_default_ttl { bounds.default_ttl_ms } else { 0 };
        let hold_ms = bounds.ttl_ms.max(default_ttl_ms).saturating_add(bounds.delay_ms);
        let mut effects = bounds.effects;
        effects.hold_ms =
            if bounds.brings_leases { effects.any_hold_ms } else { hold_ms.min(effects.any_hold_ms) };
        for (name, (value, _)) in bounds.counters.into_iter().filter(|(_, (_, is_endless))| *is_endless) {
            let number = count_of(&value).unwrap_or_default();
            if !self.raise_counter(&Put { name: name.clone(), value, life: KeyLife::Endless }) {
                effects.lost_counters.push((name, number));
            }
        }
        effects
    }

    /// Gives a counter at least this value, whatever the closures and limits are. Returns whether the name can have it.
    fn raise_counter(&mut self, put: &Put) -> bool {
        let is_imported = self.head.imports.unfinished.iter().any(|(names, _)| names.contains(&put.name));
        let is_usable = match self.store.occupants(&put.name) {
            Some(Occupants::Key(key)) => count_of(&key.value).is_some(),
            Some(Occupants::Leases(_)) => false,
            None => self.store.queue(&put.name).is_none(),
        };
        let is_served = !is_imported && !self.head.is_frozen(&put.name);
        if !is_usable || !is_served || self.feature_level() < FeatureLevel::LASTING_KEYS {
            return false;
        }
        if self.store.key(&put.name).is_none_or(|key| count_of(&key.value) < count_of(&put.value)) {
            let by = (&Owner::from_log("backup"), &Origin::UNKNOWN);
            self.put_key(&mut Effects::with_capacity(1, self.due_max), put, KeyEnd::Never, by);
        }
        true
    }
}

impl UnappliedBounds {
    fn read(&mut self, command: &Command) {
        match command {
            Command::Acquire(acquire) if acquire.lasts == LeaseLasts::UntilReleased => {
                self.hold(Some(Ttl::from_ms(WITHOUT_END_MS)), 0);
            }
            Command::Acquire(acquire) => {
                self.uses_default_ttl |= acquire.ttl.is_none();
                self.hold(acquire.ttl, acquire.lock_delay.as_ms());
            }
            Command::Renew(renew) => renew.leases.iter().for_each(|lease| self.hold(lease.ttl, 0)),
            Command::Transfer(transfer) => self.hold(transfer.ttl, 0),
            Command::Session(SessionCommand::Begin(begin)) => {
                self.hold(begin.ttl.or(Some(Ttl::from_ms(TTL_MS_DEFAULT))), 0);
            }
            Command::Keys(asked) => self.read_keys(&asked.request),
            Command::SetPolicy(set) => self.allow(&set.policy),
            Command::Configure(configure) => {
                self.allow(&configure.policy.policy);
                self.read_access(&configure.access.changes);
            }
            Command::ChangeAccess(access) => self.read_access(&access.changes),
            Command::RaiseRevision(raise) => self.reach(raise.floor),
            Command::Merge(merge) => {
                self.brings_leases = true;
                self.reach(merge.revision());
            }
            Command::Cell(command) => self.read_cell(command),
            Command::Import(command) => {
                self.effects.has_import = true;
                if let ImportAction::Copy(_, records) = &command.action {
                    records.iter().for_each(|record| self.read_copied(record));
                }
            }
            Command::Session(_)
            | Command::Release(_)
            | Command::Cancel(_)
            | Command::Detach(_)
            | Command::Abandon(_)
            | Command::ForceRelease(_)
            | Command::Close(_)
            | Command::Open(_)
            | Command::RemoveJob(_)
            | Command::SetClock(_)
            | Command::TakeOver
            | Command::RaiseFeatureLevel(_) => {}
        }
    }

    fn read_access(&mut self, changes: &[AccessChange]) {
        let is_removal = |change: &&AccessChange| {
            matches!(change, AccessChange::RemoveToken { .. } | AccessChange::RemoveCaller { .. })
        };
        self.removals.extend(changes.iter().filter(is_removal).cloned());
    }

    fn read_keys(&mut self, request: &KeyRequest) {
        request.puts().for_each(|put| self.read_put(put));
        if let KeyRequest::BeginSession { ttl, .. }
        | KeyRequest::Tree(TreeRequest {
            action: TreeAction::Begin { timeout: ttl, .. } | TreeAction::Resume { timeout: ttl, .. },
            ..
        }) = request
        {
            self.hold(Some(*ttl), 0);
        }
    }

    fn read_copied(&mut self, record: &CopiedRecord) {
        match record {
            CopiedRecord::Key(put) => self.read_put(put),
            CopiedRecord::EtcdKey { session, .. } => self.hold(session.map(|(_, ttl)| ttl), 0),
            CopiedRecord::Session(_, ttl) => self.hold(Some(*ttl), 0),
            CopiedRecord::Znode { .. } => {}
        }
    }

    fn read_put(&mut self, put: &Put) {
        if let KeyLife::For(ttl) = put.life {
            self.hold(Some(ttl), 0);
        }
        if !ValueTag::of(&put.value).has(ValueTag::COUNTER) {
            return;
        }
        let Some(number) = count_of(&put.value) else {
            // It may be a semaphore, whose highest number would admit too many.
            self.counters.remove(&put.name);
            return;
        };
        let known = self.counters.get(&put.name);
        // A counter without a TTL is always put as endless. A restore drops the others, so they aren't raised.
        let is_endless = put.life == KeyLife::Endless;
        let higher = known.map(|(value, _)| value).filter(|value| count_of(value) > Some(number));
        self.counters.insert(put.name.clone(), (higher.unwrap_or(&put.value).clone(), is_endless));
    }

    fn read_cell(&mut self, command: &CellCommand) {
        self.effects.is_of_cell = true;
        self.effects.changes_cells |= !matches!(command, CellCommand::SetMembers(_) | CellCommand::Adopt(..));
        if let CellCommand::Add { candidate, .. } | CellCommand::Replace(_, candidate) = command {
            self.reach(candidate.revision);
        } else if let CellCommand::Join(_, report) | CellCommand::Learn(report) = command {
            self.reach(report.revision);
        } else if let CellCommand::Migrate(MigrationCommand::Receive(part)) = command {
            self.brings_leases = true;
            self.reach(part.of.seal);
        } else if let CellCommand::Adopt(_, settings) = command {
            self.allow(&settings.policy);
            self.read_access(&settings.access);
        }
    }

    fn hold(&mut self, ttl: Option<Ttl>, delay_ms: u64) {
        self.ttl_ms = self.ttl_ms.max(ttl.map_or(0, Ttl::as_ms));
        self.delay_ms = self.delay_ms.max(delay_ms);
    }

    fn allow(&mut self, policy: &ClusterPolicy) {
        self.effects.any_hold_ms = self.effects.any_hold_ms.max(longest_hold_ms(policy));
        self.default_ttl_ms = self.default_ttl_ms.max(policy.ttl_ms_default);
    }

    /// The table refuses a higher floor, so that has raised nothing.
    fn reach(&mut self, revision: Revision) {
        if revision <= Revision::FLOOR_MAX {
            self.effects.revision = self.effects.revision.max(revision.get());
        }
    }
}

/// The number in a value that may serve as a fencing token, because nobody has decreased it.
fn count_of(value: &KeyValue) -> Option<i64> {
    let number = str::from_utf8(value.as_bytes()).ok()?.parse().ok();
    number.filter(|_| value.form() == ValueForm::Plain && !ValueTag::of(value).has(ValueTag::DECREASED))
}

/// How long the holders of a resource can go on after a renewal, with their lock-delay.
fn hold_ms_of(records: &StoredRecords, resource: &ResourceName) -> u64 {
    let of_session = |id| records.sessions.get(&id).map_or(0, |session| session.countdown.ttl.as_ms());
    let of_holding = |holding: &Holding| {
        let ttl_ms = holding.session().map_or(holding.lease()?.ttl.as_ms(), of_session);
        Some(ttl_ms.saturating_add(holding.terms.lock_delay.as_ms()))
    };
    match records.occupied_from(resource.as_str()).next().filter(|(name, _)| *name == resource) {
        Some((_, Occupants::Leases(holdings))) => holdings.iter().filter_map(of_holding).max().unwrap_or(0),
        Some((_, Occupants::Key(key))) => match key.end {
            KeyEnd::Time(countdown) => countdown.ttl.as_ms(),
            KeyEnd::Session(id) => of_session(id),
            KeyEnd::Never => 0,
        },
        None => 0,
    }
}
