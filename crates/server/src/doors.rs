//! The doors of a node: which protocols it serves, and the servers for clients of Redis and etcd.
//!
//! Owns: the names of the doors, the connections of the two foreign ones, and the node as those see it. Never: a byte
//! of their protocols; `kunci_redis` and `kunci_etcd` have those.

mod keys;
mod servers;
mod stream;
#[cfg(test)]
mod tests;
mod watch;
mod watchers;

pub(crate) use servers::ForeignDoors;
