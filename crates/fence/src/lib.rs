//! The protected side of a lock: compares fencing tokens, and refuses writes of holders whose lease has ended.
//!
//! The holder of a lock can be paused for longer than its lease lasts: by a garbage collection, a suspended machine or
//! a slow disk. Another client then gets the lock, and the first one still writes when it goes on. Each grant has a
//! *fencing token*, larger than all before it. A writer sends its token with each write, and the protected resource
//! refuses a token that is smaller than the largest one so far. This needs no lock service and no clock.
//!
//! ```
//! use kunci_fence::{AdmitError, FencingToken, Gate, ResourceName};
//!
//! // Beside what is protected: one gate for all its resources.
//! let gate = Gate::default();
//!
//! // Both come with each write: the lock's name, and the token of the lease under which it is made.
//! let billing = ResourceName::parse("billing")?;
//! let (late, current) = (FencingToken::presented(33)?, FencingToken::presented(34)?);
//!
//! gate.admit(&billing, current)?;
//! let refused = gate.admit(&billing, late);
//! assert!(matches!(refused, Err(AdmitError::Rejected(rejected)) if rejected.kept == current));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Compare and write under one lock, or in one transaction: a newer write that comes in between would be overwritten by the older
//! one.
//!
//! | what is protected | take | feature |
//! | --- | --- | --- |
//! | something in this process's memory | [`Gate`] | |
//! | something that outlives the process | [`FileGate`] | |
//! | tables in PostgreSQL | [`postgres`] | |
//! | tables in MySQL or MariaDB | [`mysql`] | |
//! | keys in Redis | [`redis`] | |
//! | objects in S3, Google Cloud Storage or Azure | `object::FencedObject` | `object-store` |
//! | an HTTP service of your own, on axum or tower | `layer::FenceLayer` | `tower` |
//! | requests of any other kind, in the order of their tokens | `passage::Passages` | `tower` |
//! | an HTTP service that you can't change | `proxy::Proxy`, which is also `kunci fence proxy` | `proxy` |
//!
//! With the feature `report`, `report::reporter` reports rejected tokens to a kunci cluster, which counts and logs
//! them.
#![warn(missing_docs)]

#[cfg(feature = "tower")]
pub mod claim;
mod gate;
#[cfg(feature = "tower")]
pub mod layer;
pub mod mysql;
#[cfg(feature = "object-store")]
pub mod object;
#[cfg(feature = "tower")]
pub mod passage;
pub mod postgres;
#[cfg(feature = "proxy")]
pub mod proxy;
pub mod redis;
#[cfg(feature = "report")]
pub mod report;

pub use gate::{AdmitError, Admitted, FileGate, Gate, OpenError, RESOURCES_MAX, Rejected};
#[cfg(feature = "report")]
pub use kunci_client::{Client, ClientBuilder, Error as ClientError, ErrorKind as ClientErrorKind};
pub use kunci_types::{FencingToken, InvalidText, InvalidToken, ResourceName};
