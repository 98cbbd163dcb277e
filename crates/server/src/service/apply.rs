//! The call that changes roles, callers and the policy in one step.
//!
//! The changes are first made on a copy of the state. The command names that copy's revisions, so it has the same result or none.

use super::access::warnings;
use super::read::stamped;
use super::{CallKind, CallSource, Outcome, Service, policy_command, refusal};
use kunci_api::wire::{AccessChangeBody, ApplyRequest, Code, Invalid, Problem, caller_name, role_name};
use kunci_core::access::{AccessState, AccessVerdict};
use kunci_core::command::{AccessChange, ChangeAccess, Command, Configure};
use kunci_core::reply::{ChangeAccessRefusal, ChangeAccessReply, Reply, SetPolicyReply};
use kunci_core::view::View;
use kunci_process::fair::CallerTurn;
use kunci_types::{CallerRecord, Credentials, ResourceScope};
use std::collections::BTreeSet;

/// The most roles, callers, identities and access tokens that one call changes. Renewals wait while a node applies them.
const CHANGED_RECORDS_MAX: usize = 5_000;

impl Service {
    /// Makes all changes of the request, or none.
    ///
    /// # Errors
    /// When one of them can't be made, or the sender couldn't change access afterwards.
    pub(crate) async fn apply(
        &self,
        asked: &ApplyRequest,
        from: &CallSource,
        turn: &CallerTurn,
    ) -> Outcome<AccessChangeBody> {
        let mut admitted = self.admit(from, CallKind::ChangeAccess, ResourceScope::everything()).await?;
        if asked.policy.is_some() {
            self.admit_also(&mut admitted, CallKind::ChangePolicy, ResourceScope::everything()).await?;
        }
        let settings =
            |view: &View<'_>| (view.access().clone(), view.policy().clone(), view.policy_revision());
        let read = self.read(&admitted, settings).await?;
        let (before, limits, policy_revision) = &read.value;
        let refuse = |problem: Box<Problem>| self.refused_at(*problem, &read);
        let policy = asked.policy.as_ref().map(|change| policy_command(change, limits, *policy_revision));
        let policy = policy.transpose().map_err(refuse)?;
        if let Some(invalid) = policy.as_ref().and_then(|set| set.policy.check().err()) {
            return Err(refuse(refusal::invalid_policy(&invalid).into()));
        }
        let changes = turn.run(|| checked_changes(asked, before, &from.credentials)).await.map_err(refuse)?;
        let warnings = changes.iter().flat_map(warnings).collect();
        let body = |access_revision, revision| AccessChangeBody {
            access_revision,
            warnings,
            waits_for: Vec::new(),
            revision,
        };
        let is_read = asked.dry_run || (changes.is_empty() && policy.is_none());
        let access = ChangeAccess { replaces: Some(before.revision()), changes };
        let command = match policy {
            None => Command::ChangeAccess(access),
            Some(policy) if access.changes.is_empty() => Command::SetPolicy(policy),
            Some(policy) => Command::Configure(Configure { access, policy }.into()),
        };
        if is_read {
            return Ok(stamped(&read, |revision| body(asked.replaces, revision)));
        }
        let answered = self.propose(command, &admitted).await?;
        let access_revision = match &answered.value {
            Reply::ChangeAccess(ChangeAccessReply::Changed { access_revision }) => access_revision.get(),
            Reply::SetPolicy(SetPolicyReply::Changed { .. }) => asked.replaces,
            Reply::ChangeAccess(ChangeAccessReply::Refused(why)) => {
                return Err(self.refused_at(refusal::access_unchanged(why), &answered));
            }
            Reply::SetPolicy(SetPolicyReply::OtherRevision { current }) => {
                return Err(self.refused_at(refusal::policy_changed(*policy_revision, *current), &answered));
            }
            _ => return Err(self.astray(&answered)),
        };
        tracing::info!(revision = %answered.revision, "a configuration was applied");
        Ok(stamped(&answered, |revision| body(access_revision, revision)))
    }
}

fn checked_changes(
    asked: &ApplyRequest,
    before: &AccessState,
    sender: &Credentials,
) -> Result<Vec<AccessChange>, Box<Problem>> {
    let current = before.revision();
    let of_roles = asked.put_roles.values().filter_map(|role| role.replaces);
    let of_callers = asked.put_callers.values().filter_map(|caller| caller.replaces);
    if of_roles.chain(of_callers).chain([asked.replaces]).any(|replaces| replaces != current.get()) {
        return Err(refusal::access_unchanged(&ChangeAccessRefusal::OtherRevision { current }).into());
    }
    let changes = ordered_changes(asked, before).map_err(Problem::from)?;
    let count: usize = changes.iter().map(|change| before.records_changed_by(change)).sum();
    if count > CHANGED_RECORDS_MAX {
        let detail = format!(
            "it changes {count} roles, callers, identities and access tokens: expected at most {CHANGED_RECORDS_MAX}; make the \
             change in several steps"
        );
        return Err(Problem {
            max: Some(CHANGED_RECORDS_MAX as u64),
            ..Problem::new(Code::TooLarge, detail)
        }
        .into());
    }
    let after = before.with_changes(&changes).map_err(|why| refusal::access_unchanged(&why))?;
    if may_change_access(before, sender) && !may_change_access(&after, sender) {
        let detail = "the change would lock its sender out: keep your caller, its identity and its right `access`, or let \
                      another administrator make it";
        return Err(Problem::new(Code::LastAdmin, detail).into());
    }
    Ok(changes)
}

/// Whether these credentials may change access where that is enforced: in another access mode, a lockout would only come later.
fn may_change_access(state: &AccessState, sender: &Credentials) -> bool {
    let sender = Credentials { must_prove: true, ..sender.clone() };
    let need = CallKind::ChangeAccess.need(ResourceScope::everything());
    state.verdict(state.prove(&sender).as_ref(), &sender, &need) == AccessVerdict::Allowed
}

/// The changes in an order in which each can be made, if their result is valid.
fn ordered_changes(asked: &ApplyRequest, before: &AccessState) -> Result<Vec<AccessChange>, Invalid> {
    let mut changes = Vec::new();
    for name in &asked.remove_callers {
        changes.push(AccessChange::RemoveCaller { caller: caller_name(name)? });
    }
    for (name, role) in &asked.put_roles {
        changes.push(AccessChange::PutRole { role: role_name(name)?, rules: role.read()?.1 });
    }
    let callers = asked.put_callers.iter().map(|(name, caller)| Ok((caller_name(name)?, caller.read()?.1)));
    let callers: Vec<_> = callers.collect::<Result<_, Invalid>>()?;
    // An identity proves only one caller at a time, so one that moves is first taken from its caller.
    let former_owners = callers.iter().flat_map(|(name, record)| {
        record
            .identities
            .iter()
            .filter_map(|identity| before.owner_of(identity))
            .filter(move |owner| *owner != name)
    });
    let former_owners: BTreeSet<_> = former_owners.collect();
    for (caller, record) in callers.iter().filter(|(name, _)| former_owners.contains(name)).cloned() {
        changes.push(AccessChange::PutCaller {
            caller,
            record: CallerRecord { identities: Vec::new(), ..record },
        });
    }
    changes.extend(callers.into_iter().map(|(caller, record)| AccessChange::PutCaller { caller, record }));
    for name in &asked.remove_roles {
        changes.push(AccessChange::RemoveRole { role: role_name(name)? });
    }
    Ok(changes)
}
