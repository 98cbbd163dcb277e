//! The requests of the native protocol, and how a client writes them.

use super::{coding, seconds};
use crate::wire::lease_id::with_lease_id_text;
use crate::wire::request::Proof;
use crate::wire::session::SessionProof;
use crate::wire::transfer::TransferArguments;
use kunci_types::{
    CallerName, CloseFor, JobFields, JobOptions, LeaseId, LockDelay, LockMode, LockSet, Metadata, Owner,
    Reason, RequestId, ResourceName, Ttl,
};
use std::fmt;

/// The operation of a request line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// Takes a lock, or queues for it.
    Acquire,
    /// Extends a lease to its full TTL.
    Renew,
    /// Ends a lease.
    Release,
    /// Withdraws an acquire.
    Cancel,
    /// Passes a lock to another owner.
    Transfer,
    /// Reads who holds a resource.
    Status,
    /// Names the protocol's version and the client.
    Hello,
    /// Checks that the connection is alive.
    Ping,
}

impl Op {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Acquire,
        Self::Renew,
        Self::Release,
        Self::Cancel,
        Self::Transfer,
        Self::Status,
        Self::Hello,
        Self::Ping,
    ];

    /// The letter with which its line begins.
    pub const fn letter(self) -> &'static str {
        match self {
            Self::Acquire => "A",
            Self::Renew => "N",
            Self::Release => "R",
            Self::Cancel => "C",
            Self::Transfer => "X",
            Self::Status => "Q",
            Self::Hello => "H",
            Self::Ping => "P",
        }
    }

    /// The syntax of this operation's line, for error messages.
    pub const fn form(self) -> &'static str {
        match self {
            Self::Acquire => {
                "A <key> <lease_s or -> <wait_s> [req=<id>] [owner=<id>] [delay=<s>] [meta=<base64url>] \
                 [mode=shared or permits=<k>/<n> or any=<n> also=<key>,<key>] \
                 [cron=<expression> tz=<zone> or every=<s> or at_least=<s>] \
                 [session=<id> secret=<secret>] [#<n>]"
            }
            Self::Renew => "N <key> <lease_id> [lease_s] [#<n>]",
            Self::Release => {
                "R <key> <lease_id or token=<n>,owner=<id>> [close=<s> or done=true or cause=<text>] [session=<id> secret=<secret>] [#<n>]"
            }
            Self::Cancel => "C <key> <request_id> [owner=<id>] [#<n>]",
            Self::Transfer => "X <key> <lease_id> [lease_s] owner=<id> [caller=<name>] [req=<id>] [#<n>]",
            Self::Status => "Q <key> [#<n>]",
            Self::Hello => "H <version> [token=<secret>] [#<n>]",
            Self::Ping => "P [#<n>]",
        }
    }

    pub(super) fn from_letter(letter: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|op| op.letter() == letter)
    }

    /// Whether it is about a resource.
    pub(super) const fn has_key(self) -> bool {
        !matches!(self, Self::Hello | Self::Ping)
    }
}

/// What a request is about, as its answer echoes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    /// The operation.
    pub op: Op,
    /// The resource; none for a hello and a ping.
    pub key: Option<ResourceName>,
}

/// The number that a client gives a request, to match the response to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag(u64);

impl Tag {
    /// Wraps a number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// One request line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// What is asked.
    pub request: Request,
    /// The client's number for it.
    pub tag: Option<Tag>,
}

/// A request of the native protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Take a resource, or queue for it.
    Acquire(Acquire),
    /// Restart a lease's TTL.
    Renew {
        /// A resource that the lease holds.
        key: ResourceName,
        /// The proof of ownership, from the grant.
        lease_id: LeaseId,
        /// Its TTL from now on; `None` keeps the current one.
        ttl: Option<Ttl>,
    },
    /// End a lease.
    Release {
        /// A resource that the lease holds.
        key: ResourceName,
        /// The proof that the caller holds the lease.
        proof: Proof,
        /// How long the resource stays closed to new grants, counted from the grant.
        close_for: Option<CloseFor>,
        /// Why the run of a job has failed.
        cause: Option<Reason>,
    },
    /// Leave the queue, or never enter it.
    Cancel {
        /// A resource that the acquire asked for.
        key: ResourceName,
        /// The id of the acquire to cancel.
        request_id: RequestId,
        /// The owner of that acquire; `None` means the random owner that the node gave this connection.
        owner: Option<Owner>,
    },
    /// End a lease, and grant what it holds to another owner.
    Transfer(TransferArguments),
    /// Read the status of a resource.
    Status {
        /// The name to look up.
        key: ResourceName,
    },
    /// A hello: agrees on the protocol version, and authenticates the client.
    Hello(Hello),
    /// Check that the server answers.
    Ping,
}

