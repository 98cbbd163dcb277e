//! The requests and responses that form a cluster and change its members. The leader checks whether a change is
//! safe.

use crate::wire::access::AdminTokenRequest;
use crate::wire::access_token::AccessToken;
use crate::wire::body::object_if_there;
use crate::wire::invalid::Invalid;
use crate::wire::number::{if_there, whole, whole_if_there};
use kunci_types::{AccessTokenHash, AccessTokenId, Revision};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use utoipa::ToSchema;

/// A host name of 253 bytes, a colon and a port of 5 digits.
const ADDRESS_BYTES_MAX: usize = 259;

fn invalid(field: &str, text: impl Into<String>) -> Invalid {
    Invalid::Value { field: field.to_owned(), text: text.into() }
}

/// Checks a `host:port`. The host may be a name, an IPv4 address, or an IPv6 address in brackets.
fn address(field: &str, text: &str) -> Result<String, Invalid> {
    let bad = || {
        invalid(field, "expected host:port, such as 10.0.0.7:7401, [fd00::7]:7401 or node-2.example.org:7401")
    };
    let (host, port) = text.rsplit_once(':').ok_or_else(bad)?;
    let port = port.bytes().all(|byte| byte.is_ascii_digit()).then(|| port.parse::<u16>());
    let is_port = matches!(port, Some(Ok(1..)));
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match bare {
        Some(ipv6) => ipv6.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !host.is_empty() && host.bytes().all(fits)
        }
    };
    if is_port && is_host && text.len() <= ADDRESS_BYTES_MAX { Ok(text.to_owned()) } else { Err(bad()) }
}

/// Checks a node's id: ids begin with 1.
fn node(field: &str, id: u64) -> Result<u64, Invalid> {
    if id == 0 {
        return Err(invalid(field, "found 0: the ids of nodes begin with 1"));
    }
    Ok(id)
}

/// Form a cluster with this node as its first member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct InitRequest {
    /// Every fencing token of the new cluster is larger than this: 0 to 2^52. For a cluster that takes the place
    /// of another one. Default 0.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    token_floor: Option<u64>,
    /// The first access token. With it, clients must authenticate from the beginning; without it, the cluster is
    /// open to every client that reaches it.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "object_if_there")]
    #[schema(nullable = false)]
    admin_token: Option<AdminTokenRequest>,
}

impl InitRequest {
    /// A request with an optional token floor and an optional first access token.
    pub fn new(token_floor: Option<u64>, admin_token: Option<&AccessToken>) -> Self {
        let admin_token = admin_token.map(AdminTokenRequest::from);
        Self { token_floor, admin_token }
    }

    /// The first access token, if there is one.
    ///
    /// # Errors
    /// [`Invalid::Text`] if the token's id or hash is malformed.
    pub fn admin_token(&self) -> Result<Option<(AccessTokenId, AccessTokenHash)>, Invalid> {
        self.admin_token.as_ref().map(AdminTokenRequest::read).transpose()
    }

    /// The number that all fencing tokens of the new cluster must be above, if the request has one.
    ///
    /// # Errors
    /// [`Invalid::Value`] if it is above [`Revision::FLOOR_MAX`].
    pub fn read(&self) -> Result<Option<Revision>, Invalid> {
        let Some(floor) = self.token_floor.filter(|floor| *floor > 0) else { return Ok(None) };
        let max = Revision::FLOOR_MAX;
        let floor = Revision::new(floor).filter(|floor| *floor <= max);
        let bad = || invalid("tokenFloor", format!("expected 0 to {max}, so that there are tokens above it"));
        floor.map(Some).ok_or_else(bad)
    }
}

/// The cluster is formed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InitBody {
    /// Its id: 32 hexadecimal digits.
    pub cluster_id: String,
    /// Its replication mode: `quorum`, or `priority`, whose other nodes join by themselves.
    #[schema(value_type = String)]
    pub agreement: Cow<'static, str>,
    /// The id that this node has got in the new cluster.
    pub node_id: u64,
    /// The cluster's revision.
    pub revision: u64,
}

/// Add a new node to the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddRequest {
    /// `host:port` at which the members reach it.
    #[schema(example = "10.0.0.7:7401")]
    peer: String,
}

impl AddRequest {
    /// A request to add the node whose peer address is `peer`.
    pub fn new(peer: impl Into<String>) -> Self {
        Self { peer: peer.into() }
    }

    /// Validates and returns the peer address.
    ///
    /// # Errors
    /// [`Invalid::Value`] if it isn't a `host:port`.
    pub fn read(&self) -> Result<String, Invalid> {
        address("peer", &self.peer)
    }
}

/// The node is a member. It begins as a learner, without a vote, and becomes a voter once it has caught up with the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddBody {
    /// The id that the cluster has given to the new member.
    pub node_id: u64,
    /// `true` when it was a member before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
    /// The cluster's revision, as far as the leader has applied it.
    pub revision: u64,
}

/// Let a new node take the place of a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReplaceRequest {
    /// The member that leaves.
    #[serde(deserialize_with = "whole")]
    node_id: u64,
    /// `host:port` at which the members reach the new node.
    #[schema(example = "10.0.0.7:7401")]
    peer: String,
}

