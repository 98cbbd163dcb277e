//! The etcd door.
