//! A simulated process, with its state, its tasks and its clocks.
//!
//! The simulator cuts off disk and network before it kills a process, so that destructors of its tasks have no
//! effect outside.

pub(crate) mod current;
pub(crate) mod task;

use crate::clock::{ClockKind, ClockState, Clocks};
use crate::host::Host;
use crate::moment::Moment;
use crate::system_clocks::system_wall_now;
use current::Scope;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, SystemTime};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::Instant;

const RUNS: u8 = 0;
const STANDS_STILL: u8 = 1;
const KILLED: u8 = 2;

/// The process was killed before the future was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Killed;

impl fmt::Display for Killed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the process was killed")
    }
}

impl std::error::Error for Killed {}

/// A simulated process: its tasks, and the tasks that they start, run only while it runs.
///
/// All processes of a simulation are on one thread, in one tokio runtime with a paused clock.
#[derive(Clone)]
pub struct Process {
    inner: Arc<ProcessState>,
}

struct ProcessState {
    name: String,
    host: Host,
    made: Instant,
    life: AtomicU8,
    tasks: Mutex<Tasks>,
    clocks: Mutex<Clocks>,
    all_ended: Notify,
}

#[derive(Default)]
struct Tasks {
    /// Keys grow in the order in which tasks are started. At a kill the tasks end in that order.
    alive: BTreeMap<u64, Option<AbortHandle>>,
    admitted: u64,
    /// Wakers of the tasks that were woken during the pause, in that order; the resume wakes them.
    parked: Vec<Waker>,
    /// How often the process was paused.
    pauses: u64,
    has_panicked: bool,
}

/// The place of a task that waits for the resume: the number of the pause, and the index in `parked`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Parked {
    pause: u64,
    place: usize,
}

impl Process {
    /// A running process without tasks, of which only the tasks and the clocks are simulated.
    pub fn new(name: impl Into<String>) -> Self {
        Host::default().start(name)
    }

    pub(crate) fn on(host: Host, name: String) -> Self {
        current::simulate();
        let made = Instant::now();
        let inner = ProcessState {
            name,
            host,
            made,
            life: AtomicU8::new(RUNS),
            tasks: Mutex::default(),
            clocks: Mutex::new(Clocks::start(made, system_wall_now())),
            all_ended: Notify::new(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The simulated process that the caller belongs to; `None` in the real one.
    pub fn current() -> Option<Self> {
        current::current()
    }

    /// The name that it was created with.
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Starts a task in it. In a killed process the future is dropped without being polled.
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        task::spawn_as(Some(self.clone()), Box::pin(future))
    }

    /// Runs a future in it, as a task that ends when this call is dropped.
    ///
    /// # Errors
    /// [`Killed`] if the process is killed before the future is done, or the future panics, which kills its
    /// process.
    pub async fn run<F>(&self, future: F) -> Result<F::Output, Killed>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let mut task = AbortOnDrop(self.spawn(future));
        (&mut task.0).await.map_err(|_| Killed)
    }

    /// Runs `work` at once as a part of this process, whether the process runs or not; for example to create something
    /// that reads its clocks.
    pub fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        let mut process = Some(self.clone());
        let _scope = Scope::enter(&mut process);
        work()
    }

    /// Stops it as SIGSTOP would: none of its tasks is polled until the resume, while its clocks and the simulation
    /// go on. A task that is being polled runs to its next wait.
    pub fn pause(&self) {
        let mut tasks = self.tasks();
        if self.inner.life.load(Ordering::Relaxed) == RUNS {
            tasks.pauses += 1;
            self.inner.life.store(STANDS_STILL, Ordering::Relaxed);
        }
    }

    /// Stops it as the suspend of its machine would: a pause during which only its boot clock and its wall clock go on.
    pub fn suspend(&self) {
        self.pause();
        self.clocks().set_state(Instant::now(), ClockState::Suspended);
    }

    /// Stops it as a hypervisor would: a pause during which all its clocks stand still, the boot clock too. At the resume
    /// only the wall clock catches up, in one step.
    pub fn freeze(&self) {
        self.pause();
        self.clocks().set_state(Instant::now(), ClockState::Frozen);
    }

    /// Ends a pause, suspend or freeze. Tasks that were woken meanwhile run in the order in which they were woken.
    pub fn resume(&self) {
        self.clocks().set_state(Instant::now(), ClockState::Runs);
        let parked = {
            let mut tasks = self.tasks();
            if self.inner.life.load(Ordering::Relaxed) == STANDS_STILL {
                self.inner.life.store(RUNS, Ordering::Relaxed);
            }
            std::mem::take(&mut tasks.parked)
        };
        parked.into_iter().for_each(Waker::wake);
    }

    /// Kills it as SIGKILL would: none of its tasks is polled again, and their futures are dropped in the order in
    /// which they were started, during the runtime's next turns (see [`Process::ended_all`]). Their destructors still
    /// belong to the process, and tasks that they start are dropped too. A task that kills its own process runs to its
    /// next wait.
    pub fn kill(&self) {
        let (alive, parked) = {
            let mut tasks = self.tasks();
            if self.is_killed() {
                return;
            }
            self.inner.life.store(KILLED, Ordering::Relaxed);
            let alive: Vec<_> = tasks.alive.values().flatten().cloned().collect();
            (alive, std::mem::take(&mut tasks.parked))
        };
        drop(parked);
        alive.iter().for_each(AbortHandle::abort);
    }

