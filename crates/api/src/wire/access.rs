//! The JSON requests that change access control: callers, roles, rules and access tokens.
//!
//! None of them holds a secret: a request has only the hash of an access token.

use crate::wire::access_token::AccessToken;
use crate::wire::body::{object, objects};
use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole_if_there};
use crate::wire::request::at;
use kunci_types::{
    AccessMode, AccessNote, AccessRight, AccessRule, AccessTokenHash, AccessTokenId, CallerLimits,
    CallerName, CallerRecord, Identity, ResourceScope, Revision, RoleName,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

fn value(field: &str, text: impl Into<String>) -> Invalid {
    Invalid::Value { field: field.to_owned(), text: text.into() }
}

/// Reads a caller's name.
///
/// # Errors
/// [`Invalid::Text`] if it is empty or too long, has a control character or white space at an end, or isn't in
/// Unicode NFC.
pub fn caller_name(text: &str) -> Result<CallerName, Invalid> {
    CallerName::parse(text).map_err(at("caller"))
}

/// Reads a role's name.
///
/// # Errors
/// [`Invalid::Text`] if it is empty or too long, has a control character or white space at an end, or isn't in
/// Unicode NFC.
pub fn role_name(text: &str) -> Result<RoleName, Invalid> {
    RoleName::parse(text).map_err(at("role"))
}

/// Reads the id of an access token.
///
/// # Errors
/// [`Invalid::Text`] unless it is 16 hexadecimal digits in lower case.
pub fn access_token_id(text: &str) -> Result<AccessTokenId, Invalid> {
    AccessTokenId::parse(text).map_err(at("id"))
}

/// Reads the name of a right.
///
/// # Errors
/// [`Invalid::Value`] for an unknown name. The error lists all rights.
pub fn access_right(text: &str) -> Result<AccessRight, Invalid> {
    AccessRight::parse(text).ok_or_else(|| {
        let all: Vec<&str> = AccessRight::ALL.iter().map(|right| right.as_str()).collect();
        value("right", format!("found {text:?}, expected one of {}", all.join(", ")))
    })
}

/// Reads `replaces`: the `accessRevision` that a change is based on.
fn replaced(replaces: Option<u64>) -> Result<Option<Revision>, Invalid> {
    let revision = |number| {
        let bad = || value("replaces", format!("{number} is no revision: expected 0 to {}", Revision::MAX));
        Revision::new(number).ok_or_else(bad)
    };
    replaces.map(revision).transpose()
}

/// What one rule allows: rights, and the resources that they are for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if there is no right or an unknown one, the scope is invalid, or a right for the whole cluster
    /// is limited to some resources.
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

/// Builds the JSON form.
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

/// Reads the scope of a rule, a closure or an access check: either a prefix or a resource.
///
/// # Errors
/// [`Invalid::Value`] if both or neither are given, and [`Invalid::Text`] if the one given is malformed.
pub fn access_scope(prefix: Option<&str>, resource: Option<&str>) -> Result<ResourceScope, Invalid> {
    match (prefix, resource) {
        (Some(prefix), None) => ResourceScope::prefix(prefix).map_err(at("prefix")),
        (None, Some(name)) => crate::wire::request::listed_resource(name).map(ResourceScope::Resource),
        _ => Err(value("prefix", "expected either prefix or resource; prefix \"\" is everything")),
    }
}

/// The limits of one caller. Where a limit is left out, the one in the cluster's policy applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct LimitsBody {
    /// The most leases that it may hold.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub leases_max: Option<u64>,
    /// The most requests that it may have waiting.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub waiters_max: Option<u64>,
    /// The most acquires and reads per second; 0 is no limit. Renewals, releases and cancels never count.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub requests_per_second_max: Option<u64>,
}

/// Create or replace a caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CallerRequest {
    /// The `accessRevision` that this change is based on. If access has changed since, the request is refused.
    /// Without it, the change is unconditional.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub replaces: Option<u64>,
    /// Its roles: custom ones, or the built-in `admin`, `operator` and `viewer`.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The certificate names that authenticate it, as in `dns:report.jobs.corp`, `uri:…` or `email:…`.
    #[serde(default)]
    pub identities: Vec<String>,
    /// Its own limits.
    #[serde(default, deserialize_with = "object")]
    pub limits: LimitsBody,
    /// A note for people to read: up to 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256)]
    pub note: Option<String>,
}

impl CallerRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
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

/// Create or replace a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleRequest {
    /// The `accessRevision` that this change is based on. If access has changed since, the request is refused.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub replaces: Option<u64>,
    /// Up to 64 rules. Rules only allow, so their order doesn't matter.
    #[serde(deserialize_with = "objects")]
    #[schema(max_items = 64)]
    pub rules: Vec<RuleBody>,
}

impl RoleRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the rule and its field, such as `rules[3].prefix`.
    pub fn read(&self) -> Result<(Option<Revision>, Vec<AccessRule>), Invalid> {
        let read = |(number, rule): (usize, &RuleBody)| {
            rule.read().map_err(|invalid| invalid.inside(&format!("rules[{number}]")))
        };
        let rules = self.rules.iter().enumerate().map(read).collect::<Result<_, _>>()?;
        Ok((replaced(self.replaces)?, rules))
    }
}

/// Register an access token that the client has generated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AccessTokenRequest {
    /// The caller that it authenticates.
    #[schema(min_length = 1, max_length = 128)]
    pub caller: String,
    /// The SHA-256 of its text, as 64 hexadecimal digits: `printf %s "$TOKEN" | sha256sum`.
    #[schema(min_length = 64, max_length = 64)]
    pub sha256: String,
    /// How long it is valid from now on, in ms. Without it, until it is removed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    pub lifetime_ms: Option<u64>,
    /// A note for people to read: up to 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256)]
    pub note: Option<String>,
}

/// A new access token in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewAccessToken {
    /// The caller that it authenticates.
    pub caller: CallerName,
    /// The hash of its text.
    pub hash: AccessTokenHash,
    /// How long it is valid, in ms.
    pub lifetime_ms: Option<u64>,
    /// A note for people to read.
    pub note: Option<AccessNote>,
}

impl AccessTokenRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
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

/// The access mode: whether clients must authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ModeBody {
    /// Nobody is refused.
    Open,
    /// Nobody is refused, but each call that `required` would refuse is counted and recorded.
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

/// Set the access mode: whether clients must authenticate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ModeRequest {
    /// The access mode to put in force.
    pub mode: ModeBody,
}

impl ModeRequest {
    /// A request to put `mode` in force.
    pub fn new(mode: ModeBody) -> Self {
        Self { mode }
    }
}

/// The first access token of a new cluster, for its caller `admin`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminTokenRequest {
    /// Its id: the 16 hexadecimal digits after `kunci_` in the token.
    #[schema(min_length = 16, max_length = 16)]
    pub id: String,
    /// The SHA-256 of its text, as 64 hexadecimal digits.
    #[schema(min_length = 64, max_length = 64)]
    pub sha256: String,
}

impl AdminTokenRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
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
