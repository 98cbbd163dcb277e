//! The calls that read and change access control. They handle only the hashes of secrets.

use super::key_data::data_kind;
use super::{AdmittedCall, CallKind, CallSource, Forcing, Outcome, Refused, Service, Stamped, refusal};
use kunci_api::wire::{
    AccessBody, AccessChangeBody, AccessCheckBody, AccessTokenBody, CallerBody, Code, ForceMode, LimitsBody,
    NewAccessToken, RoleBody, RuleBody, WhoAmIBody,
};
use kunci_core::access::{AccessState, CallerProof, ProvenCaller};
use kunci_core::command::{AccessChange, ChangeAccess, Command, ForceRelease};
use kunci_core::reply::{ChangeAccessReply, Reply};
use kunci_core::view::ForcedView;
use kunci_process::fair;
use kunci_types::{
    AccessRight, AccessTokenHash, AccessTokenId, AccessTokenKind, AccessTokenRecord, CallerLimits,
    CallerName, CallerRecord, ClusterTime, Reason, ResourceScope, Revision, RoleName,
};

/// How long a browser's session lasts.
const SESSION_MS: u64 = 12 * 60 * 60 * 1_000;
/// How many leases of a removed caller are ended in one batch.
const ENDED_AT_ONCE: usize = 256;

