//! The policy as JSON. [`ClusterPolicy::check`] decides which values are valid.

mod refusal;

use crate::wire::body::{object, parse};
use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole, whole_if_there};
use kunci_types::{ClusterPolicy, Revision};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

macro_rules! policy {
    ($($(#[doc = $doc:literal])+ $field:ident;)*) => {
        /// The limits in force. Intervals are in ms, up to 366 days; counts go up to 2^32.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase")]
        pub struct PolicyBody {
            $($(#[doc = $doc])+ pub $field: u64,)*
            /// Whether `clientId` and `fencingToken` renew and release in place of the lease id. Anyone who may read
            /// a lock knows both, so this is for trusted networks.
            pub owner_token_proof: bool,
            /// Whether any number of keys may have no expiry. Otherwise `keysWithoutEndMax` is their limit.
            pub keys_without_end: bool,
            /// Redis and etcd keys without an expiry in the whole cluster.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false)]
            pub keys_without_end_max: Option<u64>,
        }

        /// The limits to change; those that are left out stay as they are.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields, rename_all = "camelCase")]
        struct PolicyPart {
            $(
                $(#[doc = $doc])+
                #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
                #[schema(nullable = false)]
                $field: Option<u64>,
            )*
            /// Whether `clientId` and `fencingToken` renew and release in place of the lease id.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            owner_token_proof: Option<bool>,
            /// Whether any number of keys may have no expiry.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            keys_without_end: Option<bool>,
            /// Redis and etcd keys without an expiry in the whole cluster.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            keys_without_end_max: Option<u64>,
        }

        impl PolicyChangeRequest {
            /// A copy of `policy` with this request's changes.
            pub fn applied_to(&self, policy: &ClusterPolicy) -> ClusterPolicy {
                let (part, mut policy) = (&self.policy, policy.clone());
                $(policy.$field = part.$field.unwrap_or(policy.$field);)*
                policy.owner_token_proof = part.owner_token_proof.unwrap_or(policy.owner_token_proof);
                policy.keys_without_end = part.keys_without_end.unwrap_or(policy.keys_without_end);
                policy.keys_without_end_max = part.keys_without_end_max.or(policy.keys_without_end_max);
                policy
            }
        }

        impl From<&PolicyBody> for ClusterPolicy {
            fn from(body: &PolicyBody) -> Self {
                let PolicyBody { owner_token_proof, keys_without_end, keys_without_end_max, .. } = *body;
                Self { $($field: body.$field,)* owner_token_proof, keys_without_end, keys_without_end_max }
            }
        }

        impl From<&ClusterPolicy> for PolicyBody {
            fn from(policy: &ClusterPolicy) -> Self {
                let ClusterPolicy { owner_token_proof, keys_without_end, keys_without_end_max, .. } = *policy;
                Self { $($field: policy.$field,)* owner_token_proof, keys_without_end, keys_without_end_max }
            }
        }
    };
}

policy! {
    /// Shortest lease, in ms; at least 1.
    ttl_ms_min;
    /// Longest lease, in ms; at least `ttlMsMin`.
    ttl_ms_max;
    /// The lease given when a caller names none, in ms; from `ttlMsMin` to `ttlMsMax`.
    ttl_ms_default;
    /// How long one lease may be renewed, counted from its grant, in ms; at least `ttlMsMax`.
    total_hold_ms_max;
    /// How long a native request waits that names neither a wait nor a request id, in ms; at least 1.
    wait_ms_max;
    /// Longest lock-delay, in ms.
    lock_delay_ms_max;
    /// Longest time for which a release may keep a resource closed, counted from the grant, in ms.
    close_ms_max;
    /// How long the outcome of an ended request is remembered, in ms; at least 10,000.
    retry_window_ms;
    /// The most bytes of all leases, lock-delays, waiters, keys and outcomes of ended requests: 1 to 256 GiB.
    state_bytes_max;
    /// Holders of one resource, shared or with permits: 1 to 16,384.
    holders_per_resource_max;
    /// The most requests that may wait for one resource.
    waiters_per_resource_max;
    /// The most requests that may wait in one namespace.
    waiters_per_namespace_max;
    /// Waiters in the whole cluster.
    waiters_max;
    /// Held leases of one namespace.
    leases_per_namespace_max;
    /// Held leases in the whole cluster.
    leases_max;
    /// Held leases of one caller, unless it has a limit of its own.
    leases_per_caller_max;
    /// Waiters of one caller, unless it has a limit of its own.
    waiters_per_caller_max;
    /// Acquires and reads of one caller in a second, unless it has a limit of its own; 0 is no limit.
    requests_per_second_per_caller_max;
    /// How long a waiter whose client is disconnected keeps its place in the queue, and how long a lease lasts whose
    /// grant reached no client, in ms; at least 1.
    waiter_grace_ms;
    /// How long each lease lasts at least after a leader change, in ms, or the lease's TTL when that is smaller.
    failover_grace_ms;
    /// Longest TTL of a Redis or etcd key, counted from its last write, and of a session (an etcd lease), in ms; at least 1.
    key_life_ms_max;
    /// How long one key or session may be extended, counted from its beginning, in ms; 0 is no limit.
    key_hold_ms_max;
    /// Native, etcd and ZooKeeper sessions in the whole cluster.
    sessions_max;
}

/// The policy in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyAnswer {
    /// The limits.
    pub policy: PolicyBody,
    /// The revision at which they were set, 0 for the defaults. A change must name it as `replaces`.
    pub policy_revision: u64,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// Change the limits.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyChangeRequest {
    /// The `policyRevision` of the policy that this replaces; when another one is in force by then, nothing changes.
    #[serde(deserialize_with = "whole")]
    replaces: u64,
    /// The limits to change; those that are left out stay as they are.
    #[serde(deserialize_with = "object")]
    policy: PolicyPart,
}

impl PolicyChangeRequest {
    /// A request to change `limits`, named as in the JSON, in the policy that was set at revision `replaces`.
    ///
    /// # Errors
    /// [`Invalid::Body`] if a limit is unknown, or its value has the wrong type.
    pub fn new(replaces: u64, limits: serde_json::Map<String, serde_json::Value>) -> Result<Self, Invalid> {
        let policy = parse(serde_json::Value::Object(limits).to_string().as_bytes())?;
        Ok(Self { replaces, policy })
    }

    /// The revision of the policy that this replaces.
    ///
    /// # Errors
    /// [`Invalid::Value`] if the number is above [`Revision::MAX`].
    pub fn replaces(&self) -> Result<Revision, Invalid> {
        Revision::new(self.replaces).ok_or_else(|| Invalid::Value {
            field: "replaces".to_owned(),
            text: format!("{} is no revision: expected 0 to {}", self.replaces, Revision::MAX),
        })
    }
}

const TIME_UNITS: [(u64, &str); 5] =
    [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];
const BYTE_UNITS: [(u64, &str); 3] = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];

fn in_largest_unit(number: u64, units: &[(u64, &str)]) -> String {
    match units.iter().find(|(factor, _)| number > 0 && number.is_multiple_of(*factor)) {
        Some((factor, unit)) => format!("{}{unit}", number / factor),
        None => number.to_string(),
    }
}

impl PolicyBody {
    /// A value of the field with this name on the wire, as a person would type it: in the largest unit that divides it, such as
    /// `30h` or `1GiB`.
    pub fn value_text(name: &str, value: u64) -> String {
        match name {
            _ if name.contains("Ms") => in_largest_unit(value, &TIME_UNITS),
            _ if name.contains("Bytes") => in_largest_unit(value, &BYTE_UNITS),
            _ => value.to_string(),
        }
    }

    /// The wire's name for a field of [`ClusterPolicy`]: `ttl_ms_max` is `ttlMsMax`.
    pub fn field_name(field: &str) -> String {
        let mut words = field.split('_');
        let first = words.next().unwrap_or_default().to_owned();
        words.fold(first, |mut name, word| {
            let mut letters = word.chars();
            name.extend(letters.next().map(|letter| letter.to_ascii_uppercase()));
            name.push_str(letters.as_str());
            name
        })
    }
}
