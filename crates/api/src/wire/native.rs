//! Reads and writes the lines of the native protocol, for clients and servers. `docs/protocol.md` has the grammar.
//!
//! Only the form of a line is checked. A well-formed value may still be outside the cluster's policy.

mod announced_leader;
mod answer;
mod client_line;
mod coding;
mod fault;
mod fields;
mod parse;
mod parse_session;
mod read;
mod refusal;
mod request;
mod seconds;
mod server_line;
mod session_op;
mod write;

pub use announced_leader::AnnouncedLeader;
pub use answer::{Answer, At, Ended, Outcome, Welcome};
pub use client_line::ClientLine;
pub use coding::CodingFault;
pub use fault::{BadLine, LineFault};
pub use read::BadAnswer;
pub use request::{Acquire, Hello, Line, Op, Request, Secret, Subject, Tag, WaitFor};
pub use server_line::{CellFields, MEMBERS_MAX, OwningCell, ServerLine, SessionAnswer};
pub use session_op::SessionOp;
pub use write::GrantLine;

/// The most bytes of a request or response line, without its line break, unless it lists a pool.
pub const LINE_BYTES_MAX: usize = 4_096;
/// The most bytes of an acquire with `any=`, which lists a pool.
pub const POOL_LINE_BYTES_MAX: usize = 64 << 10;
/// The most bytes of its grant, which may name all members.
pub const GRANT_LINE_BYTES_MAX: usize = POOL_LINE_BYTES_MAX + LINE_BYTES_MAX;

/// The most bytes of a request that begins with these bytes. `any=` counts only within the usual limit.
pub fn request_bytes_max(start: &[u8]) -> usize {
    let mut fields = start[..start.len().min(LINE_BYTES_MAX)].split(|byte| *byte == b' ');
    let is_pool = fields.next() == Some(b"A") && fields.any(|field| field.starts_with(b"any="));
    if is_pool { POOL_LINE_BYTES_MAX } else { LINE_BYTES_MAX }
}

/// The version of the protocol that [`Line`] and [`Answer`] speak.
pub const VERSION: u32 = 2;

/// From this version on, a node notifies a connection when one of its leases was ended.
pub const VERSION_WITH_ENDS: u32 = 2;

/// The newest version, which [`ClientLine`] and [`ServerLine`] speak. It has sessions, and a node tells its clients the members.
pub const VERSION_WITH_SESSIONS: u32 = 3;
