//! Takes all workers of a run through its phases, and reports the progress once a second.

use crate::caller::BenchContext;
use crate::error::BenchError;
use crate::plan::Plan;
use crate::progress::{Phase, Progress};
use crate::recorder::Recorder;
use crate::timeline::Timeline;
use crate::worker::{Worker, run_worker};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// Called once a second with the progress.
pub(crate) type OnProgress<'a> = &'a mut (dyn FnMut(&Progress) + Send);

const EVERY: Duration = Duration::from_secs(1);

/// The shared parts that workers need to run.
pub(crate) struct Phases<'a> {
    pub(crate) plan: Plan,
    pub(crate) common: Arc<BenchContext>,
    pub(crate) tell: OnProgress<'a>,
}

/// A run that is over.
#[derive(Debug)]
pub(crate) struct FinishedRun {
    pub(crate) timeline: Arc<Timeline>,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) left_behind: u64,
}

impl Phases<'_> {
    /// Prepares the workers, runs them, and releases their locks.
    pub(crate) async fn run<P: Worker>(&mut self, workers: Vec<P>) -> Result<FinishedRun, BenchError> {
        let mut preparing = JoinSet::new();
        for mut worker in workers {
            preparing.spawn(async move {
                let prepared = worker.prepare().await;
                (worker, prepared)
            });
        }
        let prepared = self.all(preparing, |elapsed, _| quiet(Phase::Preparing, elapsed)).await;
        let (workers, prepared): (Vec<P>, Vec<_>) = prepared.into_iter().unzip();
        if let Some(failed) = prepared.into_iter().find_map(Result::err) {
            self.give_back(workers).await;
            return Err(BenchError::Prepare(failed.detail));
        }
        let timeline = Timeline::begin(self.common.clock.clone(), &self.plan, self.common.stop.clone());
        let recorder =
            Recorder::new(timeline.clone()).map_err(|error| BenchError::Begin(error.to_string()))?;
        let recorder = Arc::new(recorder);
        let workers = self.measure(workers, &timeline, &recorder).await;
        let left_behind = self.give_back(workers).await;
        Ok(FinishedRun { timeline, recorder, left_behind })
    }

    async fn measure<P: Worker>(
        &mut self,
        workers: Vec<P>,
        timeline: &Arc<Timeline>,
        recorder: &Arc<Recorder>,
    ) -> Vec<P> {
        let mut running = JoinSet::new();
        for mut worker in workers {
            let (recorder, mut turns) = (recorder.clone(), timeline.turns());
            running.spawn(async move {
                run_worker(&mut worker, &recorder, &mut turns).await;
                worker
            });
        }
        let progress = |_, since_last| progress(timeline, recorder, since_last);
        tokio::join!(self.all(running, progress), timeline.end()).0
    }

    /// Releases the workers' locks, and returns how many couldn't be released.
    async fn give_back<P: Worker>(&mut self, workers: Vec<P>) -> u64 {
        let giving_back: JoinSet<u64> = workers.into_iter().map(Worker::give_back).collect();
        self.all(giving_back, |elapsed, _| quiet(Phase::GivingBack, elapsed)).await.into_iter().sum()
    }

    /// Waits for all tasks, and reports progress meanwhile. `progress` gets the time since the start and since its last
    /// call.
    async fn all<T: 'static>(
        &mut self,
        mut tasks: JoinSet<T>,
        progress: impl Fn(Duration, Duration) -> Progress,
    ) -> Vec<T> {
        let began_at = Instant::now();
        let mut last_reported_at = began_at;
        let mut ticks = interval_at(began_at + EVERY, EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut done = Vec::with_capacity(tasks.len());
        loop {
            tokio::select! {
                biased;
                now = ticks.tick() => {
                    (self.tell)(&progress(now.duration_since(began_at), now.duration_since(last_reported_at)));
                    last_reported_at = now;
                }
                task = tasks.join_next() => match task {
                    Some(Ok(value)) => done.push(value),
                    // No task is ever cancelled, so an error is a panic, and this program panics too.
                    Some(Err(error)) => if let Ok(panic) = error.try_into_panic() {
                        std::panic::resume_unwind(panic);
                    },
                    None => return done,
                },
            }
        }
    }
}

/// The progress of a phase that measures nothing.
fn quiet(phase: Phase, elapsed: Duration) -> Progress {
    let (p50, p99) = (Duration::ZERO, Duration::ZERO);
    Progress { phase, elapsed, per_second: 0.0, errors: 0, p50, p99, late: None }
}

fn progress(timeline: &Timeline, recorder: &Recorder, since_last: Duration) -> Progress {
    let (now, recent_figures) = (timeline.now(), recorder.recent_figures());
    let (phase, since) = if let Some(ended_at) = timeline.ended_at() {
        (Phase::Ending, ended_at)
    } else if now < timeline.counted_from() {
        (Phase::WarmingUp, timeline.began_at())
    } else {
        (Phase::Measuring, timeline.counted_from())
    };
    Progress {
        phase,
        elapsed: now.since(since),
        // The conversion to `f64` is exact, because there are fewer than 2^53 operations.
        per_second: recent_figures.operations as f64 / since_last.as_secs_f64().max(0.001),
        errors: recent_figures.errors,
        p50: recent_figures.p50,
        p99: recent_figures.p99,
        late: timeline.overload().map(|overload| overload.late),
    }
}