impl Service {
    /// Who may do what.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub(crate) async fn access(&self, from: &CallSource, turn: &fair::CallerTurn) -> Outcome<AccessBody> {
        let admitted = self.admit(from, CallKind::ReadAccess, ResourceScope::everything()).await?;
        let answered = self.read(&admitted, |view| (view.access().clone(), view.now())).await?;
        let (access, now) = &answered.value;
        let body = turn.run(|| access_body(access, *now, answered.revision)).await;
        Ok(Stamped { body, position: answered.position })
    }

    /// Changes who may do what: all of these changes, or none.
    ///
    /// # Errors
    /// When access control has changed since the revision `replaces`, or a change can't be made.
    pub(crate) async fn change_access(
        &self,
        replaces: Option<Revision>,
        changes: Vec<AccessChange>,
        from: &CallSource,
    ) -> Outcome<AccessChangeBody> {
        let admitted = self.admit(from, CallKind::ChangeAccess, ResourceScope::everything()).await?;
        let warnings = changes.iter().flat_map(warnings).collect();
        let changed = self.changed_access(ChangeAccess { replaces, changes }, &admitted).await?;
        tracing::info!(revision = changed.body.revision, "who may do what was changed");
        Ok(Stamped { body: AccessChangeBody { warnings, ..changed.body }, position: changed.position })
    }

    /// Registers an access token whose secret the client has generated.
    ///
    /// # Errors
    /// See [`Self::change_access`].
    pub(crate) async fn put_access_token(
        &self,
        id: AccessTokenId,
        token: NewAccessToken,
        from: &CallSource,
    ) -> Outcome<AccessChangeBody> {
        let NewAccessToken { caller, hash, lifetime_ms, note } = token;
        let now = self.replica.local_view(kunci_core::LockTable::now).value;
        let ends_at = lifetime_ms.map(|ms| now.plus_ms(ms));
        let record = AccessTokenRecord { caller, hash, kind: AccessTokenKind::Issued, ends_at, note };
        self.change_access(None, vec![AccessChange::PutToken { id, record }], from).await
    }

    /// Removes a caller, and its leases if that is wanted.
    ///
    /// # Errors
    /// See [`Self::change_access`]. If the caller was removed but ending its leases failed, repeating the call ends the rest.
    pub(crate) async fn remove_caller(
        &self,
        caller: CallerName,
        end_leases: Option<ForceMode>,
        from: &CallSource,
    ) -> Result<Forcing<AccessChangeBody>, Box<Refused>> {
        let change = AccessChange::RemoveCaller { caller: caller.clone() };
        let answer = self.change_access(None, vec![change], from).await?;
        let (reason, mut holders) = (Reason::from_log("its caller was removed"), Vec::new());
        if let Some(mode) = end_leases {
            let admitted = self.admit(from, CallKind::ChangeAccess, ResourceScope::everything()).await?;
            holders = self.end_leases_of(&caller, &reason, mode, &admitted).await?;
        }
        Ok(Forcing { answer, holders, reason, mode: end_leases.unwrap_or(ForceMode::Now) })
    }

    /// Ends the leases and keys that a caller has in this cell, except the keys that are data. Returns those whose locks haven't
    /// passed on. The error names those that the cell doesn't serve now.
    async fn end_leases_of(
        &self,
        caller: &CallerName,
        reason: &Reason,
        mode: ForceMode,
        admitted: &AdmittedCall,
    ) -> Result<Vec<ForcedView>, Box<Refused>> {
        let mut limit = ENDED_AT_ONCE;
        loop {
            let turn = fair::turn(fair::LargeRequest::Read).await;
            let read = self.read(admitted, |view| (view.snapshot(), view.federation().cloned())).await?;
            let (frozen, view) = read.value;
            let mut held = turn.run(move || frozen.held_by(caller, limit)).await;
            drop(turn);
            let is_all = held.len() < limit;
            held.retain(|(name, token)| {
                self.replica.local_view(|table| data_kind(&table.view(), name, *token)).value.is_none()
            });
            let mut awaited = Vec::new();
            if mode != ForceMode::Now {
                held.retain(|(name, token)| {
                    self.closed_for(name, *token).map(|one| awaited.push(one)).is_none()
                });
            }
            // Data stays, and so does what is forced already, so the search has to reach beyond them.
            if held.len() < ENDED_AT_ONCE && !is_all {
                limit *= 2;
                continue;
            }
            let paused = |name| view.as_ref().and_then(|view| view.misplaced(name));
            let Some((first, _)) = held.first() else { return Ok(awaited) };
            if let Some(why) = paused(first) {
                let leases = refusal::some_leases(held.iter().map(|(name, token)| (name, *token)));
                let detail = format!("{leases} can't be ended now: {}", self.misplaced(first, why).detail);
                return Err(self.refuse(refusal::leases_remain(detail)));
            }
            for (resource, token) in held.iter().filter(|(name, _)| paused(name).is_none()).cloned() {
                let forced = async {
                    let handover = self.handover(&resource, token, mode, admitted).await?;
                    let command = ForceRelease { resource, token, reason: reason.clone(), handover };
                    self.propose(Command::ForceRelease(command), admitted).await
                };
                match forced.await {
                    // A move has taken the name meanwhile, which the next read shows.
                    Err(refused) if !matches!(refused.problem.code, Code::NotReady | Code::OtherCluster) => {
                        return Err(refused);
                    }
                    Ok(_) | Err(_) => {}
                }
            }
        }
    }

    /// Checks that the client is authenticated, where that is required. A node that doesn't lead accepts the client for now.
    ///
    /// # Errors
    /// When its credentials are invalid.
    pub(crate) async fn check_caller(&self, from: &CallSource) -> Result<(), Box<Refused>> {
        match self.admit(from, CallKind::WhoAmI, ResourceScope::everything()).await {
            Err(refused) if refused.problem.code == Code::Unauthenticated => Err(refused),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Who the client is.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub(crate) async fn who_am_i(&self, from: &CallSource) -> Outcome<WhoAmIBody> {
        let admitted = self.admit(from, CallKind::WhoAmI, ResourceScope::everything()).await?;
        let answered = self.read(&admitted, |view| (view.access().clone(), view.now())).await?;
        let (access, now) = &answered.value;
        let body = who_am_i(access, *now, admitted.proven(), answered.revision);
        Ok(Stamped { body, position: answered.position })
    }

    /// Whether a caller may do something. About itself every caller may ask.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub(crate) async fn check_access(
        &self,
        caller: &CallerName,
        right: AccessRight,
        scope: &ResourceScope,
        from: &CallSource,
    ) -> Outcome<AccessCheckBody> {
        let is_own = self.proven_here(&from.credentials).is_some_and(|proven| proven.name == *caller);
        let kind = if is_own { CallKind::WhoAmI } else { CallKind::CheckAccess };
        let admitted = self.admit(from, kind, ResourceScope::everything()).await?;
        let rule = |access: &AccessState| {
            access.rule_for(caller, right, scope).map(|(role, scope)| (role.clone(), scope))
        };
        let answered = self.read(&admitted, |view| rule(view.access())).await?;
        let revision = answered.revision.get();
        let (role, rule) = answered.value.clone().unzip();
        let (prefix, resource) = match rule {
            Some(ResourceScope::Prefix(prefix)) => (Some(prefix.to_string()), None),
            Some(ResourceScope::Resource(resource)) => (None, Some(resource.to_string())),
            None => (None, None),
        };
        let role: Option<RoleName> = role;
        let body = AccessCheckBody {
            allowed: role.is_some(),
            role: role.map(|role| role.to_string()),
            prefix,
            resource,
            revision,
        };
        Ok(Stamped { body, position: answered.position })
    }

    /// Starts a browser session for the caller that these credentials belong to. The session is a separate access token, whose
    /// secret only the browser has.
    ///
    /// # Errors
    /// When the credentials are invalid; see also [`Self::change_access`].
    pub(crate) async fn begin_session(
        &self,
        id: AccessTokenId,
        hash: AccessTokenHash,
        from: &CallSource,
    ) -> Outcome<AccessChangeBody> {
        let admitted = self.admit(from, CallKind::Login, ResourceScope::everything()).await?;
        let Some(ProvenCaller { name, by: CallerProof::Token(shown) }) = admitted.proven() else {
            return Err(self.refuse(refusal::unauthenticated()));
        };
        let ends_at = Some(self.replica.local_view(kunci_core::LockTable::now).value.plus_ms(SESSION_MS));
        let kind = AccessTokenKind::Session { of: *shown };
        let record = AccessTokenRecord { caller: name.clone(), hash, kind, ends_at, note: None };
        let changes = vec![AccessChange::PutToken { id, record }];
        self.changed_access(ChangeAccess { replaces: None, changes }, &admitted).await
    }

    /// Ends the session that the client showed, if it is one.
    ///
    /// # Errors
    /// See [`Self::change_access`].
    pub(crate) async fn end_session(&self, from: &CallSource) -> Outcome<AccessChangeBody> {
        let admitted = self.admit(from, CallKind::Logout, ResourceScope::everything()).await?;
        let session = match admitted.proven().map(|proven| proven.by) {
            Some(CallerProof::Session(id)) => vec![AccessChange::RemoveToken { id }],
            _ => Vec::new(),
        };
        self.changed_access(ChangeAccess { replaces: None, changes: session }, &admitted).await
    }

    async fn changed_access(
        &self,
        change: ChangeAccess,
        admitted: &AdmittedCall,
    ) -> Outcome<AccessChangeBody> {
        let answered = self.propose(Command::ChangeAccess(change), admitted).await?;
        match &answered.value {
            Reply::ChangeAccess(ChangeAccessReply::Changed { access_revision }) => Ok(Stamped {
                body: AccessChangeBody {
                    waits_for: Vec::new(),
                    access_revision: access_revision.get(),
                    warnings: Vec::new(),
                    revision: answered.revision.get(),
                },
                position: answered.position,
            }),
            Reply::ChangeAccess(ChangeAccessReply::Refused(why)) => {
                Err(self.refused_at(refusal::access_unchanged(why), &answered))
            }
            _ => Err(self.astray(&answered)),
        }
    }
}

