//! The syntax of transcripts: parses commands, and prints answers and events.

pub(crate) mod access;
pub(crate) mod import;
mod jobs;
pub(crate) mod keys;
pub(crate) mod names;
pub(crate) mod parse;
pub(crate) mod reading;
pub(crate) mod sessions;
pub(crate) mod show;
pub(crate) mod tree;
