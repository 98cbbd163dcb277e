//! The requests to end one's own lease, and to hear of its end.

use crate::invalid::Invalid;
use crate::number::{if_there, whole_if_there};
use crate::request::{Proof, fields_of, proof};
use kunci_types::CloseFor;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// End a lease. Either `leaseId`, or `clientId` and `fencingToken` where the policy allows it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReleaseRequest {
    /// The lease id from the grant: 22 characters of unpadded base64url.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, min_length = 22, max_length = 22)]
    lease_id: Option<String>,
    /// The owner that acquired.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 128)]
    client_id: Option<String>,
    /// The lease's token, 1 to 2^53 − 1.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    fencing_token: Option<u64>,
    /// Keeps the resource closed until so long after the grant, in ms, within the policy (up to 86,400,000). Default: it
    /// is free at once.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    close_ms: Option<u64>,
}

/// A release in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseArguments {
    /// That the lease is one's own.
    pub proof: Proof,
    /// Until how long after the grant the resource stays closed.
    pub close_for: Option<CloseFor>,
}

impl ReleaseRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<ReleaseArguments, Invalid> {
        let proof = proof(self.lease_id.as_deref(), self.client_id.as_deref(), self.fencing_token)?;
        Ok(ReleaseArguments { proof, close_for: self.close_ms.map(CloseFor::from_ms) })
    }
}

/// The same on its way out.
impl From<&ReleaseArguments> for ReleaseRequest {
    fn from(asked: &ReleaseArguments) -> Self {
        let (lease_id, client_id, fencing_token) = fields_of(&asked.proof);
        Self { lease_id, client_id, fencing_token, close_ms: asked.close_for.map(CloseFor::as_ms) }
    }
}

/// Hear of the end of a lease. Either `leaseId`, or `clientId` and `fencingToken` where the policy allows it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct EndedRequest {
    /// The lease id from the grant: 22 characters of unpadded base64url.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, min_length = 22, max_length = 22)]
    lease_id: Option<String>,
    /// The owner that acquired.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false, max_length = 128)]
    client_id: Option<String>,
    /// The lease's token, 1 to 2^53 − 1.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    fencing_token: Option<u64>,
}

impl EndedRequest {
    /// Takes it in.
    ///
    /// # Errors
    /// Names the field at fault.
    pub fn read(&self) -> Result<Proof, Invalid> {
        proof(self.lease_id.as_deref(), self.client_id.as_deref(), self.fencing_token)
    }
}

/// The same on its way out.
impl From<&Proof> for EndedRequest {
    fn from(proof: &Proof) -> Self {
        let (lease_id, client_id, fencing_token) = fields_of(proof);
        Self { lease_id, client_id, fencing_token }
    }
}
