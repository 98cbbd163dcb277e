//! Closures, which are maintenance blocks: an operator stops new grants of a resource or a prefix, and allows them
//! again.

use crate::wire::access::{access_scope, prefix_or_resource};
use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole_if_there};
use crate::wire::request::at;
use kunci_types::{CloseFor, ClosureId, RESTORE_CLOSURE, Reason, ResourceScope};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Reads a closure's id.
///
/// # Errors
/// [`Invalid::Text`] if it is empty or too long, has a control character or white space at an end, or isn't in
/// Unicode NFC.
pub fn closure_id(text: &str) -> Result<ClosureId, Invalid> {
    ClosureId::parse(text).map_err(at("id"))
}

/// Create a closure: a maintenance block that stops new grants. Give either `resource` or `prefix`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CloseRequest {
    /// An exact name to close, instead of a prefix.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    resource: Option<String>,
    /// Closes all resources whose names begin with this; an empty one is everything.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 256)]
    prefix: Option<String>,
    /// The reason, which refused clients see: 1 to 256 bytes.
    #[schema(example = "migration")]
    reason: String,
    /// For how long, in ms: from 1 up to 366 days. Default: until it is opened.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    for_ms: Option<u64>,
}

/// A request to create a closure, in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloseArguments {
    /// The name or prefix that gets no new grants.
    pub scope: ResourceScope,
    /// The operator's reason.
    pub reason: Reason,
    /// For how long; `None` means until it is opened.
    pub close_for: Option<CloseFor>,
}

impl CloseRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<CloseArguments, Invalid> {
        Ok(CloseArguments {
            scope: access_scope(self.prefix.as_deref(), self.resource.as_deref())?,
            reason: Reason::parse(&self.reason).map_err(at("reason"))?,
            close_for: self.for_ms.map(CloseFor::from_ms),
        })
    }
}

/// Builds the JSON form.
impl From<&CloseArguments> for CloseRequest {
    fn from(asked: &CloseArguments) -> Self {
        let (prefix, resource) = prefix_or_resource(&asked.scope);
        Self {
            resource,
            prefix,
            reason: asked.reason.to_string(),
            for_ms: asked.close_for.map(CloseFor::as_ms),
        }
    }
}

/// A closure that is in force: a maintenance block that stops new grants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClosureBody {
    /// The name by which an operator ends the closure.
    pub id: String,
    /// The one resource that it closes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource: Option<String>,
    /// In place of `resource`: it closes all whose names begin with this.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub prefix: Option<String>,
    /// The operator's reason.
    pub reason: String,
    /// How long it lasts, in ms; left out when only an operator ends it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_ms: Option<u64>,
}

impl ClosureBody {
    /// Whether a restore has made it, for all resources or for one that was held in the backup.
    pub fn is_of_restore(&self) -> bool {
        self.id == RESTORE_CLOSURE
    }
}

/// The closures that the caller may read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClosuresBody {
    /// In order of id.
    pub closures: Vec<ClosureBody>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// The closure is in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClosedBody {
    /// `true`.
    pub closed: bool,
    /// The closure as it is now in force.
    pub closure: ClosureBody,
    /// The cluster's revision after the request took effect.
    pub revision: u64,
}

/// The closure has ended, or the resource is open again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OpenedBody {
    /// `true`.
    pub opened: bool,
    /// `true` when there was nothing to open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
    /// `true` when the opened resource is that of a job, which can now run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub job: bool,
    /// The cluster's revision after the request took effect.
    pub revision: u64,
}
