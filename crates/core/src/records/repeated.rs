//! Whether a reply repeats an earlier one.

/// Whether an answer was given before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeated {
    /// This is the first answer of its kind.
    No,
    /// The answer comes from the record of an earlier one.
    Yes,
}
