//! The JSON request that changes roles, callers and the policy in one step.

use crate::wire::access::{CallerRequest, RoleRequest};
use crate::wire::body::object_if_there;
use crate::wire::number::whole;
use crate::wire::policy::PolicyChangeRequest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Change roles, callers and the policy: all of them, or none.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ApplyRequest {
    /// The `accessRevision` that this change is based on. If access has changed since, the request is refused.
    #[serde(deserialize_with = "whole")]
    pub replaces: u64,
    /// The roles to create or replace, by name.
    #[serde(default)]
    pub put_roles: BTreeMap<String, RoleRequest>,
    /// The callers to create or replace, by name. They keep their access tokens.
    #[serde(default)]
    pub put_callers: BTreeMap<String, CallerRequest>,
    /// The roles to remove.
    #[serde(default)]
    pub remove_roles: Vec<String>,
    /// The callers to remove, with their access tokens. Their leases go on.
    #[serde(default)]
    pub remove_callers: Vec<String>,
    /// The limits to change.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "object_if_there")]
    #[schema(nullable = false)]
    pub policy: Option<PolicyChangeRequest>,
    /// Only check the request, and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}
