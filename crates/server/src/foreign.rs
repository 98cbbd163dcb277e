//! Connects the protocols of `kunci_compat` to a node.

mod changes;
mod events;
mod keys;
mod scan;
mod sentinel;
mod servers;
mod stream;
#[cfg(test)]
mod tests;
mod watch;
mod watchers;

pub(crate) use servers::ForeignServers;
