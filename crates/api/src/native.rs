//! Reads and writes the lines of the native protocol, for clients and servers. `docs/protocol.md` has the grammar.
//!
//! Only the form of a line is checked. A well-formed value may still be outside the cluster's policy.

mod answer;
mod coding;
mod fault;
mod fields;
mod parse;
mod read;
mod refusal;
mod request;
mod seconds;
mod write;

pub use answer::{Answer, At, Ended, Outcome, Welcome};
pub use fault::{BadLine, CodingFault, LineFault};
pub use read::BadAnswer;
pub use request::{Acquire, Hello, Line, Op, Request, Secret, Subject, Tag, WaitFor};
pub use write::GrantLine;

/// The most bytes of a request or response line, without its line break.
pub const LINE_BYTES_MAX: usize = 4_096;

/// The version of the protocol that this release speaks.
pub const VERSION: u32 = 2;

/// From this version on, a node notifies a connection when one of its leases was ended.
pub const VERSION_WITH_ENDS: u32 = 2;
