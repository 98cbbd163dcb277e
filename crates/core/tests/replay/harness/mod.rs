//! The words of a transcript: commands in, answers and events out.

pub(crate) mod access;
pub(crate) mod keys;
pub(crate) mod names;
pub(crate) mod parse;
pub(crate) mod reading;
pub(crate) mod show;
