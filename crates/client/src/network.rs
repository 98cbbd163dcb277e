//! Reaches one server: its address, TLS, the access token, and HTTP calls.

pub(crate) mod access_secret;
pub(crate) mod call_error;
pub(crate) mod connector;
pub(crate) mod endpoints;
pub(crate) mod http;
mod provider;
pub(crate) mod tls;
