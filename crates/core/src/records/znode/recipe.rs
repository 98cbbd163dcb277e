//! Recognises the znodes of the lock recipes of Curator, kazoo and go-zookeeper by their names.
//!
//! A *contender* is a sequential ephemeral znode whose client waits for as long as a sibling with a smaller number exists. To
//! make it wait for something else, reads show such a sibling: its *gate*. That is safe only for recipes that are known to respect it.

use super::split;
use alloc::format;
use kunci_types::ResourceName;

const SEQUENCE_DIGITS: usize = 10;
/// What is between a contender's random prefix and its number, and the same for a sibling that it waits for.
const MARKERS: [(&str, &str); 6] = [
    ("lock-", "lock-"),
    ("latch-", "latch-"),
    ("__READ__", "__WRIT__"),
    ("__WRIT__", "__WRIT__"),
    ("__lock__", "__lock__"),
    ("__rlock__", "__lock__"),
];
/// What a gate has in place of the random prefix.
const GATE_PREFIX: &str = "kunci-";
/// What semaphores append to their path, and the marker of the children there. kazoo's leases are directly under the path.
const SEMAPHORE_PARENTS: [(&str, &str); 3] =
    [("/locks", "lock-"), ("/leases", "lease-"), ("-__lock__", "__lock__")];

/// The parts of a name that a recipe may have made.
pub(crate) struct RecipeChild<'a> {
    name: &'a str,
    marker: &'a str,
    number: u32,
}

impl<'a> RecipeChild<'a> {
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        Self::with_rest(name, after_random_prefix(split(name).1)?)
    }

    fn with_rest(name: &'a str, rest: &'a str) -> Option<Self> {
        let (marker, digits) = rest.split_at_checked(rest.len().checked_sub(SEQUENCE_DIGITS)?)?;
        Some(Self { name, marker, number: digits.parse().ok()? })
    }

    pub(crate) fn is_contender(&self) -> bool {
        MARKERS.iter().any(|(own, _)| *own == self.marker)
    }

    /// Whether it is a contender that waits for its own kind, which a reader doesn't.
    pub(crate) fn is_exclusive(&self) -> bool {
        MARKERS.contains(&(self.marker, self.marker))
    }

    /// The same name with the next number, which leaves this one to a gate.
    pub(crate) fn renumbered(&self) -> Option<ResourceName> {
        let stem = self.name.get(..self.name.len() - SEQUENCE_DIGITS)?;
        Some(ResourceName::from_log(&format!("{stem}{:010}", self.number.checked_add(1)?)))
    }

    /// Whether it is a later sibling of `other`.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        self.number > other.number && split(self.name).0 == split(other.name).0
    }

    /// The name of the znode with which a closure keeps its place.
    pub(crate) fn kept_place(&self) -> ResourceName {
        let above = &self.name[..self.name.len() - split(self.name).1.len()];
        ResourceName::from_log(&format!("{above}{GATE_PREFIX}{}{:010}", self.marker, self.number))
    }

    fn semaphore(&self) -> Option<&'a str> {
        let mut parents = SEMAPHORE_PARENTS.iter().filter(|(_, marker)| *marker == self.marker);
        parents.find_map(|(end, _)| split(self.name).0.strip_suffix(end))
    }

    pub(crate) fn gate(&self) -> Option<ResourceName> {
        let (_, marker) = MARKERS.iter().find(|(own, _)| *own == self.marker)?;
        let (above, number) = (self.name.strip_suffix(split(self.name).1)?, self.number.checked_sub(1)?);
        Some(ResourceName::from_log(&format!("{above}{GATE_PREFIX}{marker}{number:010}")))
    }
}

/// The name of the semaphore that has this contender or lease.
pub(crate) fn semaphore_of(name: &str) -> Option<&str> {
    RecipeChild::parse(name)?.semaphore()
}

/// The names whose closure a kept place serves: its parent's, its semaphore's and its own. Any other znode has none.
pub(crate) fn names_of_kept_place(name: &str) -> impl Iterator<Item = ResourceName> {
    let (parent, last) = split(name);
    let place = last.strip_prefix(GATE_PREFIX).and_then(|rest| RecipeChild::with_rest(name, rest));
    let place = place.filter(|place| place.is_contender() || place.semaphore().is_some());
    place
        .into_iter()
        .flat_map(move |place| [Some(parent), place.semaphore(), Some(name)])
        .flatten()
        .map(ResourceName::from_log)
}

/// A name without what a recipe may have appended to the path that its program gave it.
pub fn without_recipe_suffix(name: &str) -> &str {
    let (parent, last) = split(name);
    let is_appended = |rest: &str| rest.is_ascii() && rest.len() <= 2 * SEQUENCE_DIGITS;
    let name = if after_any_prefix(last).is_some_and(is_appended) { parent } else { name };
    SEMAPHORE_PARENTS.iter().find_map(|(end, _)| name.strip_suffix(end)).unwrap_or(name)
}

/// Whether this is a contender or a gate of Curator's `LeaderLatch`, with or without its number.
pub fn is_of_latch(name: &str) -> bool {
    after_any_prefix(split(name).1).is_some_and(|rest| rest.starts_with("latch-"))
}

fn after_any_prefix(last: &str) -> Option<&str> {
    last.strip_prefix(GATE_PREFIX).or_else(|| after_random_prefix(last))
}

/// Curator begins with `_c_`, a UUID and a dash. go-zookeeper has no dashes within the UUID, and kazoo has only its 32 digits.
fn after_random_prefix(last: &str) -> Option<&str> {
    [("_c_", 36, "-"), ("_c_", 32, "-"), ("", 32, "")].into_iter().find_map(|(before, length, after)| {
        let (id, rest) = last.strip_prefix(before)?.split_at_checked(length)?;
        rest.strip_prefix(after).filter(|_| id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_recipes_get_a_gate() {
        let (uuid, hex) = ("_c_01234567-89ab-cdef-0123-456789abcdef-", "0123456789abcdef0123456789abcdef");
        for (stem, gate, semaphore) in [
            (format!("x/{uuid}latch-"), Some("x/kunci-latch-"), None),
            (format!("x/{uuid}__READ__"), Some("x/kunci-__WRIT__"), None),
            (format!("_c_{hex}-lock-"), Some("kunci-lock-"), None),
            (format!("x/{hex}__rlock__"), Some("x/kunci-__lock__"), None),
            (format!("x/locks/{uuid}lock-"), Some("x/locks/kunci-lock-"), Some("x")),
            (format!("x-__lock__/{hex}__lock__"), Some("x-__lock__/kunci-__lock__"), Some("x")),
            (format!("x/leases/{uuid}lease-"), None, Some("x")),
            (format!("x/{uuid}read-lock-"), None, None),
            ("x/locks/lock-".into(), None, None),
        ] {
            let name = stem + "0000000010";
            let gate = gate.map(|gate| ResourceName::from_log(&format!("{gate}0000000009")));
            assert_eq!(RecipeChild::parse(&name).and_then(|child| child.gate()), gate, "{name}");
            assert_eq!(semaphore_of(&name), semaphore, "{name}");
        }
    }
}
