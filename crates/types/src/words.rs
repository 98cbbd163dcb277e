//! The names of events, endings, roles and limits, as the protocols, the metrics and the audit log spell them.
//!
//! On the wire they are plain text, so that a client can read names that a later release adds.

macro_rules! words {
    ($(#[$docs:meta])+ $name:ident { $($(#[$doc:meta])+ $variant:ident = $word:expr,)+ }) => {
        $(#[$docs])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$doc])+ $variant,)+
        }

        impl $name {
            /// All values; `value as usize` is the index of each.
            pub const ALL: [Self; [$($name::$variant),+].len()] = [$(Self::$variant),+];

            /// Its name, as the protocols spell it.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// Reads a word; `None` for one that this release doesn't know.
            pub fn parse(word: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|value| value.as_str() == word)
            }
        }
    };
}

words! {
    /// The kind of an event, without its data.
    EventName {
        /// A request joined the queue.
        Queued = "queued",
        /// A lease began.
        Granted = "granted",
        /// A Redis or etcd client wrote an existing key again.
        Changed = "changed",
        /// The holder ended a lease.
        Released = "released",
        /// A lease expired.
        Expired = "expired",
        /// An operator ended a lease.
        Forced = "forced",
        /// The leader ended a lease whose grant was never delivered.
        Abandoned = "abandoned",
        /// The holder transferred a lease; the grant of the new one follows.
        Transferred = "transferred",
        /// A waiter's time limit passed without a grant.
        TimedOut = "timed_out",
        /// A waiter was cancelled.
        Cancelled = "cancelled",
        /// A waiter left the queue because its client was disconnected for longer than the policy's waiter grace.
        Dropped = "dropped",
        /// An operator stopped new grants of resources, for maintenance.
        Closed = "closed",
        /// Closed resources were opened, by an operator or by time.
        Opened = "opened",
        /// The limits changed.
        PolicyChanged = "policy_changed",
        /// The revision was raised to a given minimum, so that later fencing tokens are above it.
        RevisionRaised = "revision_raised",
        /// Callers, roles, access tokens or the access mode changed.
        AccessChanged = "access_changed",
    }
}

words! {
    /// How a lease ended.
    LeaseEnd {
        /// By its holder.
        Released = EventName::Released.as_str(),
        /// Its TTL passed without a renewal.
        Expired = EventName::Expired.as_str(),
        /// By an operator.
        Forced = EventName::Forced.as_str(),
        /// By the leader, since the grant was never delivered.
        Abandoned = EventName::Abandoned.as_str(),
        /// By its holder, who passed the lock on to another owner.
        Transferred = EventName::Transferred.as_str(),
    }
}

words! {
    /// How a native session ended.
    SessionEnd {
        /// By its holder.
        Released = "released",
        /// Its TTL passed without a keep.
        Expired = "expired",
        /// By an operator.
        Forced = "forced",
        /// By its guardian, after all its processes had exited.
        Exited = "exited",
    }
}

impl SessionEnd {
    /// How the session's leases end with it.
    pub const fn of_leases(self) -> LeaseEnd {
        match self {
            Self::Released => LeaseEnd::Released,
            Self::Expired | Self::Exited => LeaseEnd::Expired,
            Self::Forced => LeaseEnd::Forced,
        }
    }
}

/// Why a request that names a native session was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionFault {
    /// The session has ended.
    Ended(SessionEnd),
    /// The session has another secret.
    WrongSecret,
    /// No session has this id, and none is remembered.
    Unknown,
}

impl SessionFault {
    /// Its name, as the `reason` of an error.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ended(SessionEnd::Released) => "session_released",
            Self::Ended(SessionEnd::Expired) => "session_expired",
            Self::Ended(SessionEnd::Forced) => "session_forced",
            Self::Ended(SessionEnd::Exited) => "session_exited",
            Self::WrongSecret => "wrong_secret",
            Self::Unknown => "unknown_session",
        }
    }

    /// Reads the `reason` of an error; `None` if it isn't about a session.
    pub fn parse(word: &str) -> Option<Self> {
        let mut all = SessionEnd::ALL.map(Self::Ended).into_iter().chain([Self::WrongSecret, Self::Unknown]);
        all.find(|fault| fault.as_str() == word)
    }
}

words! {
    /// The mode of a lock, without its numbers.
    ModeName {
        /// One holder.
        Exclusive = "exclusive",
        /// Any number of holders.
        Shared = "shared",
        /// Holders whose permits add up to at most a total.
        Permits = "permits",
    }
}

