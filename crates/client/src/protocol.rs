//! Requests and responses as data, for both the native protocol and HTTP. Nothing here has a connection.

pub(crate) mod http_call;
pub(crate) mod random;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod status;
pub(crate) mod wire;
