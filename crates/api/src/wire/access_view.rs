//! The JSON responses about access control. None of them holds a secret.

use crate::wire::access::{LimitsBody, ModeBody, RuleBody};
use crate::wire::force::ForcedLeaseBody;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of access control: the mode, and all callers, roles and access tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessBody {
    /// The access mode: whether clients must authenticate.
    pub mode: ModeBody,
    /// The callers, in order of name.
    pub callers: Vec<CallerBody>,
    /// The custom roles, in order of name. Every cluster also has `admin`, `operator` and `viewer`.
    pub roles: Vec<RoleBody>,
    /// The access tokens, in order of id.
    pub tokens: Vec<AccessTokenBody>,
    /// The revision of the last change of access, 0 in a new cluster. A change may name it as `replaces`.
    pub access_revision: u64,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// A named client of the cluster, with what it may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallerBody {
    /// Its name.
    pub caller: String,
    /// The names of the roles that give it its rights.
    pub roles: Vec<String>,
    /// The certificate names that authenticate it.
    pub identities: Vec<String>,
    /// Its own limits.
    pub limits: LimitsBody,
    /// A note for people to read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
}

/// A named set of access rules, which callers share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoleBody {
    /// Its name.
    pub role: String,
    /// Each gives rights on some resources.
    pub rules: Vec<RuleBody>,
}

/// An access token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessTokenBody {
    /// Its id: the 16 hexadecimal digits after `kunci_` in the token.
    pub id: String,
    /// The caller that it authenticates.
    pub caller: String,
    /// Whether it is the session of a browser.
    pub is_session: bool,
    /// How long it is still valid, in ms; left out if it doesn't expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ends_in_ms: Option<u64>,
    /// A note for people to read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
}

/// The response to a change of access control, also if there was nothing to change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessChangeBody {
    /// The revision of the last change of access control.
    pub access_revision: u64,
    /// Warnings about likely mistakes: a prefix without a `/` at its end also covers longer names.
    pub warnings: Vec<String>,
    /// In a 202: the first 100 of the leases of a removed caller that the call still waits for.
    #[serde(default, rename = "waitsFor", skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<ForcedLeaseBody>,
    /// The revision of the cluster.
    pub revision: u64,
}

/// The caller that a client is authenticated as.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoAmIBody {
    /// The caller that its credentials prove; none for a client without any, where that is allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub caller: Option<String>,
    /// How it authenticated: `token`, `session`, `certificate` or `node_token`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub by: Option<String>,
    /// The id of its access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub token_id: Option<String>,
    /// How long that token is still valid, in ms; left out if it doesn't expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ends_in_ms: Option<u64>,
    /// The names of the roles that give the caller its rights.
    pub roles: Vec<String>,
    /// The rules of its roles.
    pub rules: Vec<RuleBody>,
    /// The access mode: whether clients must authenticate.
    pub mode: ModeBody,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// Whether a caller may do something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccessCheckBody {
    /// Whether a rule allows it.
    pub allowed: bool,
    /// The role that has the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub role: Option<String>,
    /// The prefix of the rule; empty for everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub prefix: Option<String>,
    /// The resource of the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource: Option<String>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}
