//! The parts of HTTP messages that both the HTTP server and the links between nodes read or write.

pub(crate) mod headers;
pub(crate) mod query;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod terraform;
