//! One client that acquires and releases names of its own without pause, to see when the cluster serves.

use crate::client::{Caller, new_caller};
use crate::testbed::Testbed;
use kunci_oracle::{AskedMode, History, Operation, ParsedAnswer, RecordedOutcome};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// The prober's name in histories.
const NAME: u64 = 900;
/// If a node doesn't answer within this time, the prober moves to the next one.
const TIMEOUT: Duration = Duration::from_millis(250);

/// Runs until it is dropped.
pub(crate) struct Prober {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Prober {
    pub(crate) fn start(testbed: &Testbed, history: &History) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (addresses, history, stopping) = (testbed.addresses(), history.clone(), Arc::clone(&stop));
        let thread = testbed.begin_inside(move || async move {
            let mut caller = new_caller(NAME, &addresses, &history).with_timeout(TIMEOUT);
            for turn in 0_u64.. {
                if stopping.load(Ordering::Relaxed) {
                    return;
                }
                probe(&mut caller, turn).await;
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

async fn probe(caller: &mut Caller, turn: u64) {
    let resource = format!("probe/{turn}");
    let request = format!("probe-{turn}");
    let acquire = Operation::Acquire {
        resource: resource.clone(),
        also: Vec::new(),
        mode: AskedMode::Exclusive,
        owner: "prober".to_owned(),
        request,
        ttl_ms: 1_000,
        wait_ms: 0,
        delay_ms: 0,
    };
    if let RecordedOutcome::Answer(answer) = caller.once(&acquire).await
        && let Ok(ParsedAnswer::Granted { lease, .. }) = ParsedAnswer::read(&acquire, &answer)
    {
        caller.once(&Operation::Release { resource, lease, close_ms: 0 }).await;
        // Often enough to see a gap of a few milliseconds, and not a load of its own.
        tokio::time::sleep(Duration::from_millis(5)).await;
        return;
    }
    tokio::time::sleep(Duration::from_millis(10)).await;
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}
