//! Draws the commands of leaders and operators, other than those about cells and imports.

use super::history::RandomHistory;
use kunci_core::FeatureLevel;
use kunci_core::command::{
    AccessChange, ChangeAccess, CloseResources, Command, Configure, OpenResources, RaiseFeatureLevel,
    RaiseRevision, SetPolicy,
};
use kunci_types::{
    AccessMode, AccessRight, AccessRule, AccessTokenHash, AccessTokenId, AccessTokenKind, AccessTokenRecord,
    CallerLimits, CallerRecord, CloseFor, ClosureId, ClusterPolicy, Reason, Revision, RoleName,
};

impl RandomHistory {
    pub(super) fn take_over(&self, _: usize) -> Option<Command> {
        Some(Command::TakeOver)
    }

    pub(super) fn merge(&self, _: usize) -> Option<Command> {
        self.unmerged.front().cloned().map(Command::Merge)
    }

    pub(super) fn raise_revision(&self, at: usize) -> Option<Command> {
        let near =
            self.table(self.random.one_of([at, self.random.below(self.clusters.len() as u64) as usize]));
        let floor = Revision::new(near.revision().get() + self.random.below(1_000))?;
        Some(Command::RaiseRevision(RaiseRevision { floor }))
    }

    pub(super) fn raise_feature_level(&self, at: usize) -> Option<Command> {
        let level = FeatureLevel::new(self.table(at).feature_level().get() + 1 + self.random.below(3) as u32);
        // Only a cell of exactly this level drains, so it keeps the level for longer.
        let waits = self.table(at).feature_level() == FeatureLevel::CELLS && !self.random.one_in(4);
        (level <= FeatureLevel::NEWEST && !waits)
            .then_some(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }))
    }

    pub(super) fn close(&self, _: usize) -> Option<Command> {
        Some(Command::Close(CloseResources {
            id: ClosureId::from_log(self.random.one_of(["m", "n"])),
            scope: self.random.scope(),
            reason: Reason::from_log("maintenance"),
            close_for: (!self.random.one_in(4)).then(|| CloseFor::from_ms(self.random.duration_ms())),
        }))
    }

    /// A node refuses to open the closure of an unfinished import.
    pub(super) fn open_closure(&self, at: usize) -> Option<Command> {
        let closure = self.random.any(self.table(at).view().closures())?;
        (!self.table(at).is_closure_of_import(&closure.id))
            .then_some(Command::Open(OpenResources::Closure { id: closure.id, scope: closure.scope }))
    }

    pub(super) fn open_resource(&self, at: usize) -> Option<Command> {
        let listed = self.table(at).view().list("", None, usize::MAX);
        let closed = listed.into_iter().filter(|one| one.status.holder.is_none()).map(|one| one.resource);
        let jobs = self.jobs(at).into_iter().map(|job| job.resource);
        Some(Command::Open(OpenResources::Resource(self.random.any(closed.chain(jobs))?)))
    }

    pub(super) fn set_policy(&self, at: usize) -> Option<Command> {
        Some(Command::SetPolicy(self.policy_change(at)))
    }

    pub(super) fn change_access(&self, at: usize) -> Option<Command> {
        Some(Command::ChangeAccess(self.access_changes(at)))
    }

    pub(super) fn configure(&self, at: usize) -> Option<Command> {
        Some(Command::Configure(
            Configure { access: self.access_changes(at), policy: self.policy_change(at) }.into(),
        ))
    }

    /// Each limit is usually that of a new cluster, and sometimes so low that a history reaches it.
    fn policy_change(&self, at: usize) -> SetPolicy {
        let (random, usual) = (&self.random, ClusterPolicy::of_new_cluster());
        let or_low = |usual, low| if random.one_in(6) { low } else { usual };
        let policy = ClusterPolicy {
            retry_window_ms: random.one_of([usual.retry_window_ms, 10_000]),
            total_hold_ms_max: or_low(usual.total_hold_ms_max, usual.ttl_ms_max),
            waiter_grace_ms: or_low(usual.waiter_grace_ms, 1_000),
            failover_grace_ms: or_low(usual.failover_grace_ms, 1_000),
            holders_per_resource_max: or_low(usual.holders_per_resource_max, 2),
            waiters_per_resource_max: or_low(usual.waiters_per_resource_max, 2),
            leases_per_namespace_max: or_low(usual.leases_per_namespace_max, 3),
            sessions_max: or_low(usual.sessions_max, 4),
            key_hold_ms_max: or_low(usual.key_hold_ms_max, usual.key_life_ms_max),
            keys_without_end: random.one_in(4),
            owner_token_proof: random.one_in(2),
            ..usual
        };
        let keys_without_end_max = random.sometimes(2, || random.one_of([0, 4, 100, 100]));
        SetPolicy {
            replaces: self.table(at).policy_revision(),
            policy: ClusterPolicy { keys_without_end_max, ..policy },
        }
    }

    fn access_changes(&self, at: usize) -> ChangeAccess {
        let random = &self.random;
        let (role, token) = (RoleName::from_log("team"), || random.below(3) as u8);
        let change = || match random.below(10) {
            0 => AccessChange::SetMode(random.one_of([
                AccessMode::Open,
                AccessMode::Trial,
                AccessMode::Required,
            ])),
            1..=3 => {
                let roles = vec![random.one_of([RoleName::from_log("admin"), role.clone()])];
                let limits =
                    CallerLimits { leases_max: random.sometimes(3, || 2), ..CallerLimits::default() };
                AccessChange::PutCaller {
                    caller: random.caller(),
                    record: CallerRecord { roles, limits, ..CallerRecord::default() },
                }
            }
            4 => AccessChange::RemoveCaller { caller: random.caller() },
            5 => {
                let rules = vec![AccessRule {
                    rights: [AccessRight::Lock].into_iter().collect(),
                    scope: random.scope(),
                }];
                AccessChange::PutRole { role: role.clone(), rules }
            }
            6 => AccessChange::RemoveRole { role: role.clone() },
            7 | 8 => {
                let (number, login_of) =
                    (token(), random.sometimes(3, || AccessTokenId::from_bytes([token(); 8])));
                let record = AccessTokenRecord {
                    caller: random.caller(),
                    hash: AccessTokenHash::from_bytes([number; 32]),
                    kind: login_of.map_or(AccessTokenKind::Issued, |of| AccessTokenKind::Session { of }),
                    ends_at: random.sometimes(2, || self.clusters[at].clock.plus_ms(random.duration_ms())),
                    note: None,
                };
                AccessChange::PutToken { id: AccessTokenId::from_bytes([number; 8]), record }
            }
            _ => AccessChange::RemoveToken { id: AccessTokenId::from_bytes([token(); 8]) },
        };
        ChangeAccess { replaces: None, changes: random.several(2, change) }
    }
}
