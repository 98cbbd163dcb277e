//! The rare code paths that a history can take. The model records those that it takes, because matching the table proves
//! nothing about a path that no history took.

use super::Reference;

macro_rules! paths {
    ($($path:ident),+ $(,)?) => {
        /// A rare path of a history. Each `After…` is a grant to a waiter, named for what made the grant possible.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Path { $($path),+ }

        impl Path {
            pub(crate) const ALL: &[Self] = &[$(Self::$path),+];
        }
    };
}

paths! {
    AfterLease, AfterDelay, AfterWait, AfterDetach, AfterReturn, AfterOpen, AfterClosureEnded, AfterResourceOpened,
    AfterMoreHolders, AfterReturnPeriod, SecondHead,

    TooFewPermits, TooManyHolders, FitsBehindWaiter, OtherModeHeld, OtherModeWaits, EpochOutlivesItsLease,
    NewRunBesideDelay, WaiterOverLeaseLimit, OverBytes, OverBytesBesideDelay,

    TryClosed, TryDelayed, TryWaitersAhead,

    SeveralHandedOn, SeveralNotFirstEverywhere, SeveralTimedOutInHandOff, SeveralByLaterResource, SeveralOverLimit,
    SeveralGraced, SeveralCancelledBeforehand, DelayOfSeveral,

    PoolHandedOn, PoolKeepsMember, PoolPassesClosed, PoolBesideWaiter, PoolRepeated, PoolCancelledByOtherMember,

    TransferOfSeveral, TransferBesideOthers, TransferPastQueue, TransferAtHoldLimit, TransferRepeated,
    TransferRepeatedLate, TransferReused, TransferClosed, TransferOverLimit,

    StaysClosed, HeldLongEnough, CloseOutOfPolicy, ClosedCountsAsLease, ClosureReplaced, ClosureIdTaken,

    ClosingEndsByDay, ClosingCountsOutage,

    RenewedUnderOtherLimit, ForcedWaits, ForcedLetsGo,
}

impl Reference {
    pub(super) fn reach(&self, path: Path) {
        self.reached.borrow_mut().insert(path);
    }

    pub(super) fn reach_if(&self, is_taken: bool, path: Path) {
        if is_taken {
            self.reach(path);
        }
    }
}
