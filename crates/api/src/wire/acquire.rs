//! The request for one lock, or for all or any of several. Both have the same fields.

use crate::wire::invalid::Invalid;
use crate::wire::mode::{ModeFields, mode_of_fields};
use crate::wire::number::{if_there, whole_if_there};
use crate::wire::request::{at, owner, request_id};
use crate::wire::session::{SessionProof, TTL_BESIDE_SESSION, fields_of_proof, proof_of_fields};
use kunci_types::{
    InvalidLockSet, JobError, JobFields, JobOptions, LockDelay, LockSet, Metadata, Owner, RequestId,
    ResourceName, Ttl, Wait,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An acquire in kunci's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquireArguments {
    /// What to lock, and in which mode.
    pub locks: LockSet,
    /// The name that the client gives itself.
    pub owner: Owner,
    /// The request id, when the caller chose one.
    pub request_id: Option<RequestId>,
    /// The lease's TTL, when the caller chose one.
    pub ttl: Option<Ttl>,
    /// What to do when the resource isn't free.
    pub wait: Wait,
    /// How long the resource gets no new lease after this one expires or an operator ends it.
    pub lock_delay: LockDelay,
    /// Free text that the lock's status shows.
    pub metadata: Option<Metadata>,
    /// What makes the acquire the start of a job.
    pub job: Option<Box<JobOptions>>,
}

/// The field that bad options of a job are blamed on, of those for the period, the time, the mode and the resources.
pub(super) const fn job_field(error: JobError, [every, at_least, mode, resources]: [&str; 4]) -> &str {
    match error {
        JobError::NoSchedule | JobError::LongCron(_) => "cron",
        JobError::TzWithoutCron | JobError::LongTz(_) => "tz",
        JobError::SeveralSchedules | JobError::NoPeriod => every,
        JobError::Attempts(_) => "attempts",
        JobError::NoTime => at_least,
        JobError::NotExclusive => mode,
        JobError::Resources(_) | JobError::Pool => resources,
    }
}

/// The field that a bad list is blamed on, of those for the mode and the resources.
pub(super) const fn locks_field<'a>(error: &InvalidLockSet, [mode, resources]: [&'a str; 2]) -> &'a str {
    match error {
        InvalidLockSet::Mode { .. } => mode,
        InvalidLockSet::Any { .. } | InvalidLockSet::PoolMode { .. } => "any",
        InvalidLockSet::Count { .. } | InvalidLockSet::PoolSize { .. } | InvalidLockSet::Twice { .. } => {
            resources
        }
    }
}

