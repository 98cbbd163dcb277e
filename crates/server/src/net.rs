//! What the connections of all protocols share: their streams, the accept loop, and refusals.

pub(crate) mod accept;
pub(crate) mod streams;
pub(crate) mod tcp;
pub(crate) mod unserved;
