//! The replicated access-control state: callers, their roles and access tokens.
//!
//! It decides which caller some credentials identify, and whether the rules allow a call. Only hashes of secrets are stored,
//! so checks that need a secret happen elsewhere.

mod changes;

pub(crate) use changes::changes_of;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use immutable_chunkmap::map::MapM;
use kunci_types::{
    AccessMode, AccessRight, AccessRights, AccessRule, AccessTokenId, AccessTokenKind, AccessTokenRecord,
    CallerName, CallerRecord, ClusterTime, Credentials, Identity, ResourceScope, Revision, RoleName,
    ShownToken,
};

/// Callers, at most.
pub const CALLERS_MAX: usize = 10_000;
/// Roles, at most.
pub const ROLES_MAX: usize = 1_000;
/// Rules of one role, at most.
pub const RULES_MAX: usize = 64;
/// Roles of one caller, and its identities, at most.
pub const PER_CALLER_MAX: usize = 64;
/// The maximum number of access tokens in the cluster, browser sessions included.
pub const TOKENS_MAX: usize = 40_000;
/// The maximum number of access tokens of one caller. Several are valid at once during a rotation.
pub const TOKENS_PER_CALLER_MAX: u32 = 16;
/// The maximum number of browser sessions of one caller. At the limit, a new session replaces the one that expires first.
pub const SESSIONS_PER_CALLER_MAX: u32 = 100;

/// The built-in roles, and the rights that they have on all resources.
const BUILT_IN: [(&str, &[AccessRight]); 3] = [
    ("admin", AccessRight::ALL),
    (
        "operator",
        &[
            AccessRight::Read,
            AccessRight::Force,
            AccessRight::Audit,
            AccessRight::Policy,
            AccessRight::Cluster,
            AccessRight::Monitor,
        ],
    ),
    ("viewer", &[AccessRight::Read, AccessRight::Monitor]),
];

/// The access-control state. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessState {
    pub(crate) mode: AccessMode,
    /// The revision of the last change to this state; 0 in a new cluster.
    pub(crate) revision: Revision,
    pub(crate) callers: MapM<CallerName, Arc<CallerRecord>>,
    pub(crate) roles: MapM<RoleName, Arc<Vec<AccessRule>>>,
    pub(crate) tokens: MapM<AccessTokenId, Arc<AccessTokenRecord>>,
    /// Derived: the caller of each identity.
    identities: MapM<Identity, CallerName>,
    /// Derived: the expiry times of the access tokens that expire.
    ends: MapM<(ClusterTime, AccessTokenId), ()>,
    /// Derived: how many access tokens and sessions a caller has.
    counts: MapM<CallerName, TokenCounts>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TokenCounts {
    pub(crate) issued: u32,
    pub(crate) sessions: u32,
}

impl TokenCounts {
    fn of(&mut self, kind: AccessTokenKind) -> &mut u32 {
        match kind {
            AccessTokenKind::Issued => &mut self.issued,
            AccessTokenKind::Session { .. } => &mut self.sessions,
        }
    }
}

/// The permission that a call needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessNeed {
    /// Any authenticated caller.
    AnyCaller,
    /// A rule that allows this.
    Rule(AccessRight, ResourceScope),
}

/// Whether a call is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessVerdict {
    /// The call is allowed.
    Allowed,
    /// The call is allowed, but would be refused if access control were enforced.
    AllowedInTrial(AccessRefusal),
    /// The call is refused.
    Refused(AccessRefusal),
}

/// Why a call is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessRefusal {
    /// The credentials prove no caller.
    Unauthenticated,
    /// No rule of the caller allows it.
    Forbidden,
}

/// An authenticated caller, and the credential that identified it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenCaller {
    pub name: CallerName,
    /// The credential that identified the caller.
    pub by: CallerProof,
}

/// The credential that identifies a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerProof {
    /// An access token.
    Token(AccessTokenId),
    /// The session of a browser.
    Session(AccessTokenId),
    Certificate,
    /// The node token of the node that the client connected to.
    NodeToken,
}

impl Default for AccessState {
    fn default() -> Self {
        Self {
            mode: AccessMode::Open,
            revision: Revision::ZERO,
            callers: MapM::new(),
            roles: MapM::new(),
            tokens: MapM::new(),
            identities: MapM::new(),
            ends: MapM::new(),
            counts: MapM::new(),
        }
    }
}

impl AccessState {
    /// An empty state with this mode and revision, to be filled from a snapshot.
    pub(crate) fn begin(mode: AccessMode, revision: Revision) -> Self {
        Self { mode, revision, ..Self::default() }
    }

    /// How many callers, roles and access tokens there are.
    pub(crate) fn len(&self) -> u64 {
        (self.callers.len() + self.roles.len() + self.tokens.len()) as u64
    }

    /// Whether clients have to prove who they are.
    pub fn mode(&self) -> AccessMode {
        self.mode
    }

    /// The revision of the last change to the access-control state; 0 in a new cluster.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The callers, in order of name.
    pub fn callers(&self) -> impl Iterator<Item = (&CallerName, &CallerRecord)> {
        self.callers.into_iter().map(|(name, record)| (name, &**record))
    }

    pub fn caller(&self, name: &CallerName) -> Option<&CallerRecord> {
        self.callers.get(name).map(|record| &**record)
    }