    /// Whether it was killed, or died of a panic.
    pub fn is_killed(&self) -> bool {
        self.inner.life.load(Ordering::Relaxed) == KILLED
    }

    /// Whether it is paused, suspended or frozen now.
    pub fn is_paused(&self) -> bool {
        self.inner.life.load(Ordering::Relaxed) == STANDS_STILL
    }

    /// Whether one of its tasks panicked. A panic kills a simulated process, as it kills a real node.
    pub fn has_panicked(&self) -> bool {
        self.tasks().has_panicked
    }

    /// How many of its tasks haven't ended.
    pub fn task_count(&self) -> usize {
        self.tasks().alive.len()
    }

    /// Returns once none of its tasks is left. A task of the process itself can't wait for that.
    pub async fn ended_all(&self) {
        loop {
            let mut all_ended = std::pin::pin!(self.inner.all_ended.notified());
            all_ended.as_mut().enable();
            if self.task_count() == 0 {
                return;
            }
            all_ended.await;
        }
    }

    /// Makes its clocks run faster than the simulation's by `rate_ppm` millionths from now on; slower when
    /// negative. A running timer follows the new rate, but never rings earlier than the old rate would have let it.
    pub fn set_rate(&self, rate_ppm: i32) {
        self.clocks().set_rate(Instant::now(), rate_ppm);
    }

    /// Makes all clocks but the raw one run faster by `slew_ppm` millionths from now on, as a time daemon does; slower
    /// when negative. Timers behave as after [`Process::set_rate`].
    pub fn set_slew(&self, slew_ppm: i32) {
        self.clocks().set_slew(Instant::now(), slew_ppm);
    }

    /// Sets its wall clock forward by `by_ms`; back when negative. No other clock and no timer follows.
    pub fn step_wall(&self, by_ms: i64) {
        self.clocks().step_wall(by_ms);
    }

    /// The time of its wall clock, which began at the system's.
    pub fn wall_now(&self) -> SystemTime {
        self.clocks().date_at(Instant::now())
    }

    /// The time of the clock that stands still during suspend.
    pub fn now(&self) -> Instant {
        self.clocks().at(Instant::now(), ClockKind::Monotonic)
    }

    /// The time since the process was created, by the clock that no time daemon slews.
    pub fn raw_now(&self) -> Duration {
        self.clocks().at(Instant::now(), ClockKind::Raw).saturating_duration_since(self.inner.made)
    }

    /// The time of the clock that goes on during suspend. A time daemon can make it faster, never slower.
    pub fn boot_now(&self) -> Moment {
        Moment::at(
            self.clocks().at(Instant::now(), ClockKind::Boot).saturating_duration_since(self.inner.made),
        )
    }

    /// The instant at which its clocks began.
    pub(crate) fn made(&self) -> Instant {
        self.inner.made
    }

    pub(crate) fn host(&self) -> &Host {
        &self.inner.host
    }

    pub(crate) fn clocks(&self) -> MutexGuard<'_, Clocks> {
        self.inner.clocks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tasks(&self) -> MutexGuard<'_, Tasks> {
        self.inner.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a task that is about to start, and returns its key.
    pub(crate) fn admit(&self) -> u64 {
        let mut tasks = self.tasks();
        tasks.admitted += 1;
        let key = tasks.admitted;
        tasks.alive.insert(key, None);
        key
    }

    /// Stores the abort handle of a task that was just spawned.
    pub(crate) fn started(&self, key: u64, abort: AbortHandle) {
        if self.is_killed() {
            abort.abort();
        }
        if let Some(task) = self.tasks().alive.get_mut(&key) {
            *task = Some(abort);
        }
    }

    /// Unregisters a task whose future was dropped.
    pub(crate) fn ended(&self, key: u64) {
        // The handle may hold the last reference to the task's output, so it isn't dropped under the lock.
        let (task, is_last) = {
            let mut tasks = self.tasks();
            (tasks.alive.remove(&key), tasks.alive.is_empty())
        };
        drop(task);
        if is_last {
            self.inner.all_ended.notify_waiters();
        }
    }

    /// Kills the process, since one of its tasks panicked.
    pub(crate) fn panicked(&self) {
        self.tasks().has_panicked = true;
        self.kill();
    }

    /// Whether a task may be polled. If the process is paused, the task is woken at the resume.
    pub(crate) fn lets_run(&self, parked: &mut Option<Parked>, waker: &Waker) -> bool {
        match self.inner.life.load(Ordering::Relaxed) {
            RUNS => true,
            STANDS_STILL => {
                self.park(parked, waker);
                false
            }
            _ => false,
        }
    }

    fn park(&self, parked: &mut Option<Parked>, waker: &Waker) {
        let mut tasks = self.tasks();
        let pause = tasks.pauses;
        match parked.filter(|parked| parked.pause == pause) {
            Some(Parked { place, .. }) => {
                if let Some(there) = tasks.parked.get_mut(place) {
                    there.clone_from(waker);
                }
            }
            None => {
                *parked = Some(Parked { pause, place: tasks.parked.len() });
                tasks.parked.push(waker.clone());
            }
        }
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Process").field(&self.inner.name).finish()
    }
}

/// Aborts its task when it is dropped.
struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Host {
    /// Makes a running process without tasks. Its clocks start at the current time of the runtime.
    pub fn start(self, name: impl Into<String>) -> Process {
        Process::on(self, name.into())
    }
}
