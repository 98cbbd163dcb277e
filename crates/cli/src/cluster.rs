//! What commands share to find a cluster, to ask it, and to pass it on to another program.

pub(crate) mod environment;
pub(crate) mod federation;
pub(crate) mod login_file;
pub(crate) mod members;
pub(crate) mod scrape;
pub(crate) mod target;
pub(crate) mod trouble;
