//! `kunci fence proxy` as its users have it: a real process in front of a real HTTP service.

mod ask;
mod order;
mod protocol;
mod restart;
mod streaming;
mod upstream;
