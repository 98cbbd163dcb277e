//! The JSON requests about an existing lease or request, and their conversion to kunci's types.

use crate::wire::body::objects;
use crate::wire::force::ForceMode;
use crate::wire::invalid::Invalid;
use crate::wire::lease_id::{lease_id_text, parse_lease_id};
use crate::wire::number::{if_there, whole, whole_if_there};
use kunci_types::{FencingToken, InvalidText, LeaseId, Owner, Reason, RequestId, ResourceName, Ttl};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How many leases one request may renew: as many as fit in its 1 MiB with names of usual length.
pub const LEASES_MAX: usize = 10_000;

/// Reads a resource's name.
///
/// # Errors
/// [`Invalid::Text`] if it is empty or too long, has a control character or white space at an end, or isn't in
/// Unicode NFC.
pub fn resource(text: &str) -> Result<ResourceName, Invalid> {
    ResourceName::parse(text).map_err(at("resource"))
}

/// Reads the name of a resource that is only read, closed or forced. It may also be the long name of a Redis key.
///
/// # Errors
/// As [`resource`].
pub fn listed_resource(text: &str) -> Result<ResourceName, Invalid> {
    ResourceName::parse_listed(text).map_err(at("resource"))
}

pub(crate) fn at(field: &str) -> impl FnOnce(InvalidText) -> Invalid {
    move |cause| Invalid::Text { field: field.to_owned(), cause }
}

pub(crate) fn owner(text: &str) -> Result<Owner, Invalid> {
    Owner::parse(text).map_err(at("clientId"))
}

pub(crate) fn request_id(text: &str) -> Result<RequestId, Invalid> {
    RequestId::parse(text).map_err(at("requestId"))
}

pub(crate) fn token(field: &str, number: u64) -> Result<FencingToken, Invalid> {
    FencingToken::presented(number).map_err(|cause| Invalid::Token { field: field.to_owned(), cause })
}

/// The proof that a caller holds a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The secret id that came with the grant.
    LeaseId(LeaseId),
    /// Owner and token, where the policy allows it.
    OwnerToken {
        /// The owner that acquired.
        owner: Owner,
        /// The lease's token.
        token: FencingToken,
    },
}

pub(crate) fn proof(
    lease_id: Option<&str>,
    client_id: Option<&str>,
    fencing_token: Option<u64>,
) -> Result<Proof, Invalid> {
    match (lease_id, client_id, fencing_token) {
        (Some(text), None, None) => parse_lease_id(text).map(Proof::LeaseId).map_err(at("leaseId")),
        (None, Some(text), Some(number)) => {
            Ok(Proof::OwnerToken { owner: owner(text)?, token: token("fencingToken", number)? })
        }
        _ => Err(Invalid::Proof),
    }
}

/// A proof as the fields `leaseId`, `clientId` and `fencingToken`.
pub(crate) fn fields_of(proof: &Proof) -> (Option<String>, Option<String>, Option<u64>) {
    match proof {
        Proof::LeaseId(lease_id) => (Some(lease_id_text(lease_id)), None, None),
        Proof::OwnerToken { owner, token } => (None, Some(owner.to_string()), Some(token.get())),
    }
}

/// Restart a lease's TTL. Either `leaseId`, or `clientId` and `fencingToken` where the policy allows it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RenewRequest {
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
    /// The lease's TTL from now on, in ms, within the policy. Default: as before.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    lease_duration_ms: Option<u64>,
}

/// A renewal in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewed {
    /// The resource that the lease is on.
    pub resource: ResourceName,
    /// The proof that the caller holds the lease.
    pub proof: Proof,
    /// The lease's TTL from now on, when the caller chose one.
    pub ttl: Option<Ttl>,
}

impl RenewRequest {
    /// Validates the request for `resource` and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self, resource: ResourceName) -> Result<Renewed, Invalid> {
        let proof = proof(self.lease_id.as_deref(), self.client_id.as_deref(), self.fencing_token)?;
        Ok(Renewed { resource, proof, ttl: self.lease_duration_ms.map(Ttl::from_ms) })
    }
}

/// Builds the JSON form.
impl From<&Renewed> for RenewRequest {
    fn from(renewed: &Renewed) -> Self {
        let (lease_id, client_id, fencing_token) = fields_of(&renewed.proof);
        Self { lease_id, client_id, fencing_token, lease_duration_ms: renewed.ttl.map(Ttl::as_ms) }
    }
}

/// Renew many leases in one log entry.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewManyRequest {
    /// 1 to 10,000 leases; the answers come in the same order.
    #[serde(deserialize_with = "objects")]
    #[schema(min_items = 1, max_items = 10_000)]
    leases: Vec<LeaseToRenew>,
}

/// An item of a request that renews many leases.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct LeaseToRenew {
    /// The resource's name, not encoded.
    #[schema(min_length = 1, max_length = 256)]
    resource: String,
    /// The lease id from the grant: 22 characters of unpadded base64url.
    #[schema(min_length = 22, max_length = 22)]
    lease_id: String,
    /// The lease's TTL from now on, in ms, within the policy. Default: as before.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    lease_duration_ms: Option<u64>,
}

impl RenewManyRequest {
    /// How many leases there are.
    pub fn count(&self) -> usize {
        self.leases.len()
    }

