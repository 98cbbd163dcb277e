//! The names of headers that clients see.

use http::HeaderName;

/// `Kunci-Position`: the response's place in the order of all effects, by which a recorded history of calls can be checked.
pub(crate) const POSITION: HeaderName = HeaderName::from_static("kunci-position");

/// `Kunci-Cluster`: the cluster that answered.
pub(crate) const CLUSTER: HeaderName = HeaderName::from_static("kunci-cluster");

/// `Kunci-Leader`: `host:port` where clients reach the member that leads, when one is known.
pub(crate) const LEADER: HeaderName = HeaderName::from_static("kunci-leader");

/// `Kunci-Agreement`: the replication mode.
pub(crate) const REPLICATION: HeaderName = HeaderName::from_static("kunci-agreement");

pub(crate) const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