// A macro, since serde can't refuse unknown fields beside a flattened struct.
macro_rules! acquire_request {
    ($(#[$($docs:tt)+])+ $name:ident { $($(#[$($about:tt)+])+ $names:ident, $(#[$($about_any:tt)+])+ $any:ident)? }) => {
        $(#[$($docs)+])+
        #[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields, rename_all = "camelCase")]
        pub struct $name {
            $(
                $(#[$($about)+])+
                $names: Vec<String>,
                $(#[$($about_any)+])+
                #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
                #[schema(nullable = false)]
                $any: Option<u64>,
            )?
            /// The name that the client gives itself, for people to read: 1 to 128 bytes of UTF-8 in NFC.
            #[schema(min_length = 1, max_length = 128, example = "worker-7")]
            client_id: String,
            /// Names the request, so that a retry applies once: 1 to 128 bytes, 128 random bits for each acquire. Made by
            /// the server when left out, and then in the answer.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false, min_length = 1, max_length = 128)]
            request_id: Option<String>,
            /// How long the lease lasts without renewal, in ms, within the policy (1,000 to 3,600,000). Default: the
            /// policy's, 30,000.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false, example = 30_000)]
            lease_duration_ms: Option<u64>,
            /// How long to queue when the resource isn't free, in ms. Default 0: not at all.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false, example = 60_000)]
            wait_timeout_ms: Option<u64>,
            /// How long the resource stays closed when this lease expires or is forced, in ms, within the policy (up to
            /// 600,000). Default 0.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            lock_delay_ms: Option<u64>,
            /// Shown to everyone who may read the lock: up to 1,024 bytes of UTF-8.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false, max_length = 1024)]
            metadata: Option<String>,
            /// Who else may hold it meanwhile: `exclusive`, `shared` or `permits`. Default: `permits` when `permits` and
            /// `permitsOf` are there, and otherwise `exclusive`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            mode: Option<String>,
            /// How many permits to take: 1 to `permitsOf`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            permits: Option<u64>,
            /// How many permits the resource has: 1 to 1,000,000, and the same for all who hold it or wait for it.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            permits_of: Option<u64>,
            /// Makes this the start of a job that is to succeed once for each time of this crontab expression, such as `0 5 * * *`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false, max_length = 256)]
            cron: Option<String>,
            /// With `cron`: the name of its time zone, such as `Europe/Berlin`. Default: `UTC`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false, max_length = 64)]
            tz: Option<String>,
            /// Makes this the start of a job that is to succeed once in each period of this length, in ms: 1,000 to the policy's
            /// `closeMsMax`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            every_ms: Option<u64>,
            /// For a job: how many runs a period may have, from 1 to 1,000. Default 3.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            attempts: Option<u64>,
            /// Makes this the start of a job that stays done until this long after the grant of its successful run, in ms.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            at_least_ms: Option<u64>,
            /// For a job: the pause after a failed run, in ms. Default: 10,000 after a period's first failure and 60,000 after each
            /// further one, or a tenth of the period if that is less.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "whole_if_there")]
            #[schema(nullable = false)]
            retry_after_ms: Option<u64>,
            /// For a job: `true` runs it now, even if it is done or has used its attempts, and leaves its schedule alone.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            again: Option<bool>,
            /// With `everyMs`: `true` says that the starting process has a terminal, so that this may be a start by hand.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            terminal: Option<bool>,
            /// The session that the lease belongs to, in place of `leaseDurationMs`.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            session_id: Option<String>,
            /// Proves that the client holds that session.
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
            #[schema(nullable = false)]
            session_secret: Option<String>,
        }

        impl $name {
            /// The same request, in this session.
            #[must_use]
            pub fn in_session(self, session: Option<&SessionProof>) -> Self {
                let (session_id, session_secret) = fields_of_proof(session);
                Self { session_id, session_secret, ..self }
            }

            /// The session that the request names.
            ///
            /// # Errors
            /// [`Invalid`] if its fields are malformed, or the request has a duration too.
            pub fn session(&self) -> Result<Option<SessionProof>, Invalid> {
                let session = proof_of_fields(self.session_id.as_deref(), self.session_secret.as_deref())?;
                if session.is_some() && self.lease_duration_ms.is_some() {
                    let (field, text) = ("leaseDurationMs".to_owned(), TTL_BESIDE_SESSION.to_owned());
                    return Err(Invalid::Value { field, text });
                }
                Ok(session)
            }

            fn arguments(&self, locks: LockSet) -> Result<AcquireArguments, Invalid> {
                let metadata = self.metadata.as_deref().map(Metadata::parse).transpose();
                let job = JobOptions::new(&locks, JobFields {
                    cron: self.cron.as_deref(),
                    tz: self.tz.as_deref(),
                    every_ms: self.every_ms,
                    at_least_ms: self.at_least_ms,
                    attempts: self.attempts,
                    retry_after_ms: self.retry_after_ms,
                    is_again: self.again == Some(true),
                    has_terminal: self.terminal == Some(true),
                });
                Ok(AcquireArguments {
                    job: job.map_err(|error| Invalid::Value {
                        field: job_field(error, ["everyMs", "atLeastMs", "mode", "resources"]).to_owned(),
                        text: error.to_string(),
                    })?.map(Box::new),
                    locks,
                    owner: owner(&self.client_id)?,
                    request_id: self.request_id.as_deref().map(request_id).transpose()?,
                    ttl: self.lease_duration_ms.map(Ttl::from_ms),
                    wait: Wait::from_ms(self.wait_timeout_ms.unwrap_or(0)),
                    lock_delay: LockDelay::from_ms(self.lock_delay_ms.unwrap_or(0)),
                    metadata: metadata.map_err(at("metadata"))?,
                })
            }
        }

        /// Builds the JSON form.
        impl From<&AcquireArguments> for $name {
            fn from(asked: &AcquireArguments) -> Self {
                let ModeFields { mode, permits, permits_of } = asked.locks.mode().into();
                let job = asked.job.as_deref().map(JobOptions::fields).unwrap_or_default();
                Self {
                    $(
                        $names: asked.locks.resources().iter().map(ToString::to_string).collect(),
                        $any: asked.locks.pool().map(|_| asked.locks.count() as u64),
                    )?
                    client_id: asked.owner.to_string(),
                    request_id: asked.request_id.as_ref().map(ToString::to_string),
                    lease_duration_ms: asked.ttl.map(Ttl::as_ms),
                    wait_timeout_ms: Some(match asked.wait {
                        Wait::Try => 0,
                        Wait::UpToMs(ms) => ms,
                    }),
                    lock_delay_ms: Some(asked.lock_delay.as_ms()).filter(|ms| *ms > 0),
                    metadata: asked.metadata.as_ref().map(|metadata| metadata.as_str().to_owned()),
                    mode,
                    permits,
                    permits_of,
                    cron: job.cron.map(str::to_owned),
                    tz: job.tz.map(str::to_owned),
                    every_ms: job.every_ms,
                    attempts: job.attempts,
                    at_least_ms: job.at_least_ms,
                    retry_after_ms: job.retry_after_ms,
                    again: job.is_again.then_some(true),
                    terminal: job.has_terminal.then_some(true),
                    session_id: None,
                    session_secret: None,
                }
            }
        }
    };
}

acquire_request! {
    /// Take a resource, or queue for it.
    AcquireRequest {}
}

acquire_request! {
    /// Take all of several resources, or any few of them, under one lease, or queue for them.
    AcquireSeveralRequest {
        /// 1 to 16 different names, or up to 256 with `any`, not encoded, in any order. More than one can only be locked
        /// exclusively.
        resources,
        /// How many of the resources to take, from 1 to their number. The grant says which. Default: all.
        any
    }
}

impl AcquireRequest {
    /// Validates the request for `resource` and converts it to kunci's types.
    ///
    /// # Errors
    /// [`Invalid`] if a field is malformed. The error names the field.
    pub fn read(&self, resource: ResourceName) -> Result<AcquireArguments, Invalid> {
        let mode = mode_of_fields(self.mode.as_deref(), self.permits, self.permits_of)?;
        self.arguments(LockSet::one(resource, mode))
    }
}

impl AcquireSeveralRequest {
    /// Validates the request and converts it to kunci's types.
    ///
    /// # Errors
    /// Names the field at fault, such as `resources[3]`.
    pub fn read(&self) -> Result<AcquireArguments, Invalid> {
        let mode = mode_of_fields(self.mode.as_deref(), self.permits, self.permits_of)?;
        let names = self.resources.iter().enumerate().map(|(number, name)| {
            ResourceName::parse(name)
                .map_err(|cause| Invalid::Text { field: format!("resources[{number}]"), cause })
        });
        let locks = LockSet::asked(names.collect::<Result<_, _>>()?, mode, self.any).map_err(|cause| {
            Invalid::Value {
                field: locks_field(&cause, ["mode", "resources"]).to_owned(),
                text: cause.to_string(),
            }
        })?;
        self.arguments(locks)
    }
}