    /// Validates the leases and converts them to kunci's types, in order.
    ///
    /// # Errors
    /// [`Invalid`] if the list is empty or a field is malformed. The error names the lease and its field, such as
    /// `leases[3].resource`. No lease is renewed then.
    pub fn read(&self) -> Result<Vec<Renewed>, Invalid> {
        if self.leases.is_empty() {
            return Err(Invalid::Value {
                field: "leases".to_owned(),
                text: format!("the list is empty: expected 1 to {LEASES_MAX} leases"),
            });
        }
        let read = |(number, lease): (usize, &LeaseToRenew)| {
            lease.read().map_err(|invalid| invalid.inside(&format!("leases[{number}]")))
        };
        self.leases.iter().enumerate().map(read).collect()
    }
}

impl LeaseToRenew {
    fn read(&self) -> Result<Renewed, Invalid> {
        Ok(Renewed {
            resource: resource(&self.resource)?,
            proof: proof(Some(&self.lease_id), None, None)?,
            ttl: self.lease_duration_ms.map(Ttl::from_ms),
        })
    }
}

/// Leave the queue, or make sure that a request never enters it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CancelRequest {
    /// The owner of the acquire to cancel.
    #[schema(min_length = 1, max_length = 128)]
    client_id: String,
    /// The request id of the acquire to cancel.
    #[schema(min_length = 1, max_length = 128)]
    request_id: String,
}

/// A cancel in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancelled {
    /// The owner of the acquire to cancel.
    pub owner: Owner,
    /// The request id of the acquire to cancel.
    pub request_id: RequestId,
}

impl CancelRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<Cancelled, Invalid> {
        Ok(Cancelled { owner: owner(&self.client_id)?, request_id: request_id(&self.request_id)? })
    }
}

/// Builds the JSON form.
impl From<&Cancelled> for CancelRequest {
    fn from(cancelled: &Cancelled) -> Self {
        Self { client_id: cancelled.owner.to_string(), request_id: cancelled.request_id.to_string() }
    }
}

/// End another client's lease, as an operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ForceReleaseRequest {
    /// The fencing token of the lease to end, so that a later holder's lease isn't ended by mistake: 1 to 2^53 − 1.
    #[serde(deserialize_with = "whole")]
    fencing_token: u64,
    /// The operator's reason, for the audit log: 1 to 256 bytes.
    #[schema(min_length = 1, max_length = 256, example = "host worker-7 is gone")]
    reason: String,
    /// `true` also allows deleting a key that is data and no lock, such as a counter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    delete_data: bool,
    /// `true` passes the lock on at once. It is for a holder that is known to be dead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    now: bool,
    /// How long the call waits for the lock to pass on, in ms, before it is answered with 202. Without it there is no limit.
    #[serde(default, deserialize_with = "whole_if_there", skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    wait_timeout_ms: Option<u64>,
}

/// A forced release in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forced {
    /// The fencing token of the lease to end.
    pub token: FencingToken,
    /// The operator's reason.
    pub reason: Reason,
}

impl ForceReleaseRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self) -> Result<Forced, Invalid> {
        Ok(Forced {
            token: token("fencingToken", self.fencing_token)?,
            reason: Reason::parse(&self.reason).map_err(at("reason"))?,
        })
    }

    /// When the lock passes on, and how long the call waits.
    pub fn mode(&self) -> ForceMode {
        ForceMode::of(self.now, self.wait_timeout_ms)
    }

    /// The same request in another mode.
    #[must_use]
    pub fn with_mode(self, mode: ForceMode) -> Self {
        Self { now: mode == ForceMode::Now, wait_timeout_ms: mode.wait_timeout_ms(), ..self }
    }

    /// The same request, which may also delete a key that is data.
    #[must_use]
    pub fn deleting_data(self) -> Self {
        Self { delete_data: true, ..self }
    }

    /// Whether the request may delete a key that is data.
    pub fn deletes_data(&self) -> bool {
        self.delete_data
    }
}

/// Builds the JSON form.
impl From<&Forced> for ForceReleaseRequest {
    fn from(forced: &Forced) -> Self {
        Self {
            fencing_token: forced.token.get(),
            reason: forced.reason.to_string(),
            delete_data: false,
            now: false,
            wait_timeout_ms: None,
        }
    }
}

/// A protected resource reports that it refused a stale token.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FencingRejectionRequest {
    /// The resource's name, not encoded.
    #[schema(min_length = 1, max_length = 256)]
    resource: String,
    /// The token that was refused: 1 to 2^53 − 1.
    #[serde(deserialize_with = "whole")]
    token: u64,
    /// The larger token that had been accepted before: 1 to 2^53 − 1.
    #[serde(deserialize_with = "whole")]
    current: u64,
}

/// A reported rejection in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencingRejection {
    /// The lock under which the late write was made.
    pub resource: ResourceName,
    /// The token that was refused.
    pub token: FencingToken,
    /// The token that had been accepted.
    pub current: FencingToken,
}

impl FencingRejectionRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed, or the rejected token isn't smaller than the current one.
    pub fn read(&self) -> Result<FencingRejection, Invalid> {
        let rejection = FencingRejection {
            resource: resource(&self.resource)?,
            token: token("token", self.token)?,
            current: token("current", self.current)?,
        };
        if rejection.token >= rejection.current {
            let text = format!(
                "token {} isn't smaller than the current {}: a fence lets it pass",
                self.token, self.current
            );
            return Err(Invalid::Value { field: "token".to_owned(), text });
        }
        Ok(rejection)
    }
}

/// Builds the JSON form.
impl From<&FencingRejection> for FencingRejectionRequest {
    fn from(rejection: &FencingRejection) -> Self {
        let FencingRejection { resource, token, current } = rejection;
        Self { resource: resource.to_string(), token: token.get(), current: current.get() }
    }
}

/// The report was recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FencingRejectionBody {
    /// `true`.
    pub recorded: bool,
    /// The revision of the node's state.
    pub revision: u64,
}
