//! The messages of the services `v3lockpb.Lock` and `v3electionpb.Election`.

use super::{Kv, ResponseHeader};

messages! {
    /// Wait for a lock or for leadership: the request of `Lock` and of `Campaign`.
    QueueRequest {
        /// The lock or the election.
        [bytes = "vec", tag = 1] name: Vec<u8>,
        /// The session; 0 lets the node begin one.
        [int64, tag = 2] lease: i64,
        /// What a candidate proclaims; `Lock` has none.
        [bytes = "vec", tag = 3] value: Vec<u8>,
    }

    /// A granted lock.
    LockResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The key that holds it.
        [bytes = "vec", tag = 2] key: Vec<u8>,
    }

    /// End a lock.
    UnlockRequest {
        /// The key that holds it.
        [bytes = "vec", tag = 1] key: Vec<u8>,
    }

    /// A won election.
    CampaignResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The proof of it.
        [message, optional, tag = 2] leader: Option<LeaderKey>,
    }

    /// The proof of a won election.
    LeaderKey {
        /// The election.
        [bytes = "vec", tag = 1] name: Vec<u8>,
        /// The key that leads.
        [bytes = "vec", tag = 2] key: Vec<u8>,
        /// The revision of its creation: the fencing token.
        [int64, tag = 3] rev: i64,
        /// Its session.
        [int64, tag = 4] lease: i64,
    }

    /// Ask who leads: the request of `Leader` and of `Observe`.
    LeaderRequest {
        /// The election.
        [bytes = "vec", tag = 1] name: Vec<u8>,
    }

    /// Who leads.
    LeaderResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The key that leads.
        [message, optional, tag = 2] kv: Option<Kv>,
    }

    /// The request of `Proclaim` and of `Resign`.
    ProclaimRequest {
        /// The proof of the won election.
        [message, optional, tag = 1] leader: Option<LeaderKey>,
        /// The value from now on; `Resign` has none.
        [bytes = "vec", tag = 2] value: Vec<u8>,
    }
}
