//! The redis door.