impl ReplaceRequest {
    /// Puts the node that is reached at `peer` in the place of a member.
    pub fn new(node_id: u64, peer: impl Into<String>) -> Self {
        Self { node_id, peer: peer.into() }
    }

    /// Validates and returns the id of the member that leaves, and the peer address of the new node.
    ///
    /// # Errors
    /// [`Invalid::Value`] if the id is 0, or the address isn't a `host:port`.
    pub fn read(&self) -> Result<(u64, String), Invalid> {
        Ok((node("nodeId", self.node_id)?, address("peer", &self.peer)?))
    }
}

/// The new node is a learner, without a vote. Once it has caught up with the log, it replaces the old member in one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplaceBody {
    /// The new node's id.
    pub node_id: u64,
    /// The member that leaves.
    pub replaces: u64,
    /// The cluster's revision, as far as the leader has applied it.
    pub revision: u64,
}

/// Take a member out of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RemoveRequest {
    /// The member.
    #[serde(deserialize_with = "whole")]
    node_id: u64,
    /// `true` removes the member even if the others would be close to losing their quorum. Default `false`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    force: Option<bool>,
}

impl RemoveRequest {
    /// A request to remove this member, if the others safely keep their quorum.
    pub fn new(node_id: u64) -> Self {
        Self { node_id, force: None }
    }

    /// A request to remove this member, even if the others would be close to losing their quorum.
    pub fn by_force(node_id: u64) -> Self {
        Self { node_id, force: Some(true) }
    }

    /// Validates and returns the id of the member, and whether it is removed by force.
    ///
    /// # Errors
    /// [`Invalid::Value`] if the id is 0.
    pub fn read(&self) -> Result<(u64, bool), Invalid> {
        Ok((node("nodeId", self.node_id)?, self.force.unwrap_or(false)))
    }
}

/// The node is no longer a member, and its id is never used again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemoveBody {
    /// `true`.
    pub removed: bool,
    /// `true` when it was no member before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
    /// The cluster's revision, as far as the leader has applied it.
    pub revision: u64,
}

/// Let another member lead.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// The id of the member that shall lead. Default: the one that is best suited.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
    #[schema(nullable = false)]
    to: Option<u64>,
}

impl TransferRequest {
    /// Lets this member lead, or the one that is best suited.
    pub fn new(to: Option<u64>) -> Self {
        Self { to }
    }

    /// Validates and returns the id of the member that shall lead, if one was named.
    ///
    /// # Errors
    /// [`Invalid::Value`] if the id is 0.
    pub fn read(&self) -> Result<Option<u64>, Invalid> {
        self.to.map(|id| node("to", id)).transpose()
    }
}

/// Another member leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TransferBody {
    /// Its id.
    pub leader: u64,
    /// The cluster's revision, as far as the node that answers has applied it.
    pub revision: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::parse;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for good in ["10.0.0.7:7401", "[fd00::7]:7401", "node-2.example.org:1", "a_b:65535"] {
            assert_eq!(address("peer", good).unwrap(), good);
        }
        let long = format!("{}:7401", "a".repeat(255));
        for bad in [
            "",
            "host",
            "host:",
            ":7401",
            "host:0",
            "host:65536",
            "host:+1",
            "fd00::7:7401",
            "[x]:1",
            "a b:1",
        ] {
            assert!(address("peer", bad).is_err(), "{bad}");
        }
        assert!(address("peer", &long).is_err());
    }

    /// A floor above 2^52 is refused, so that tokens can grow and stay exact in JSON (guarantee S2: no token exceeds 2^53 − 1).
    #[test]
    fn a_token_floor_leaves_room_for_tokens() {
        let floor = |json: &str| parse::<InitRequest>(json.as_bytes()).and_then(|request| request.read());
        assert_eq!(floor("{}").unwrap(), None);
        assert_eq!(floor(r#"{"tokenFloor":0}"#).unwrap(), None);
        assert_eq!(floor(r#"{"tokenFloor":41}"#).unwrap(), Revision::new(41));
        assert!(floor(r#"{"tokenFloor":4503599627370496}"#).is_ok());
        for bad in ["4503599627370497", "9007199254740992", "-1", "1.5", "null"] {
            assert_eq!(
                floor(&format!(r#"{{"tokenFloor":{bad}}}"#)).unwrap_err().field(),
                Some("tokenFloor"),
                "{bad}"
            );
        }
    }

    #[test]
    fn ids_of_nodes_begin_with_one() {
        let removed = |json: &str| parse::<RemoveRequest>(json.as_bytes()).and_then(|request| request.read());
        assert_eq!(removed(r#"{"nodeId":3}"#).unwrap(), (3, false));
        assert_eq!(removed(r#"{"nodeId":3,"force":true}"#).unwrap(), (3, true));
        assert_eq!(removed(r#"{"nodeId":0}"#).unwrap_err().field(), Some("nodeId"));
        let moved = parse::<TransferRequest>(br#"{"to":0}"#).unwrap().read();
        assert_eq!(moved.unwrap_err().field(), Some("to"));
    }
}
