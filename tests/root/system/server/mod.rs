//! Servers in this process: every right against every call, and the limits under floods.

mod access;
mod native_descriptors;
mod native_limits;
mod native_memory;
mod native_storms;
