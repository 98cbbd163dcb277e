//! Random histories: steps that are resolved into commands against what is known when they run.

use kunci_core::LockTable;
use kunci_types::{ClusterPolicy, ClusterTime, LockMode, LockSet, Permits, ResourceName};
use proptest::prelude::*;

/// Entries: when each is, its steps, and whether the table is restored from a snapshot before it.
pub(crate) type History = Vec<(Time, Vec<Step>, bool)>;

/// A command whose lease ids, tokens and calls are picked from those that are known when it runs.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Acquire(Whose, Asked),
    Renew(Vec<(Shown, Option<u64>)>),
    Release(Shown, Option<u64>),
    Cancel {
        whose: Whose,
        resource: usize,
    },
    Detach {
        whose: Whose,
        back: u64,
        is_answered: bool,
    },
    Abandon {
        whose: Whose,
        back: u64,
    },
    /// With `true` it waits for the holder, where the feature level allows that.
    Force(Shown, bool),
    Transfer {
        shown: Shown,
        to: usize,
        ttl: Option<u64>,
    },
    TransferAgain {
        change: usize,
    },
    Close {
        which: usize,
        ms: Option<u64>,
    },
    Open {
        which: usize,
    },
    OpenResource(usize),
    TakeOver,
    Policy {
        preset: usize,
        stale: bool,
    },
    Raise {
        by: u64,
    },
    Level(u32),
    /// Moves the time of day by this much.
    Clock(i64),
}

/// Which request a step is about.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Whose {
    /// The first that hasn't called yet.
    Next,
    /// The request this many places before the newest one.
    Recent(usize),
    /// The waiter this many places after the oldest one.
    Waiter(usize),
    /// That of the newest lease.
    Holder,
}

/// The arguments of an acquire.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) locks: LockSet,
    pub(crate) ttl: Option<u64>,
    pub(crate) wait: u64,
    pub(crate) delay: u64,
    pub(crate) meta: bool,
    pub(crate) server: bool,
    /// Selects the arguments, if any, in which a retry differs from the request's first call.
    pub(crate) change: u8,
}

/// The proof that a caller shows: the lease `pick` places before the newest, as its id or as owner and token. It usually names
/// one of that lease's resources.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shown {
    pub(super) pick: usize,
    pub(super) may_have_ended: bool,
    pub(super) resource: usize,
    pub(super) form: u8,
}

#[derive(Clone, Debug)]
pub(crate) enum Time {
    Plus(u64),
    NextDeadline { early: u64 },
    Back(u64),
}

/// By how much a reading differs from the time of day that the table knows.
pub(super) const CLOCK_STEPS: [i64; 8] = [0, 250, 251, 2_000, 20_000, -1, -5_000, -5_001];
const RESOURCES: [&str; 3] = ["a/1", "a/2", "b"];

pub(crate) fn histories() -> impl Strategy<Value = History> {
    prop::collection::vec((times(), prop::collection::vec(steps(), 0..6), rarely(20)), 1..60)
}

/// One of these values; the more often it is among them, the more likely.
fn among<T: Clone + std::fmt::Debug + 'static>(values: &[T]) -> impl Strategy<Value = T> + use<T> {
    prop::sample::select(values.to_vec())
}

/// Shared requests mostly use one resource and permits another, so that few are refused for an incompatible mode.
fn locks() -> impl Strategy<Value = LockSet> {
    let permits = |count, total| LockMode::Permits(Permits::new(count, total).unwrap());
    let several = |numbers: Vec<usize>| LockSet::several(numbers.into_iter().map(name).collect()).unwrap();
    let any = |(numbers, roll): (Vec<usize>, u64)| {
        LockSet::any(numbers.iter().copied().map(name).collect(), 1 + roll % numbers.len() as u64).unwrap()
    };
    let modes = among(&[LockMode::Shared, permits(1, 2), permits(1, 4)]);
    prop_oneof![
        4 => (0..3_usize).prop_map(|number| name(number).into()),
        5 => Just(LockSet::one(name(0), LockMode::Shared)),
        4 => among(&[1, 1, 2, 3]).prop_map(move |count| LockSet::one(name(1), permits(count, 4))),
        1 => (0..3_usize, modes).prop_map(|(number, mode)| LockSet::one(name(number), mode)),
        4 => among(&[vec![0, 1], vec![0, 2], vec![1, 2], vec![0, 1, 2]]).prop_map(several),
        4 => (among(&[vec![0], vec![0, 1], vec![0, 2], vec![1, 2], vec![0, 1, 2], vec![0, 1, 2]]), 0..6_u64).prop_map(any),
    ]
}

fn asked() -> impl Strategy<Value = Asked> {
    let ttl = prop_oneof![
        24 => among(&[None, Some(1_000), Some(2_000), Some(5_000), Some(5_000)]),
        1 => among(&[Some(0), Some(3_600_001), Some(u64::MAX)]),
    ];
    let wait = prop_oneof![40 => among(&[0, 1_000, 5_000, 60_000]), 1 => Just(u64::MAX)];
    let delay = prop_oneof![40 => among(&[0, 0, 2_000]), 1 => Just(60_001)];
    (locks(), ttl, wait, delay, rarely(10), rarely(4), 0..16_u8).prop_map(
        |(locks, ttl, wait, delay, meta, server, change)| Asked {
            locks,
            ttl,
            wait,
            delay,
            meta,
            server,
            change,
        },
    )
}

