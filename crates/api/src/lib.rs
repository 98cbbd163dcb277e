//! The wire formats of kunci, a distributed lock service: JSON bodies, lines of the native protocol and error
//! codes, with their conversions to and from kunci's types.
//!
//! This crate checks only the form of a request. A well-formed value may still be outside the cluster's policy,
//! which is checked when the request is applied.
#![warn(missing_docs)]
#![forbid(unsafe_code)]

pub mod wire;