    /// The custom roles, in order of name.
    pub fn roles(&self) -> impl Iterator<Item = (&RoleName, &[AccessRule])> {
        self.roles.into_iter().map(|(name, rules)| (name, rules.as_slice()))
    }

    /// The access tokens, sessions included.
    pub fn tokens(&self) -> impl Iterator<Item = (AccessTokenId, &AccessTokenRecord)> {
        self.tokens.into_iter().map(|(id, record)| (*id, &**record))
    }

    /// The end, the id and the caller of each access token that has an end, in order of end. Browser sessions are left out.
    pub fn issued_by_end(&self) -> impl Iterator<Item = (ClusterTime, AccessTokenId, &CallerName)> {
        self.ends.into_iter().filter_map(|(&(end, id), ())| {
            let record = self.token(id).filter(|record| record.kind == AccessTokenKind::Issued)?;
            Some((end, id, &record.caller))
        })
    }

    pub fn token(&self, id: AccessTokenId) -> Option<&AccessTokenRecord> {
        self.tokens.get(&id).map(|record| &**record)
    }

    /// The rules of a role; none when there is no such role.
    pub fn rules_of(&self, role: &RoleName) -> Option<Vec<AccessRule>> {
        match built_in(role) {
            Some(rights) => Some([AccessRule { rights, scope: ResourceScope::everything() }].into()),
            None => self.roles.get(role).map(|rules| rules.to_vec()),
        }
    }

    /// The role of a caller that allows a right, and the scope of its rule.
    pub fn rule_for(
        &self,
        caller: &CallerName,
        right: AccessRight,
        scope: &ResourceScope,
    ) -> Option<(&RoleName, ResourceScope)> {
        let record = self.caller(caller)?;
        record.roles.iter().find_map(|role| Some((role, self.rule_of(role, right, scope)?)))
    }

    /// The scope of the rule by which a role allows a right.
    fn rule_of(&self, role: &RoleName, right: AccessRight, scope: &ResourceScope) -> Option<ResourceScope> {
        if let Some(rights) = built_in(role) {
            return rights.contains(right).then(ResourceScope::everything);
        }
        self.roles.get(role)?.iter().find(|rule| rule.allows(right, scope)).map(|rule| rule.scope.clone())
    }

    /// The scopes in which a caller has a right.
    pub fn scopes_of(&self, caller: &CallerName, right: AccessRight) -> Vec<ResourceScope> {
        let roles = self.caller(caller).into_iter().flat_map(|record| &record.roles);
        let rules = roles.filter_map(|role| self.rules_of(role)).flatten();
        rules.filter(|rule| rule.rights.contains(right)).map(|rule| rule.scope).collect()
    }

    /// The caller that these credentials identify. An access token takes precedence over a certificate.
    pub fn prove(&self, shown: &Credentials) -> Option<ProvenCaller> {
        match &shown.token {
            Some(ShownToken::Cluster { id, hash }) => {
                let record = self.token(*id).filter(|record| record.hash == *hash)?;
                let by = match record.kind {
                    AccessTokenKind::Issued => CallerProof::Token(*id),
                    AccessTokenKind::Session { .. } => CallerProof::Session(*id),
                };
                Some(ProvenCaller { name: record.caller.clone(), by })
            }
            Some(ShownToken::Node { caller }) => {
                Some(ProvenCaller { name: caller.clone(), by: CallerProof::NodeToken })
            }
            Some(ShownToken::Unknown) => None,
            None => {
                let callers = shown.identities.iter().filter_map(|identity| self.identities.get(identity));
                let callers: BTreeSet<&CallerName> = callers.collect();
                let mut callers = callers.into_iter();
                // A certificate that matches two callers identifies neither.
                let (name, other) = (callers.next()?, callers.next());
                other.is_none().then(|| ProvenCaller { name: name.clone(), by: CallerProof::Certificate })
            }
        }
    }

    /// Whether `caller` may make a call with these credentials.
    pub fn verdict(
        &self,
        caller: Option<&ProvenCaller>,
        shown: &Credentials,
        need: &AccessNeed,
    ) -> AccessVerdict {
        let refusal = match (need, caller) {
            (AccessNeed::AnyCaller, Some(_)) => None,
            (AccessNeed::AnyCaller | AccessNeed::Rule(..), None) => Some(AccessRefusal::Unauthenticated),
            (AccessNeed::Rule(right, scope), Some(proven)) => {
                let is_allowed = match proven.by {
                    CallerProof::NodeToken => *right == AccessRight::Access,
                    CallerProof::Token(_) | CallerProof::Session(_) | CallerProof::Certificate => {
                        self.rule_for(&proven.name, *right, scope).is_some()
                    }
                };
                (!is_allowed).then_some(AccessRefusal::Forbidden)
            }
        };
        let is_required = shown.must_prove || self.mode == AccessMode::Required;
        match refusal {
            None => AccessVerdict::Allowed,
            Some(refusal) if is_required => AccessVerdict::Refused(refusal),
            Some(refusal) if self.mode == AccessMode::Trial => AccessVerdict::AllowedInTrial(refusal),
            Some(_) => AccessVerdict::Allowed,
        }
    }
}

/// The rights of a built-in role.
pub(crate) fn built_in(role: &RoleName) -> Option<AccessRights> {
    let (_, rights) = BUILT_IN.iter().find(|(name, _)| *name == role.as_str())?;
    Some(rights.iter().copied().collect())
}
