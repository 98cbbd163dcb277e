//! Who may do what, as JSON.
//!
//! Owns: the fields of callers, roles, rules and access tokens, both ways. Never: a secret; of an access token there is
//! its hash on the way in, and nothing on the way out.

use crate::access_token::AccessToken;
use crate::body::{object, objects};
use crate::invalid::Invalid;
use crate::number::{if_there, whole_if_there};
use kunci_types::{
    AccessMode, AccessNote, AccessRight, AccessRule, AccessTokenHash, AccessTokenId, CallerLimits,
    CallerName, CallerRecord, Identity, InvalidText, ResourceScope, Revision, RoleName,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

fn at(field: &str) -> impl FnOnce(InvalidText) -> Invalid {
    move |cause| Invalid::Text { field: field.to_owned(), cause }
}

fn value(field: &str, text: impl Into<String>) -> Invalid {
    Invalid::Value { field: field.to_owned(), text: text.into() }
}

/// Reads a caller's name.
///
/// # Errors
/// Says at which byte the name is at fault.
pub fn caller_name(text: &str) -> Result<CallerName, Invalid> {
    CallerName::parse(text).map_err(at("caller"))
}

/// Reads a role's name.
///
/// # Errors
/// Says at which byte the name is at fault.
pub fn role_name(text: &str) -> Result<RoleName, Invalid> {
    RoleName::parse(text).map_err(at("role"))
}

/// Reads the number of an access token.
///
/// # Errors
/// When it isn't 16 hexadecimal digits.
pub fn access_token_id(text: &str) -> Result<AccessTokenId, Invalid> {
    AccessTokenId::parse(text).map_err(at("id"))
}

/// Reads the word of a right.
///
/// # Errors
/// Lists the rights that there are.
pub fn access_right(text: &str) -> Result<AccessRight, Invalid> {
    AccessRight::parse(text).ok_or_else(|| {
        let all: Vec<&str> = AccessRight::ALL.iter().map(|right| right.as_str()).collect();
        value("right", format!("found {text:?}, expected one of {}", all.join(", ")))
    })
}

/// The state that a change is for, by its `accessRevision`.
fn replaced(replaces: Option<u64>) -> Result<Option<Revision>, Invalid> {
    let revision = |number| {
        let bad = || value("replaces", format!("{number} is no revision: expected 0 to {}", Revision::MAX));
        Revision::new(number).ok_or_else(bad)
    };
    replaces.map(revision).transpose()
}

/// What one rule allows: rights, and the resources that they are for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleBody {
    /// `lock`, `read`, `force`, `audit`; and for the whole cluster `policy`, `access`, `cluster`, `monitor`, `backup`.
    #[schema(min_items = 1, example = json!(["lock", "read"]))]
    pub rights: Vec<String>,
    /// For all resources whose names begin with this; an empty one is everything.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256, example = "orders/")]
    pub prefix: Option<String>,
    /// For this resource alone, in place of `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, min_length = 1, max_length = 256)]
    pub resource: Option<String>,
}

impl RuleBody {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<AccessRule, Invalid> {
        if self.rights.is_empty() {
            return Err(value("rights", "the list is empty: name what the rule allows"));
        }
        let rights = self.rights.iter().map(|text| access_right(text)).collect::<Result<Vec<_>, _>>()?;
        let scope = access_scope(self.prefix.as_deref(), self.resource.as_deref())?;
        let whole = rights.iter().find(|right| !right.is_about_resources());
        if let Some(right) = whole.filter(|_| scope != ResourceScope::everything()) {
            let text = format!(
                "`{right}` is about the whole cluster: give it a rule of its own with prefix \"\"",
                right = right.as_str()
            );
            return Err(value("rights", text));
        }
        Ok(AccessRule { rights: rights.into_iter().collect(), scope })
    }
}

/// The same on its way out.
impl From<&AccessRule> for RuleBody {
    fn from(rule: &AccessRule) -> Self {
        let (prefix, resource) = prefix_or_resource(&rule.scope);
        Self { rights: rule.rights.iter().map(|right| right.as_str().to_owned()).collect(), prefix, resource }
    }
}

/// A scope as the fields `prefix` and `resource`: one of the two.
pub fn prefix_or_resource(scope: &ResourceScope) -> (Option<String>, Option<String>) {
    match scope {
        ResourceScope::Prefix(prefix) => (Some(prefix.as_ref().to_owned()), None),
        ResourceScope::Resource(resource) => (None, Some(resource.to_string())),
    }
}

/// Reads the resources that a rule, a closure or a question is about: one of the two.
///
/// # Errors
/// When both or neither are there, or one is malformed.
pub fn access_scope(prefix: Option<&str>, resource: Option<&str>) -> Result<ResourceScope, Invalid> {
    match (prefix, resource) {
        (Some(prefix), None) => ResourceScope::prefix(prefix).map_err(at("prefix")),
        (None, Some(name)) => crate::request::resource(name).map(ResourceScope::Resource),
        _ => Err(value("prefix", "expected either prefix or resource; prefix \"\" is everything")),
    }
}

/// The limits of one caller. Where nothing is said, those of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct LimitsBody {
    /// Held leases.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub leases_max: Option<u64>,
    /// Waiters.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub waiters_max: Option<u64>,
    /// Acquires and reads in a second; 0 is no limit. Renewals, releases and cancels never count.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub requests_per_second_max: Option<u64>,
}

