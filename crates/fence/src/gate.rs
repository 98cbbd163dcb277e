//! The gate keeps the largest admitted fencing token of each resource, and rejects smaller ones. It may also have a
//! floor: a token below which it rejects tokens for every resource.
//!
//! Comparing and keeping are one step, in memory here and on disk in [`FileGate`]. A gate uses no clock, and a kept
//! token is never lowered.

mod file;
mod kept;

pub use file::{FileGate, OpenError};

use kept::{KeptTokens, Verdict};
use kunci_types::{FencingToken, ResourceName};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many resources a gate keeps by default: about 150 bytes of memory each.
pub const RESOURCES_MAX: usize = 1_000_000;

/// How a token was admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admitted {
    /// The token equals the kept one: the same holder writes again.
    Equal,
    /// The token is larger than the kept one, and replaces it.
    Newer,
}

/// A token was rejected because a larger one was admitted before. It is final for the token's holder: the lease has
/// ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "fencing token {found} for {resource} is rejected: {kept} was admitted, so expected at least that; the lease of \
     {found} has ended: stop, and acquire anew"
)]
pub struct Rejected {
    /// The resource that the token was presented for.
    pub resource: ResourceName,
    /// The token that was presented.
    pub found: FencingToken,
    /// The largest that was admitted, or the floor.
    pub kept: FencingToken,
}

/// Why a token isn't admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmitError {
    /// The token is smaller than the kept one.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// The resource has no kept token yet, and the gate is full.
    #[error(
        "the gate is full: it keeps {resources_max} resources; raise the floor to a token whose holders are all gone, \
         which forgets the older ones, or let it keep more"
    )]
    Full {
        /// How many resources the gate keeps at most.
        resources_max: usize,
    },
    /// Too many tokens are waiting to be written to disk.
    #[error("{waiting} tokens wait for the gate's disk: try again")]
    Busy {
        /// How many tokens wait.
        waiting: usize,
    },
    /// The token couldn't be written to disk, so it isn't admitted. Later tokens may be.
    #[error("the gate can't keep the token: {why}; free some space, then try again")]
    NotKept {
        /// The system's error.
        why: String,
    },
    /// The gate admits no larger tokens any more, because it doesn't know what is on disk.
    #[error("the gate has stopped: {why}; look after the disk, then start again")]
    Stopped {
        /// The system's error.
        why: String,
    },
}

/// A gate in memory, for protected data that doesn't outlive the process.
///
/// The gate keeps a limited number of resources and refuses further ones, because forgetting a kept token would let
/// late writers in. [`Gate::raise_floor`] makes room without that.
///
/// # Example
/// ```
/// use kunci_fence::{AdmitError, Admitted, FencingToken, Gate, ResourceName};
///
/// let gate = Gate::default();
/// let orders = ResourceName::parse("orders/42").unwrap();
/// let token = |number| FencingToken::presented(number).unwrap();
///
/// assert_eq!(gate.admit(&orders, token(7)), Ok(Admitted::Newer));
/// assert_eq!(gate.admit(&orders, token(7)), Ok(Admitted::Equal));
/// let Err(AdmitError::Rejected(rejected)) = gate.admit(&orders, token(6)) else { panic!() };
/// assert_eq!((rejected.found, rejected.kept), (token(6), token(7)));
/// ```
#[derive(Debug)]
pub struct Gate {
    kept: Mutex<KeptTokens>,
}

impl Default for Gate {
    fn default() -> Self {
        Self::keeping(RESOURCES_MAX)
    }
}

