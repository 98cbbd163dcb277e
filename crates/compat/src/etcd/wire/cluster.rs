//! The messages of the services `Maintenance`, `Cluster` and `Auth`.

use super::ResponseHeader;

enums! {
    /// What a client wants of alarms.
    AlarmAction { Get = "GET", Activate = "ACTIVATE", Deactivate = "DEACTIVATE" }
}

messages! {
    /// Ask for alarms, or change them.
    AlarmRequest {
        /// Whether to list, raise or clear alarms.
        [int32, tag = 1] action: i32 as AlarmAction,
    }

    /// The node's status.
    StatusResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The version of etcd whose API this is.
        [string, tag = 2] version: String,
        /// The size of the node's state in bytes; never 0, since etcdctl divides by it.
        [int64, tag = 3] db_size = "dbSize": i64,
        /// The leader, or 0.
        [uint64, tag = 4] leader: u64,
        /// The revision of the node's state.
        [uint64, tag = 5] raft_index = "raftIndex": u64,
        /// The leader's term.
        [uint64, tag = 6] raft_term = "raftTerm": u64,
        /// As `raft_index`.
        [uint64, tag = 7] raft_applied_index = "raftAppliedIndex": u64,
        /// As `db_size`.
        [int64, tag = 9] db_size_in_use = "dbSizeInUse": i64,
    }

    /// The members of the cluster.
    MemberListResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The members.
        [message, repeated, tag = 2] members: Vec<EtcdMember>,
    }

    /// A member: `etcdserverpb.Member`.
    EtcdMember {
        /// Its node id.
        [uint64, tag = 1] id = "ID": u64,
        /// Its name for people.
        [string, tag = 2] name: String,
        /// Its address for clients.
        [string, repeated, tag = 4] client_urls = "clientURLs": Vec<String>,
    }

    /// Ask an etcd server for a token.
    UserLogin {
        /// The user.
        [string, tag = 1] name: String,
        /// The user's password.
        [string, tag = 2] password: String,
    }

    /// Ask for a token. The user's name, field 1, isn't read.
    AuthenticateRequest {
        /// An access token.
        [string, tag = 2] password: String,
    }

    /// The token to show with each call.
    AuthenticateResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The token.
        [string, tag = 2] token: String,
    }
}