/// Take a resource, or queue for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquire {
    /// The resource that the request names first on the wire. The response repeats it.
    pub key: ResourceName,
    /// All of its resources, and their mode.
    pub locks: LockSet,
    /// How long the lease lasts without renewal; `None`, written as `-`, means the policy's default.
    pub ttl: Option<Ttl>,
    /// What to do when it isn't free.
    pub wait: WaitFor,
    /// The request id; with `None` the server generates one.
    pub request_id: Option<RequestId>,
    /// The owner; `None` means the random owner that the node gave this connection.
    pub owner: Option<Owner>,
    /// How long the resource gets no new lease after this one expires or an operator ends it.
    pub lock_delay: LockDelay,
    /// What makes it the start of a job.
    pub job: Option<Box<JobOptions>>,
}

/// What an acquire does when it can't have the resource at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitFor {
    /// Doesn't wait, and is refused. Written as `try`.
    Once,
    /// Queues without a limit, or without a request id for the policy's `waitMsMax`. Written as `0`.
    AsLongAsAllowed,
    /// Queues for this many milliseconds, at least 1.
    UpToMs(u64),
}

/// A hello: agrees on the protocol version, and authenticates the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The newest version that the client speaks, from 1.
    pub version: u32,
    /// The client's access token.
    pub token: Option<Secret>,
}

/// A secret text, which `Debug` hides.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

impl Request {
    /// The operation and the resource, which the response echoes.
    pub fn subject(&self) -> Subject {
        let (op, key) = match self {
            Self::Acquire(acquire) => (Op::Acquire, Some(&acquire.key)),
            Self::Renew { key, .. } => (Op::Renew, Some(key)),
            Self::Release { key, .. } => (Op::Release, Some(key)),
            Self::Cancel { key, .. } => (Op::Cancel, Some(key)),
            Self::Transfer(transfer) => (Op::Transfer, Some(&transfer.resource)),
            Self::Status { key } => (Op::Status, Some(key)),
            Self::Hello(_) => (Op::Hello, None),
            Self::Ping => (Op::Ping, None),
        };
        Subject { op, key: key.cloned() }
    }
}

impl Line {
    /// Appends the line and its line break. Without the break it has at most [`super::LINE_BYTES_MAX`] bytes, except for
    /// a hello with a secret of more than 1 KiB, and an acquire of several resources with long names.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_with(None, None, out);
    }

    /// As [`Self::write`], with the fields that a [`Request`] has no place for.
    pub(super) fn write_with(
        &self,
        session: Option<&SessionProof>,
        metadata: Option<&Metadata>,
        out: &mut Vec<u8>,
    ) {
        let mut writer = Writer { out };
        writer.request(&self.request);
        writer.text_if(" meta=", metadata.map(|text| coding::to_base64(text.as_str())).as_deref());
        if let Some(proof) = session {
            writer.proof([" session=", " secret="], proof);
        }
        writer.end(self.tag);
    }
}