impl Gate {
    /// A gate that keeps at most this many resources.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, Gate, ResourceName};
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// let gate = Gate::keeping(1);
    /// gate.admit(&orders, token)?;
    /// assert!(gate.admit(&ResourceName::parse("billing")?, token).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn keeping(resources_max: usize) -> Self {
        Self { kept: Mutex::new(KeptTokens::new(resources_max)) }
    }

    /// Compares the token with the kept one, and keeps it if it is larger, in one step.
    ///
    /// # Errors
    /// [`AdmitError::Rejected`] if the token is smaller than the kept one, and [`AdmitError::Full`] if the resource
    /// is new and the gate is full.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{Admitted, FencingToken, Gate, ResourceName};
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// let gate = Gate::default();
    /// assert_eq!(gate.admit(&orders, token)?, Admitted::Newer);
    /// assert_eq!(gate.kept_of(&orders), Some(token));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn admit(&self, resource: &ResourceName, token: FencingToken) -> Result<Admitted, AdmitError> {
        let mut kept = self.kept();
        match kept.weigh(resource, token) {
            Verdict::Older(rejected) => Err(rejected.into()),
            Verdict::Equal => Ok(Admitted::Equal),
            Verdict::Newer => {
                kept.keep(resource, token)?;
                Ok(Admitted::Newer)
            }
        }
    }

    /// The kept token of a resource; without one, the floor, if there is a floor.
    pub fn kept_of(&self, resource: &ResourceName) -> Option<FencingToken> {
        self.kept().of(resource)
    }

    /// Refuses tokens below `floor` for every resource from now on, and forgets the kept tokens up to it.
    ///
    /// Any floor is safe, because tokens grow over all resources of a cluster: a token that was rejected before is
    /// below the floor too. But a floor that is too high also rejects current holders with older leases. So use a token
    /// that was granted longer ago than the policy's total hold limit (24 h by default). That limit doesn't cover
    /// keys of other protocols or the epoch of overlapping readers, so stay below those that are still held.
    ///
    /// Returns how many resources were forgotten. A floor below the present one changes nothing.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, Gate, ResourceName};
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// let gate = Gate::default();
    /// gate.admit(&orders, token)?;
    /// gate.raise_floor(FencingToken::presented(100)?);
    /// assert_eq!(gate.resources(), 0);
    /// assert!(gate.admit(&orders, token).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn raise_floor(&self, floor: FencingToken) -> usize {
        self.kept().raise_floor(floor)
    }

    /// How many resources are kept.
    pub fn resources(&self) -> usize {
        self.kept().len()
    }

    fn kept(&self) -> MutexGuard<'_, KeptTokens> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    pub(crate) fn name(text: &str) -> ResourceName {
        ResourceName::parse(text).unwrap()
    }

    pub(crate) fn token(number: u64) -> FencingToken {
        FencingToken::presented(number).unwrap()
    }

    /// Guarantee S9: once a token was admitted, no smaller one is.
    #[test]
    fn equal_passes_larger_moves_it_up_and_smaller_is_rejected_with_both_numbers() {
        let gate = Gate::default();
        assert_eq!(gate.kept_of(&name("r")), None);
        assert_eq!(gate.admit(&name("r"), token(5)), Ok(Admitted::Newer));
        assert_eq!(gate.admit(&name("r"), token(5)), Ok(Admitted::Equal));
        assert_eq!(gate.admit(&name("r"), token(9)), Ok(Admitted::Newer));
        let late = gate.admit(&name("r"), token(8)).unwrap_err();
        assert_eq!(late, Rejected { resource: name("r"), found: token(8), kept: token(9) }.into());
        assert!(late.to_string().starts_with("fencing token 8 for r is rejected: 9 was admitted"), "{late}");
        assert_eq!(gate.admit(&name("R"), token(1)), Ok(Admitted::Newer), "another resource");
    }

    /// Comparing and keeping a token are one step, so S9 (no smaller token after a larger one) holds with concurrent callers too.
    #[test]
    fn after_a_token_was_admitted_no_smaller_one_is_however_many_come_at_once() {
        let gate = Gate::default();
        let highest = AtomicU64::new(0);
        std::thread::scope(|scope| {
            for first in 1..=8 {
                let (gate, highest) = (&gate, &highest);
                scope.spawn(move || {
                    for number in (first..4_000).step_by(8) {
                        let before = highest.load(Ordering::SeqCst);
                        if gate.admit(&name("r"), token(number)).is_ok() {
                            assert!(number >= before, "{number} was admitted after {before}");
                            highest.fetch_max(number, Ordering::SeqCst);
                        }
                    }
                });
            }
        });
        assert_eq!(gate.kept_of(&name("r")), Some(token(3_999)));
    }

    #[test]
    fn a_full_gate_refuses_new_resources_and_goes_on_with_those_it_keeps() {
        let gate = Gate::keeping(2);
        gate.admit(&name("a"), token(1)).unwrap();
        gate.admit(&name("b"), token(2)).unwrap();
        let full = gate.admit(&name("c"), token(3)).unwrap_err();
        assert_eq!(full, AdmitError::Full { resources_max: 2 });
        assert!(full.to_string().contains("raise the floor"), "{full}");
        assert_eq!(gate.admit(&name("a"), token(4)), Ok(Admitted::Newer));
        assert!(matches!(gate.admit(&name("a"), token(3)), Err(AdmitError::Rejected(_))));
    }

    /// A forgotten token can't come back, because it is below the floor.
    #[test]
    fn a_floor_makes_room_and_lets_no_older_token_in() {
        let gate = Gate::keeping(2);
        gate.admit(&name("a"), token(10)).unwrap();
        gate.admit(&name("b"), token(20)).unwrap();
        assert_eq!(gate.raise_floor(token(15)), 1);
        assert_eq!(gate.resources(), 1);
        for resource in ["a", "c"] {
            let late = gate.admit(&name(resource), token(14)).unwrap_err();
            let kept = token(15);
            assert_eq!(late, Rejected { resource: name(resource), found: token(14), kept }.into());
        }
        assert_eq!(gate.admit(&name("b"), token(20)), Ok(Admitted::Equal), "kept above the floor");
        assert_eq!(gate.admit(&name("a"), token(15)), Ok(Admitted::Equal), "the floor itself passes");
        assert_eq!(gate.raise_floor(token(9)), 0, "a floor never sinks");
        assert_eq!(gate.kept_of(&name("c")), Some(token(15)));
        assert_eq!(gate.admit(&name("c"), token(16)), Ok(Admitted::Newer));
    }
}