/// Warnings about rules that may cover more than was intended.
pub(super) fn warnings(change: &AccessChange) -> Vec<String> {
    let AccessChange::PutRole { rules, .. } = change else { return Vec::new() };
    let prefixes = rules.iter().filter_map(|rule| match &rule.scope {
        ResourceScope::Prefix(prefix) if !prefix.is_empty() && !prefix.ends_with('/') => Some(prefix),
        ResourceScope::Prefix(_) | ResourceScope::Resource(_) => None,
    });
    prefixes.map(|prefix| format!("prefix {prefix} also covers names such as {prefix}-archive")).collect()
}

fn limits_body(limits: CallerLimits) -> LimitsBody {
    let CallerLimits { leases_max, waiters_max, requests_per_second_max } = limits;
    LimitsBody { leases_max, waiters_max, requests_per_second_max }
}

fn texts<T: ToString>(names: &[T]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

fn caller_body(name: &CallerName, record: &CallerRecord) -> CallerBody {
    CallerBody {
        caller: name.to_string(),
        roles: texts(&record.roles),
        identities: texts(&record.identities),
        limits: limits_body(record.limits),
        note: record.note.as_ref().map(ToString::to_string),
    }
}

fn access_body(access: &AccessState, now: ClusterTime, revision: Revision) -> AccessBody {
    let role = |(role, rules): (&RoleName, &[kunci_types::AccessRule])| RoleBody {
        role: role.to_string(),
        rules: rules.iter().map(RuleBody::from).collect(),
    };
    let token = |(id, record): (AccessTokenId, &AccessTokenRecord)| AccessTokenBody {
        id: id.to_string(),
        caller: record.caller.to_string(),
        is_session: matches!(record.kind, AccessTokenKind::Session { .. }),
        ends_in_ms: record.ends_at.map(|at| at.ms_since(now)),
        note: record.note.as_ref().map(ToString::to_string),
    };
    AccessBody {
        mode: access.mode().into(),
        callers: access.callers().map(|(name, record)| caller_body(name, record)).collect(),
        roles: access.roles().map(role).collect(),
        tokens: access.tokens().map(token).collect(),
        access_revision: access.revision().get(),
        revision: revision.get(),
    }
}

fn who_am_i(
    access: &AccessState,
    now: ClusterTime,
    proven: Option<&ProvenCaller>,
    revision: Revision,
) -> WhoAmIBody {
    let (by, id) = match proven.map(|proven| proven.by) {
        Some(CallerProof::Token(id)) => (Some("token"), Some(id)),
        Some(CallerProof::Session(id)) => (Some("session"), Some(id)),
        Some(CallerProof::Certificate) => (Some("certificate"), None),
        Some(CallerProof::NodeToken) => (Some("node_token"), None),
        None => (None, None),
    };
    let record = proven.and_then(|proven| access.caller(&proven.name));
    let roles = record.map(|record| record.roles.as_slice()).unwrap_or_default();
    let rules = roles.iter().filter_map(|role| access.rules_of(role)).flatten();
    let ends_at = id.and_then(|id| access.token(id)).and_then(|record| record.ends_at);
    WhoAmIBody {
        caller: proven.map(|proven| proven.name.to_string()),
        by: by.map(str::to_owned),
        token_id: id.map(|id| id.to_string()),
        ends_in_ms: ends_at.map(|at| at.ms_since(now)),
        roles: texts(roles),
        rules: rules.map(|rule| RuleBody::from(&rule)).collect(),
        mode: access.mode().into(),
        revision: revision.get(),
    }
}