pub(super) struct Writer<'a> {
    pub(super) out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    pub(super) fn end(&mut self, tag: Option<Tag>) {
        if let Some(tag) = tag {
            self.word("#");
            coding::decimal(tag.get(), self.out);
        }
        self.out.push(b'\n');
    }

    pub(super) fn ttl_or_default(&mut self, ttl: Option<Ttl>) {
        match ttl {
            Some(ttl) => self.seconds(" ", ttl.as_ms()),
            None => self.word("-"),
        }
    }

    fn request(&mut self, request: &Request) {
        let Subject { op, key } = request.subject();
        self.out.extend_from_slice(op.letter().as_bytes());
        if let Some(key) = key {
            self.out.push(b' ');
            coding::encode(key.as_str(), self.out);
        }
        match request {
            Request::Acquire(acquire) => self.acquire(acquire),
            Request::Renew { lease_id, ttl, .. } => {
                with_lease_id_text(lease_id, |text| self.word(text));
                if let Some(ttl) = ttl {
                    self.seconds(" ", ttl.as_ms());
                }
            }
            Request::Release { proof, close_for, cause, .. } => {
                self.release(proof, *close_for);
                self.text_if(" cause=", cause.as_ref().map(Reason::as_str));
            }
            Request::Transfer(transfer) => self.transfer(transfer),
            Request::Cancel { request_id, owner, .. } => {
                self.text(" ", request_id.as_str());
                self.text_if(" owner=", owner.as_ref().map(Owner::as_str));
            }
            Request::Hello(Hello { version, token }) => {
                self.word(&version.to_string());
                self.text_if(" token=", token.as_ref().map(Secret::reveal));
            }
            Request::Status { .. } | Request::Ping => {}
        }
    }

    fn acquire(&mut self, acquire: &Acquire) {
        self.ttl_or_default(acquire.ttl);
        match acquire.wait {
            WaitFor::Once => self.word("try"),
            WaitFor::AsLongAsAllowed => self.word("0"),
            WaitFor::UpToMs(ms) => self.seconds(" ", ms),
        }
        self.text_if(" req=", acquire.request_id.as_ref().map(RequestId::as_str));
        self.text_if(" owner=", acquire.owner.as_ref().map(Owner::as_str));
        if acquire.lock_delay.as_ms() > 0 {
            self.seconds(" delay=", acquire.lock_delay.as_ms());
        }
        if let Some(job) = &acquire.job {
            self.job(job.fields());
        }
        match acquire.locks.mode() {
            LockMode::Exclusive => {}
            LockMode::Shared => self.word("mode=shared"),
            LockMode::Permits(permits) => self.word(&format!("permits={permits}")),
        }
        if acquire.locks.pool().is_some() {
            self.word(&format!("any={}", acquire.locks.count()));
        }
        let others = acquire.locks.resources().iter().filter(|name| **name != acquire.key);
        for (number, name) in others.enumerate() {
            self.text(if number == 0 { " also=" } else { "," }, name.as_str());
        }
    }

    fn job(&mut self, job: JobFields<'_>) {
        self.text_if(" cron=", job.cron);
        self.text_if(" tz=", job.tz);
        for (name, ms) in [
            (" every=", job.every_ms),
            (" at_least=", job.at_least_ms),
            (" retry_after=", job.retry_after_ms),
        ] {
            ms.into_iter().for_each(|ms| self.seconds(name, ms));
        }
        self.text_if(" attempts=", job.attempts.map(|count| count.to_string()).as_deref());
        self.text_if(" again=", job.is_again.then_some("true"));
        self.text_if(" terminal=", job.has_terminal.then_some("true"));
    }

    fn release(&mut self, proof: &Proof, close_for: Option<CloseFor>) {
        match proof {
            Proof::LeaseId(lease_id) => with_lease_id_text(lease_id, |text| self.word(text)),
            Proof::OwnerToken { owner, token } => {
                self.word(&format!("token={token}"));
                self.text(",owner=", owner.as_str());
            }
        }
        match close_for.map(CloseFor::as_ms) {
            Some(0) => self.text_if(" done=", Some("true")),
            Some(ms) => self.seconds(" close=", ms),
            None => {}
        }
    }

    fn transfer(&mut self, transfer: &TransferArguments) {
        with_lease_id_text(&transfer.lease_id, |text| self.word(text));
        if let Some(ttl) = transfer.ttl {
            self.seconds(" ", ttl.as_ms());
        }
        self.text(" owner=", transfer.to_owner.as_str());
        self.text_if(" caller=", transfer.to_caller.as_ref().map(CallerName::as_str));
        self.text_if(" req=", transfer.request_id.as_ref().map(RequestId::as_str));
    }

    pub(super) fn word(&mut self, word: &str) {
        self.out.push(b' ');
        self.out.extend_from_slice(word.as_bytes());
    }

    fn seconds(&mut self, before: &str, ms: u64) {
        self.out.extend_from_slice(before.as_bytes());
        seconds::write(ms, self.out);
    }

    pub(super) fn text(&mut self, before: &str, text: &str) {
        self.out.extend_from_slice(before.as_bytes());
        coding::encode(text, self.out);
    }

    pub(super) fn text_if(&mut self, before: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.text(before, text);
        }
    }
}
