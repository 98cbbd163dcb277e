//! Records when the machine stalled. The witness is a thread that only sleeps, so no holder and no node can hold it up.

use super::reports::monotonic_now;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(10);
/// A sleep of one tick that takes this long is a stall.
const STALL_MIN: Duration = Duration::from_millis(50);

/// The times in which the witness got no processor. They don't overlap.
#[derive(Clone, Default)]
pub(super) struct MachineStalls(pub(super) Vec<Range<Duration>>);

impl MachineStalls {
    /// The length of `span` without its stalls.
    pub(super) fn running_time(&self, span: Range<Duration>) -> Duration {
        let inside =
            |stall: &Range<Duration>| stall.end.min(span.end).saturating_sub(stall.start.max(span.start));
        span.end.saturating_sub(span.start).saturating_sub(self.0.iter().map(inside).sum())
    }
}

#[derive(Clone)]
struct WitnessNotes {
    woke_at: Duration,
    stalls: MachineStalls,
}

impl WitnessNotes {
    fn wake(&mut self) {
        let now = monotonic_now();
        if now >= self.woke_at + STALL_MIN {
            self.stalls.0.push(self.woke_at + TICK..now);
        }
        self.woke_at = now;
    }
}

/// Dropping it ends its thread.
pub(super) struct StallWitness(Arc<Mutex<WitnessNotes>>);

impl StallWitness {
    pub(super) fn start() -> Self {
        let notes =
            Arc::new(Mutex::new(WitnessNotes { woke_at: monotonic_now(), stalls: MachineStalls::default() }));
        let shared = Arc::downgrade(&notes);
        std::thread::spawn(move || {
            while let Some(notes) = shared.upgrade() {
                std::thread::sleep(TICK);
                notes.lock().unwrap_or_else(PoisonError::into_inner).wake();
            }
        });
        Self(notes)
    }

    /// All stalls so far, including one from which the witness hasn't woken yet.
    pub(super) fn stalls(&self) -> MachineStalls {
        let mut notes = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        notes.wake();
        notes.stalls
    }
}
