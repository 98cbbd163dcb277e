//! The messages of the service `Lease`. etcd's lease is kunci's session.

use super::ResponseHeader;

messages! {
    /// Begin a session.
    LeaseGrantRequest {
        /// How long it lasts after each keep-alive, in seconds.
        [int64, tag = 1] ttl = "TTL": i64,
        /// Its id; 0 lets the node choose a random one.
        [int64, tag = 2] id = "ID": i64,
    }

    /// The answer to a grant or a keep-alive.
    LeaseResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The session.
        [int64, tag = 2] id = "ID": i64,
        /// How long it lasts, in seconds; 0 when it isn't there.
        [int64, tag = 3] ttl = "TTL": i64,
    }

    /// A session by its id: the request of a revoke or a keep-alive, and an entry of the list.
    LeaseName {
        /// The session.
        [int64, tag = 1] id = "ID": i64,
    }

    /// Read a session.
    LeaseTimeToLiveRequest {
        /// The session.
        [int64, tag = 1] id = "ID": i64,
        /// Also return the names of its keys.
        [bool, tag = 2] keys: bool,
    }

    /// A session.
    LeaseTimeToLiveResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The session.
        [int64, tag = 2] id = "ID": i64,
        /// How long it lasts now, in whole seconds; -1 when it isn't there.
        [int64, tag = 3] ttl = "TTL": i64,
        /// How long it lasts after each keep-alive, in seconds.
        [int64, tag = 4] granted_ttl = "grantedTTL": i64,
        /// The names of its keys, if they were asked for.
        [bytes = "vec", repeated, tag = 5] keys: Vec<Vec<u8>>,
    }

    /// The caller's sessions.
    LeaseLeasesResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The sessions.
        [message, repeated, tag = 2] leases: Vec<LeaseName>,
    }
}
