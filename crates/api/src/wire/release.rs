//! The requests to release a lease, and to wait for its end.

use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole_if_there};
use crate::wire::request::{Proof, fields_of, proof};
use crate::wire::session::{SessionProof, fields_of_proof, proof_of_fields};
use kunci_types::{CloseFor, Reason};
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
    /// Keeps the resource closed to new grants for this time, counted from the grant, in ms, within the policy (up
    /// to 35 days). Default: it is free at once.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    close_ms: Option<u64>,
    /// `true` says that this run of a job has succeeded. So does any `closeMs`. Without them, the run has failed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    done: Option<bool>,
    /// Why this run of a job has failed, such as `exit code 3`. The job's record keeps the first 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    cause: Option<String>,
    /// The lease's session, if its holder sends the release. Otherwise the release changes the session's `lostCount`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    session_id: Option<String>,
    /// Proves that the client holds that session.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    session_secret: Option<String>,
}

/// A release in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseArguments {
    /// The proof that the caller holds the lease.
    pub proof: Proof,
    /// How long the resource stays closed to new grants, counted from the grant. Any time, even zero, says that the run of a job has
    /// succeeded.
    pub close_for: Option<CloseFor>,
    /// Why the run of a job has failed.
    pub cause: Option<Reason>,
}

impl ReleaseRequest {
    /// The same request, from the holder of this session.
    #[must_use]
    pub fn in_session(self, session: Option<&SessionProof>) -> Self {
        let (session_id, session_secret) = fields_of_proof(session);
        Self { session_id, session_secret, ..self }
    }

    /// The session that the request names.
    ///
    /// # Errors
    /// [`Invalid`] if its fields are malformed.
    pub fn session(&self) -> Result<Option<SessionProof>, Invalid> {
        proof_of_fields(self.session_id.as_deref(), self.session_secret.as_deref())
    }

    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<ReleaseArguments, Invalid> {
        let proof = proof(self.lease_id.as_deref(), self.client_id.as_deref(), self.fencing_token)?;
        let close_ms = self.close_ms.or((self.done == Some(true)).then_some(0));
        let cause = self.cause.as_deref().and_then(Reason::clipped);
        Ok(ReleaseArguments { proof, close_for: close_ms.map(CloseFor::from_ms), cause })
    }
}

/// Builds the JSON form.
impl From<&ReleaseArguments> for ReleaseRequest {
    fn from(asked: &ReleaseArguments) -> Self {
        let (lease_id, client_id, fencing_token) = fields_of(&asked.proof);
        Self {
            lease_id,
            client_id,
            fencing_token,
            close_ms: asked.close_for.map(CloseFor::as_ms),
            done: None,
            cause: asked.cause.as_ref().map(ToString::to_string),
            session_id: None,
            session_secret: None,
        }
    }
}

/// Wait for the end of a lease. Either `leaseId`, or `clientId` and `fencingToken` where the policy allows it.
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
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<Proof, Invalid> {
        proof(self.lease_id.as_deref(), self.client_id.as_deref(), self.fencing_token)
    }
}

/// Builds the JSON form.
impl From<&Proof> for EndedRequest {
    fn from(proof: &Proof) -> Self {
        let (lease_id, client_id, fencing_token) = fields_of(proof);
        Self { lease_id, client_id, fencing_token }
    }
}
