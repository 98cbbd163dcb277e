//! One lock as a program sees it, from its options through the acquire to its release.

pub(crate) mod acquire;
pub(crate) mod held;
pub(crate) mod host;
pub(crate) mod once;
pub(crate) mod options;
pub(crate) mod transferred;
