//! The phases of a history. Each favours other commands, and so reaches states that an even mix would miss.

use super::kinds::CommandKind;
use super::random::RandomValues;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HistoryPhase {
    /// The clusters stay as they are, and any command may be left out or favoured.
    Mixed,
    /// A lone quorum cluster imports.
    Imports,
    /// A priority cluster splits and merges.
    Splits,
    /// Cells move the leases of sessions back and forth, and no etcd or ZooKeeper client holds a move up.
    Moves,
    /// Cells are lost, restored and removed while they move names.
    Losses,
}

impl HistoryPhase {
    pub(super) fn draw(random: &RandomValues) -> Self {
        random.one_of([
            Self::Mixed,
            Self::Mixed,
            Self::Imports,
            Self::Splits,
            Self::Moves,
            Self::Moves,
            Self::Moves,
            Self::Losses,
            Self::Losses,
        ])
    }

    pub(super) const fn has_cells(self) -> bool {
        matches!(self, Self::Moves | Self::Losses)
    }

    /// How often the phase draws each kind.
    pub(super) fn weights(self, random: &RandomValues) -> Vec<(CommandKind, u64)> {
        use CommandKind as Kind;
        let factor = |kind| match (self, kind) {
            (
                Self::Moves,
                Kind::KeepEtcdSession
                | Kind::KeepTreeSession
                | Kind::BeginEtcdSession
                | Kind::BeginTreeSession,
            ) => 0,
            (
                Self::Moves,
                Kind::BeginSession
                | Kind::Close
                | Kind::AbortMove
                | Kind::Leave
                | Kind::Forget
                | Kind::Rejoin,
            ) => 1,
            (Self::Moves, Kind::KeepSession | Kind::Acquire | Kind::RaiseFeatureLevel) => 3,
            (Self::Moves | Self::Losses, Kind::AddCell | Kind::OpenClosure) => 10,
            (Self::Moves | Self::Losses, Kind::BeginMove | Kind::Drain | Kind::Seal) => 4,
            (Self::Moves | Self::Losses, Kind::BeginImport) => 0,
            (Self::Moves | Self::Losses, Kind::AbortImport) => 10,
            (
                Self::Imports,
                Kind::BeginImport | Kind::CopyImport | Kind::FinishImport | Kind::AbortImport,
            ) => 3,
            _ if Kind::FINISHING.contains(&kind) => 1,
            _ => random.one_of([0, 1, 1, 1, 1, 1, 3, 3]),
        };
        Kind::ALL.iter().map(|kind| (*kind, kind.weight() * factor(*kind))).collect()
    }

    /// One step in so many loses a cluster.
    pub(super) const fn loss_one_in(self) -> u64 {
        match self {
            Self::Losses => 80,
            Self::Mixed | Self::Imports | Self::Splits => 200,
            Self::Moves => 2_000,
        }
    }

    /// The time between two steps. A lease must outlast two moves.
    pub(super) fn pause_ms(self, random: &RandomValues) -> u64 {
        let ms = random.one_of([0, 0, 0, 0, 1, 50, 100, 500]) * if random.one_in(50) { 20 } else { 1 };
        if self == Self::Moves { ms / 4 } else { ms }
    }
}
