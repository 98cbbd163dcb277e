//! The JSON requests and responses about sessions.

use crate::wire::force::{ForceMode, ForcedLeaseBody};
use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole_if_there};
use crate::wire::request::{at, owner, token};
use crate::wire::session::{SessionProof, SessionRequest, parse_secret, secret_text};
use kunci_types::{FencingToken, Owner, Reason, SessionId, SessionSecret, Ttl};
use serde::{Deserialize, Serialize};
use std::ops::Not;
use utoipa::ToSchema;

/// Begin a session. The same secret again is the same request.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BeginSessionRequest {
    /// 16 fresh random bytes as 22 characters of unpadded base64url: the proof that the session is yours.
    secret: String,
    /// The name that the client gives itself, for people to read.
    #[schema(example = "worker-7")]
    client_id: String,
    /// How long the session lasts after each keep, in ms, within the policy's bounds for a lease. Default 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false, example = 10_000)]
    ttl_ms: Option<u64>,
    /// The secret of a guardian, which may end the session.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    guard: Option<String>,
}

impl BeginSessionRequest {
    /// Builds the JSON form.
    pub fn new(
        secret: &SessionSecret,
        owner: &Owner,
        ttl: Option<Ttl>,
        guard: Option<&SessionSecret>,
    ) -> Self {
        Self {
            secret: secret_text(secret),
            client_id: owner.to_string(),
            ttl_ms: ttl.map(Ttl::as_ms),
            guard: guard.map(secret_text),
        }
    }

    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<SessionRequest, Invalid> {
        Ok(SessionRequest::Begin {
            secret: parse_secret("secret", &self.secret)?,
            ttl: self.ttl_ms.map(Ttl::from_ms),
            owner: Some(owner(&self.client_id)?),
            guard: self.guard.as_deref().map(|guard| parse_secret("guard", guard)).transpose()?,
        })
    }
}

/// Keep or end your own session.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnSessionRequest {
    /// The secret that began it.
    secret: String,
}

impl OwnSessionRequest {
    /// Builds the JSON form.
    pub fn new(secret: &SessionSecret) -> Self {
        Self { secret: secret_text(secret) }
    }

    /// The proof for the session in the path.
    ///
    /// # Errors
    /// [`Invalid`] if the secret is malformed.
    pub fn read(&self, id: SessionId) -> Result<SessionProof, Invalid> {
        Ok(SessionProof { id, secret: parse_secret("secret", &self.secret)? })
    }
}

/// List the leases of your own session.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionTokensRequest {
    /// The secret that began it.
    secret: String,
    /// The last token of the previous page.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false, minimum = 1)]
    after: Option<u64>,
}

impl SessionTokensRequest {
    /// Builds the JSON form.
    pub fn new(secret: &SessionSecret, after: Option<FencingToken>) -> Self {
        Self { secret: secret_text(secret), after: after.map(FencingToken::get) }
    }

    /// Validates the request for the session in the path, and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self, id: SessionId) -> Result<SessionRequest, Invalid> {
        let proof = SessionProof { id, secret: parse_secret("secret", &self.secret)? };
        Ok(SessionRequest::List(proof, self.after.map(|after| token("after", after)).transpose()?))
    }
}

/// End the sessions of processes that have exited.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EndGuardedRequest {
    /// The guard that they were begun with.
    guard: String,
}

impl EndGuardedRequest {
    /// Builds the JSON form.
    pub fn new(guard: &SessionSecret) -> Self {
        Self { guard: secret_text(guard) }
    }

    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if the guard is malformed.
    pub fn read(&self) -> Result<SessionRequest, Invalid> {
        parse_secret("guard", &self.guard).map(SessionRequest::EndGuarded)
    }
}

/// End another client's session, as an operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ForceEndRequest {
    /// Why; kept in the audit log.
    #[schema(example = "host is powered off")]
    reason: String,
    /// `true` passes its locks on at once. It is for a holder that is known to be dead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    now: bool,
    /// How long the call waits for its locks to pass on, in ms, before it is answered with 202. Without it there is no limit.
    #[serde(default, deserialize_with = "whole_if_there", skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    wait_timeout_ms: Option<u64>,
}

impl ForceEndRequest {
    /// Builds the JSON form.
    pub fn new(reason: &Reason) -> Self {
        Self { reason: reason.to_string(), now: false, wait_timeout_ms: None }
    }

    /// When the locks pass on, and how long the call waits.
    pub fn mode(&self) -> ForceMode {
        ForceMode::of(self.now, self.wait_timeout_ms)
    }

    /// The same request in another mode.
    #[must_use]
    pub fn with_mode(self, mode: ForceMode) -> Self {
        Self { now: mode == ForceMode::Now, wait_timeout_ms: mode.wait_timeout_ms(), ..self }
    }

    /// The reason.
    ///
    /// # Errors
    /// [`Invalid`] if it is empty, too long or malformed.
    pub fn read(&self) -> Result<Reason, Invalid> {
        Reason::parse(&self.reason).map_err(at("reason"))
    }
}

/// The session has begun, or was kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptBody {
    /// Its public id.
    pub session_id: String,
    /// How long it lasts, in ms. Count from before the request was sent.
    pub remaining_ms: u64,
    /// How long ago it began, in ms.
    pub age_ms: u64,
    /// Changes whenever a lease of the session ends other than by a release that names the session. List the leases then.
    pub lost_count: u64,
    /// `true` if it had begun before.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub repeated: bool,
    /// The cluster's revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// One page of the leases of your own session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionTokensBody {
    /// Their tokens, in ascending order.
    pub fencing_tokens: Vec<u64>,
    /// `true` if there is another page.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub more: bool,
    /// The cluster's revision at which this was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// The session is over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionEndedBody {
    /// Always `true`.
    pub ended: bool,
    /// `true` if an earlier call has ended it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub already: bool,
    /// In a 202: the first 100 of the holders that the call still waits for.
    #[serde(default, rename = "waitsFor", skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<ForcedLeaseBody>,
    /// The cluster's revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// No session with the guard is left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GuardEndedBody {
    /// How many this call has ended.
    pub sessions: u64,
    /// The cluster's revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// The response to a [`SessionRequest`] that wasn't refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum SessionBody {
    /// To a beginning or a keep.
    Kept(KeptBody),
    /// To a list.
    Tokens(SessionTokensBody),
    /// To an end.
    Ended(SessionEndedBody),
    /// To a guardian's end.
    GuardEnded(GuardEndedBody),
}

/// The further fields of a grant in a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionGrant {
    /// In a session: its `lostCount` at this answer.
    pub lost_count: u64,
    /// In a session: its age at which this lease reaches the limit on holding a lock, in ms.
    pub end_age_ms: u64,
}