fn whose() -> impl Strategy<Value = Whose> {
    prop_oneof![
        1 => Just(Whose::Next),
        3 => (0..12_usize).prop_map(Whose::Recent),
        6 => (0..3_usize).prop_map(Whose::Waiter),
        2 => Just(Whose::Holder),
    ]
}

fn shown() -> impl Strategy<Value = Shown> {
    (0..4_usize, rarely(4), 0..24_usize, 0..6_u8).prop_map(|(pick, may_have_ended, resource, form)| Shown {
        pick,
        may_have_ended,
        resource,
        form,
    })
}

pub(crate) fn steps() -> impl Strategy<Value = Step> {
    let ttl = || among(&[None, None, None, None, Some(1_000), Some(5_000), Some(10_000), Some(1)]);
    let closing = prop::option::weighted(0.4, among(&[0, 1_000, 5_000, 10_000, 30_000, u64::MAX]));
    let closure = among(&[None, Some(0), Some(1_000), Some(2_000), Some(5_000)]);
    let back = || among(&[0, 0, 0, 1]);
    prop_oneof![
        28 => asked().prop_map(|asked| Step::Acquire(Whose::Next, asked)),
        8 => (whose(), asked()).prop_map(|(whose, asked)| Step::Acquire(whose, asked)),
        5 => prop::collection::vec((shown(), ttl()), 1..4).prop_map(Step::Renew),
        12 => (shown(), closing).prop_map(|(shown, ms)| Step::Release(shown, ms)),
        4 => (whose(), 0..24_usize).prop_map(|(whose, resource)| Step::Cancel { whose, resource }),
        6 => (whose(), back(), rarely(2)).prop_map(|(whose, back, is_answered)| Step::Detach { whose, back, is_answered }),
        3 => (whose(), back()).prop_map(|(whose, back)| Step::Abandon { whose, back }),
        3 => (shown(), proptest::bool::weighted(0.6)).prop_map(|(shown, waits)| Step::Force(shown, waits)),
        5 => (shown(), 0..4_usize, ttl()).prop_map(|(shown, to, ttl)| Step::Transfer { shown, to, ttl }),
        3 => (0..10_usize).prop_map(|change| Step::TransferAgain { change }),
        3 => (0..5_usize, closure).prop_map(|(which, ms)| Step::Close { which, ms }),
        3 => (0..5_usize).prop_map(|which| Step::Open { which }),
        2 => (0..24_usize).prop_map(Step::OpenResource),
        2 => Just(Step::TakeOver),
        4 => (0..9_usize, rarely(8)).prop_map(|(preset, stale)| Step::Policy { preset, stale }),
        1 => prop_oneof![0..50_u64, Just(1 << 53)].prop_map(|by| Step::Raise { by }),
        3 => among(&[0, 1, 2, 8, 9, 9, 10, 10]).prop_map(Step::Level),
        3 => among(&CLOCK_STEPS).prop_map(Step::Clock),
    ]
}

fn times() -> impl Strategy<Value = Time> {
    prop_oneof![
        20 => among(&[0, 0, 1, 500, 500, 1_000, 2_000]).prop_map(Time::Plus),
        2 => among(&[10_000, 10_000, 60_000, 130_000]).prop_map(Time::Plus),
        8 => (0..2_u64).prop_map(|early| Time::NextDeadline { early }),
        2 => (0..5_000_u64).prop_map(Time::Back),
    ]
}

pub(crate) fn name(number: usize) -> ResourceName {
    ResourceName::parse(RESOURCES[number]).unwrap()
}

pub(super) fn policy(preset: usize) -> ClusterPolicy {
    let default = ClusterPolicy::default();
    let small = ClusterPolicy { ttl_ms_max: 5_000, ttl_ms_default: 4_000, ..default.clone() };
    match preset {
        0 => default,
        1 => {
            ClusterPolicy { total_hold_ms_max: 7_000, retry_window_ms: 10_000, close_ms_max: 5_000, ..small }
        }
        2 => ClusterPolicy {
            waiters_per_resource_max: 2,
            waiters_per_namespace_max: 3,
            waiters_max: 6,
            waiters_per_caller_max: 2,
            ..default
        },
        3 => {
            ClusterPolicy { leases_per_namespace_max: 1, leases_max: 2, leases_per_caller_max: 1, ..default }
        }
        4 => ClusterPolicy { leases_max: 5, state_bytes_max: 7_000, leases_per_caller_max: 2, ..default },
        5 => ClusterPolicy { holders_per_resource_max: 1, ..default },
        6 => ClusterPolicy { holders_per_resource_max: 2, ..default },
        7 => ClusterPolicy { owner_token_proof: false, ..default },
        _ => ClusterPolicy { ttl_ms_min: 0, ..default },
    }
}

/// True once in `odds`.
pub(crate) fn rarely(odds: u32) -> impl Strategy<Value = bool> + Clone {
    (0..odds).prop_map(|roll| roll == 0)
}

pub(crate) fn now(time: &Time, table: &LockTable) -> ClusterTime {
    let at = match time {
        Time::Plus(ms) => table.now().as_ms() + ms,
        Time::Back(ms) => table.now().as_ms().saturating_sub(*ms),
        Time::NextDeadline { early } => {
            table.next_deadline().unwrap_or(table.now()).as_ms().saturating_sub(*early)
        }
    };
    ClusterTime::from_ms(at)
}