words! {
    /// How a wait in a queue ended.
    WaitEnd {
        /// With a grant.
        Granted = EventName::Granted.as_str(),
        /// The waiter's time limit passed.
        TimedOut = EventName::TimedOut.as_str(),
        /// By its client.
        Cancelled = EventName::Cancelled.as_str(),
        /// Its client was disconnected for longer than the policy's waiter grace.
        Dropped = EventName::Dropped.as_str(),
    }
}

words! {
    /// Why a client's proof that it holds a lease (a lease id, or owner and fencing token) was refused.
    ProofFault {
        /// No lease of the resource has this proof.
        UnknownLease = "unknown_lease",
        /// The policy doesn't accept owner and token as proof.
        ProofNotAllowed = "proof_not_allowed",
    }
}

words! {
    /// The kind of a record in the audit log.
    AuditKind {
        /// A lease began.
        Granted = EventName::Granted.as_str(),
        /// A lease was renewed.
        Renewed = "renewed",
        /// The holder ended a lease.
        Released = EventName::Released.as_str(),
        /// A lease expired.
        Expired = EventName::Expired.as_str(),
        /// An operator ended a lease.
        Forced = EventName::Forced.as_str(),
        /// The leader ended a lease whose grant was never delivered.
        Abandoned = EventName::Abandoned.as_str(),
        /// The holder transferred a lease.
        Transferred = EventName::Transferred.as_str(),
        /// An operator stopped new grants of resources, for maintenance.
        Closed = EventName::Closed.as_str(),
        /// Closed resources were opened.
        Opened = EventName::Opened.as_str(),
        /// A request was refused.
        Denied = "denied",
        /// The limits changed.
        PolicyChanged = EventName::PolicyChanged.as_str(),
        /// Callers, roles, access tokens or the access mode changed.
        AccessChanged = EventName::AccessChanged.as_str(),
        /// The revision was raised to a given minimum, so that later fencing tokens are above it.
        RevisionRaised = EventName::RevisionRaised.as_str(),
        /// A change of the cluster's membership was committed.
        MembersChanged = "members_changed",
        /// The feature level was raised.
        LevelRaised = "level_raised",
        /// Records are missing from the audit log here.
        Gap = "gap",
        /// The first record of an audit log file.
        Log = "log",
        /// The audit log has the records of all Raft log entries up to an index.
        Covered = "covered",
    }
}

words! {
    /// What a member does in its cluster.
    NodeRole {
        /// Orders the commands.
        Leader = "leader",
        /// Votes and follows.
        Follower = "follower",
        /// Stands for election.
        Candidate = "candidate",
        /// Follows without a vote.
        Learner = "learner",
    }
}

words! {
    /// A limit that can refuse a request. The limits of the policy have the names that they have in its JSON.
    LimitName {
        /// The length of one resource's queue.
        WaitersPerResource = "waitersPerResourceMax",
        /// The length of all queues in one namespace.
        WaitersPerNamespace = "waitersPerNamespaceMax",
        /// The length of all queues in the cluster.
        Waiters = "waitersMax",
        /// Held leases of one namespace.
        LeasesPerNamespace = "leasesPerNamespaceMax",
        /// Held leases in all.
        Leases = "leasesMax",
        /// Held leases of one caller.
        LeasesPerCaller = "leasesPerCallerMax",
        /// The requests that one caller has in queues.
        WaitersPerCaller = "waitersPerCallerMax",
        /// Acquires and reads of one caller in a second.
        RequestsPerSecondPerCaller = "requestsPerSecondPerCallerMax",
        /// The open sessions of the whole cluster.
        Sessions = "sessionsMax",
        /// The keys that end with one session.
        KeysPerSession = "keysPerSession",
        /// The size of the cluster's replicated state, in bytes.
        StateBytes = "stateBytesMax",
        /// The number of closures (maintenance blocks) in force.
        Closures = "closures",
        /// The free space on the disk.
        Storage = "storage",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_is_read_back_and_an_unknown_one_is_none() {
        for (index, name) in EventName::ALL.into_iter().enumerate() {
            assert_eq!((EventName::parse(name.as_str()), name as usize), (Some(name), index));
        }
        assert_eq!(LeaseEnd::parse("granted"), None);
    }
}

words! {
    /// The replication mode of a cluster.
    ReplicationMode {
        /// A majority has every change on disk before it is acknowledged.
        Quorum = "quorum",
        /// The first live node answers alone. Best effort: a crash or a partition can give a lock two holders.
        Priority = "priority",
    }
}