/// A caller, as it is to be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CallerRequest {
    /// The `accessRevision` of the state that this was made for; when another one is in force by then, nothing changes.
    /// Without it, whatever is in force is changed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub replaces: Option<u64>,
    /// Its roles: those that were made, and `admin`, `operator` and `viewer`, which every cluster has.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The names in certificates that prove it, as in `dns:report.jobs.corp`, `uri:…` or `email:…`.
    #[serde(default)]
    pub identities: Vec<String>,
    /// Its own limits.
    #[serde(default, deserialize_with = "object")]
    pub limits: LimitsBody,
    /// For people: up to 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256)]
    pub note: Option<String>,
}

impl CallerRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<(Option<Revision>, CallerRecord), Invalid> {
        let roles = self.roles.iter().map(|role| RoleName::parse(role).map_err(at("roles")));
        let identities = self.identities.iter().map(|text| Identity::parse(text).map_err(at("identities")));
        let LimitsBody { leases_max, waiters_max, requests_per_second_max } = self.limits;
        let record = CallerRecord {
            roles: roles.collect::<Result<_, _>>()?,
            identities: identities.collect::<Result<_, _>>()?,
            limits: CallerLimits { leases_max, waiters_max, requests_per_second_max },
            note: note(self.note.as_deref())?,
        };
        Ok((replaced(self.replaces)?, record))
    }
}

fn note(text: Option<&str>) -> Result<Option<AccessNote>, Invalid> {
    text.map(AccessNote::parse).transpose().map_err(at("note"))
}

/// A role, as it is to be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleRequest {
    /// As for a caller.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub replaces: Option<u64>,
    /// Up to 64 rules. Rules only allow, so their order doesn't matter.
    #[serde(deserialize_with = "objects")]
    #[schema(max_items = 64)]
    pub rules: Vec<RuleBody>,
}

impl RoleRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the rule and its field at fault, such as `rules[3].prefix`.
    pub fn read(&self) -> Result<(Option<Revision>, Vec<AccessRule>), Invalid> {
        let read = |(number, rule): (usize, &RuleBody)| {
            rule.read().map_err(|invalid| invalid.inside(&format!("rules[{number}]")))
        };
        let rules = self.rules.iter().enumerate().map(read).collect::<Result<_, _>>()?;
        Ok((replaced(self.replaces)?, rules))
    }
}

/// An access token that its client has drawn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AccessTokenRequest {
    /// The caller that it proves.
    #[schema(min_length = 1, max_length = 128)]
    pub caller: String,
    /// The SHA-256 of its text, as 64 hexadecimal digits: `printf %s "$TOKEN" | sha256sum`.
    #[schema(min_length = 64, max_length = 64)]
    pub sha256: String,
    /// How long it is good from now on, in ms. Without it, until it is removed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub lifetime_ms: Option<u64>,
    /// For people: up to 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256)]
    pub note: Option<String>,
}

/// A new access token in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewAccessToken {
    /// The caller that it proves.
    pub caller: CallerName,
    /// The hash of its text.
    pub hash: AccessTokenHash,
    /// How long it is good, in ms.
    pub lifetime_ms: Option<u64>,
    /// For people.
    pub note: Option<AccessNote>,
}

impl AccessTokenRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<NewAccessToken, Invalid> {
        if self.lifetime_ms == Some(0) {
            return Err(value(
                "lifetimeMs",
                "found 0: expected at least 1, or nothing for one that doesn't end",
            ));
        }
        Ok(NewAccessToken {
            caller: caller_name(&self.caller)?,
            hash: AccessTokenHash::parse(&self.sha256).map_err(at("sha256"))?,
            lifetime_ms: self.lifetime_ms,
            note: note(self.note.as_deref())?,
        })
    }
}

/// Whether clients have to prove who they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ModeBody {
    /// Nobody is refused.
    Open,
    /// Nobody is refused, and whoever `required` would refuse is counted and recorded.
    Trial,
    /// A call needs a caller and a rule that allows it.
    Required,
}

impl From<ModeBody> for AccessMode {
    fn from(mode: ModeBody) -> Self {
        match mode {
            ModeBody::Open => Self::Open,
            ModeBody::Trial => Self::Trial,
            ModeBody::Required => Self::Required,
        }
    }
}

impl From<AccessMode> for ModeBody {
    fn from(mode: AccessMode) -> Self {
        match mode {
            AccessMode::Open => Self::Open,
            AccessMode::Trial => Self::Trial,
            AccessMode::Required => Self::Required,
        }
    }
}

/// Say whether clients have to prove who they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ModeRequest {
    /// The mode.
    pub mode: ModeBody,
}

/// The first access token of a new cluster, for its caller `admin`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminTokenRequest {
    /// Its number: the 16 hexadecimal digits in its text.
    #[schema(min_length = 16, max_length = 16)]
    pub id: String,
    /// The SHA-256 of its text, as 64 hexadecimal digits.
    #[schema(min_length = 64, max_length = 64)]
    pub sha256: String,
}

impl AdminTokenRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<(AccessTokenId, AccessTokenHash), Invalid> {
        let hash = AccessTokenHash::parse(&self.sha256).map_err(at("adminToken.sha256"))?;
        Ok((AccessTokenId::parse(&self.id).map_err(at("adminToken.id"))?, hash))
    }
}

impl From<&AccessToken> for AdminTokenRequest {
    fn from(token: &AccessToken) -> Self {
        Self { id: token.id().to_string(), sha256: token.hash().hex() }
    }
}
