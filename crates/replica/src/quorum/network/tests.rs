//! The Raft connections under test: by a scripted other end, and by a cluster of three in one process.

mod appends;
mod cluster;
mod former_leader;
mod lost_log;
mod members;
mod net;
mod requests;
mod rules;
mod snapshots;
mod streams;
mod succession;
mod two_installs;
