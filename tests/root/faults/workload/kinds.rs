//! Chooses the kind of lock for each job of a workload, and counts how often each kind really occurred.

use super::Names;
use kunci_oracle::{AskedMode, Operation, ParsedAnswer, Random, RecordedCall};
use std::collections::BTreeSet;

/// The total of permits: few enough that requests have to wait, and enough for any two requests together.
const PERMITS: u64 = 4;

/// Which kinds of locks the clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kinds {
    /// Single exclusive locks.
    Exclusive,
    /// Also shared locks, permits, several locks at once, transfers, maintenance blocks, and releases that keep a lock blocked.
    All,
}

/// The resources and the mode that one job asks for.
pub(super) struct Wanted {
    pub(super) resource: String,
    pub(super) also: Vec<String>,
    pub(super) mode: AskedMode,
}

impl Kinds {
    /// The next job. Odd resources are mostly shared and even ones mostly have permits, or half of the requests would be
    /// refused for their mode; exclusive requests come to both.
    pub(super) fn draw(self, names: Names, random: &mut Random) -> Wanted {
        let number = random.between(1, names.count);
        let plain = Wanted { resource: names.of(number), also: Vec::new(), mode: AskedMode::Exclusive };
        if self == Self::Exclusive {
            return plain;
        }
        match random.between(0, 99) {
            0..15 => plain,
            15..27 => {
                // Adds the next resources, wrapping around. Clients that acquired such sets one lock at a time would deadlock.
                let next = (0..random.between(1, 2)).map(|step| (number + step) % names.count + 1);
                Wanted { also: next.map(|number| names.of(number)).collect(), ..plain }
            }
            27..30 => Wanted { mode: AskedMode::Permits { count: 1, of: PERMITS + 1 }, ..plain },
            _ if number % 2 == 1 => Wanted { mode: AskedMode::Shared, ..plain },
            _ => Wanted { mode: AskedMode::Permits { count: random.between(1, 2), of: PERMITS }, ..plain },
        }
    }
}

/// How often each kind has happened, by what the cluster answered.
#[derive(Debug, Default)]
pub(crate) struct Happened {
    shared_beside_another: u64,
    permits_beside_another: u64,
    several_at_once: u64,
    transfers: u64,
    releases_that_close: u64,
    refused_as_closed: u64,
}

impl Happened {
    /// Counts in a history. A grant that was answered twice counts once.
    pub(crate) fn count(calls: &[RecordedCall]) -> Self {
        let (mut all, mut tokens) = (Self::default(), BTreeSet::new());
        for call in calls {
            let Some(Ok(parsed)) = call.answer().map(|answer| ParsedAnswer::read(&call.op, answer)) else {
                continue;
            };
            match (&call.op, parsed) {
                (_, ParsedAnswer::Granted { token, .. }) if !tokens.insert(token) => {}
                (Operation::Acquire { mode, also, .. }, ParsedAnswer::Granted { token, epoch, .. }) => {
                    match mode {
                        AskedMode::Exclusive => all.several_at_once += u64::from(!also.is_empty()),
                        AskedMode::Shared => all.shared_beside_another += u64::from(epoch < token),
                        AskedMode::Permits { .. } => all.permits_beside_another += u64::from(epoch < token),
                    }
                }
                (Operation::Transfer { .. }, ParsedAnswer::Granted { .. }) => all.transfers += 1,
                (Operation::Release { close_ms: 1.., .. }, ParsedAnswer::Released { already: false }) => {
                    all.releases_that_close += 1;
                }
                (_, ParsedAnswer::Refused(refused)) if refused.code == "closed" => all.refused_as_closed += 1,
                _ => {}
            }
        }
        all
    }

    /// The count of the rarest kind.
    pub(crate) fn least(&self) -> u64 {
        let counts = [
            self.shared_beside_another,
            self.permits_beside_another,
            self.several_at_once,
            self.transfers,
            self.releases_that_close,
            self.refused_as_closed,
        ];
        counts.into_iter().min().unwrap_or_default()
    }
}
