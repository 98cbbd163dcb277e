//! The rules for the keys, sessions and transactions of Redis and etcd clients.

pub(crate) mod change;
pub(crate) mod decide;
mod end;
mod etcd_queue;
pub(crate) mod hidden;
mod queue_view;
mod read;
mod restored;
