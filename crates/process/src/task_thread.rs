//! A thread with its own runtime, for tasks that wake each other often and that no other task may delay.
//!
//! When its tasks are idle, the thread can make a short blocking call for them, which saves two thread switches. A second thread
//! stands by. If the call takes long, that one goes on with the tasks, and the two have swapped their roles.

use futures::future::BoxFuture;
use std::cell::RefCell;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// How often the standby looks at the other thread while that makes calls. A call delays the tasks by at most twice this.
const LOOK_EVERY: Duration = Duration::from_millis(5);

type BlockingCall = Box<dyn FnOnce() + Send>;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Roles>>> = const { RefCell::new(None) };
}

/// Where some tasks run. The default is the runtime of the caller, as in a simulation.
#[derive(Clone, Debug, Default)]
pub struct TaskThread(Option<Handle>);

impl TaskThread {
    /// Starts the thread and its standby. Both live as long as the process.
    ///
    /// # Errors
    /// When the system has no thread or file descriptor left.
    pub fn start(name: &str) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().thread_name("blocking").enable_all().build()?;
        let handle = runtime.handle().clone();
        let roles = Arc::new(Roles {
            runtime,
            state: Mutex::default(),
            call_waits: Notify::new(),
            call_began: Condvar::new(),
        });
        for is_standby in [false, true] {
            let roles = Arc::clone(&roles);
            std::thread::Builder::new().name(name.to_owned()).spawn(move || roles.play(is_standby))?;
        }
        Ok(Self(Some(handle)))
    }

    /// Runs `future` there, until it ends or this call is dropped. The tasks that it starts stay there.
    ///
    /// # Panics
    /// If `future` does.
    pub async fn run<T: Send + 'static>(&self, future: BoxFuture<'static, T>) -> T {
        let Some(runtime) = &self.0 else { return future.await };
        let mut task = JoinSet::new();
        task.spawn_on(future, runtime);
        task.join_all().await.remove(0)
    }

    /// Lets the caller's own thread make a blocking call once its ready tasks have run. Returns false, and drops the call, if
    /// the caller isn't on such a thread or an earlier call hasn't ended.
    pub fn block_when_idle(call: impl FnOnce() + Send + 'static) -> bool {
        CURRENT.with_borrow(|roles| roles.as_ref().is_some_and(|roles| roles.accept(Box::new(call))))
    }

    /// If a blocking call waits, lets it go first, and then the tasks that it wakes.
    pub async fn yield_to_call() {
        let has_call = |roles: &Arc<Roles>| matches!(roles.state().call, CallState::Waits(_));
        if CURRENT.with_borrow(|roles| roles.as_ref().is_some_and(has_call)) {
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
        }
    }
}

/// What the two threads share.
struct Roles {
    runtime: Runtime,
    state: Mutex<RoleState>,
    call_waits: Notify,
    call_began: Condvar,
}

#[derive(Default)]
struct RoleState {
    call: CallState,
    calls_begun: u64,
    is_standby_asleep: bool,
}

#[derive(Default)]
enum CallState {
    #[default]
    None,
    Waits(BlockingCall),
    /// No thread runs the tasks.
    Blocks,
    /// It goes on, and the standby has taken the tasks.
    Overdue,
}

impl Roles {
    fn accept(&self, call: BlockingCall) -> bool {
        let mut state = self.state();
        let is_free = matches!(state.call, CallState::None);
        if is_free {
            state.call = CallState::Waits(call);
            self.call_waits.notify_one();
        }
        is_free
    }

    fn play(self: Arc<Self>, mut is_standby: bool) {
        CURRENT.set(Some(Arc::clone(&self)));
        loop {
            if is_standby {
                self.stand_by();
            }
            self.runtime.block_on(self.call_waits.notified());
            if let CallState::Waits(call) = self.begin_call() {
                call();
            }
            is_standby = matches!(std::mem::take(&mut self.state().call), CallState::Overdue);
        }
    }

    fn begin_call(&self) -> CallState {
        let mut state = self.state();
        state.calls_begun += 1;
        if std::mem::take(&mut state.is_standby_asleep) {
            self.call_began.notify_one();
        }
        std::mem::replace(&mut state.call, CallState::Blocks)
    }

    /// Returns once it has seen the same call twice.
    fn stand_by(&self) {
        let mut state = self.state();
        loop {
            let seen = state.calls_begun;
            state = self.call_began.wait_timeout(state, LOOK_EVERY).unwrap_or_else(PoisonError::into_inner).0;
            if state.calls_begun != seen {
                continue;
            }
            if matches!(state.call, CallState::Blocks) {
                state.call = CallState::Overdue;
                return;
            }
            state.is_standby_asleep = true;
            state = self.call_began.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn state(&self) -> MutexGuard<'_, RoleState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread::current;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn tasks_and_timers_go_on_during_each_call_that_hangs() {
        let rounds = async {
            for _ in 0..4 {
                let (resume, hang) = std::sync::mpsc::channel();
                let (began, blocked_thread) = oneshot::channel();
                let asking_thread = current().id();
                assert!(TaskThread::block_when_idle(move || {
                    began.send(current().id()).unwrap();
                    hang.recv().unwrap();
                }));

                assert_eq!(blocked_thread.await.unwrap(), asking_thread);
                assert!(!TaskThread::block_when_idle(|| ()), "no thread would be left for the tasks");
                resume.send(()).unwrap();
                while !CURRENT.with_borrow(|roles| roles.as_ref().unwrap().state().is_standby_asleep) {
                    crate::sleep(LOOK_EVERY).await;
                }
            }
        };
        let thread = TaskThread::start("test").unwrap();
        crate::timeout(kunci_harness::HANG, thread.run(Box::pin(rounds))).await.unwrap();
    }

    #[tokio::test]
    async fn no_other_thread_accepts_a_call() {
        assert!(!TaskThread::default().run(Box::pin(async { TaskThread::block_when_idle(|| ()) })).await);
    }
}
