//! The door on a node that the test controls: what it asks of the node, and what it does when the node refuses.
//!
//! Owns: what a real node can't be made to do at will. Never: whether answers are those of Redis; a real one says that, in
//! the tests of the program.

mod connections;
mod decisions;
mod node;

pub(crate) use node::FakeNode;
