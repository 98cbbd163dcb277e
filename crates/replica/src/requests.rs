//! The path of a request through the leader, from the queue to a log entry or a read.

pub(crate) mod batcher;
pub(crate) mod fair_queue;
mod keep_window;
pub(crate) mod late;
pub(crate) mod proposal;
pub(crate) mod read;
mod ticket_check;
