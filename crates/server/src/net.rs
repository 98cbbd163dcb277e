//! What the connections of all protocols share: their streams, the accept loop, and refusals.

pub(crate) mod accept;
mod go_away;
pub(crate) mod streams;
pub(crate) mod tcp;
pub(crate) mod unserved;
