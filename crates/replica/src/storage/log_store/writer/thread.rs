//! Chooses the thread that waits for a real disk.
//!
//! Waking another thread, and being woken by it, takes a good part of a fast disk's sync. So while syncs are quick, a
//! follower's replication thread makes them itself. All other work goes to the writer's own thread.

use super::{Meanwhile, Writing};
use kunci_process::TaskThread;
use kunci_process::files::at_once;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle, Thread};
use tokio::sync::mpsc::error::TryRecvError;

/// With slower syncs, overlapping them with other work gains more than two thread switches cost.
const QUICK_SYNC_US: u64 = 1_000;

/// The writer's thread. Dropping it waits for its end, so that the directory can be opened again.
pub(super) struct WriterThread {
    shared: Arc<SharedWriter>,
    thread: Thread,
    end: Option<JoinHandle<()>>,
}

struct SharedWriter {
    /// `None` after a failure, and when the log is closed.
    writing: Mutex<Option<Writing>>,
    /// Whether the replication thread is about to take all commands.
    is_planned: AtomicBool,
    /// A moving average of the time of a step.
    step_us: AtomicU64,
}

impl WriterThread {
    pub(super) fn start(writing: Writing) -> io::Result<Self> {
        let writing = Mutex::new(Some(writing));
        let shared = Arc::new(SharedWriter { writing, is_planned: false.into(), step_us: 0.into() });
        let of_thread = Arc::clone(&shared);
        let end = thread::Builder::new().name("log-writer".to_owned()).spawn(move || {
            while of_thread.drain(&mut of_thread.writing.lock().unwrap_or_else(PoisonError::into_inner)) {
                thread::park();
            }
        })?;
        Ok(Self { shared, thread: end.thread().clone(), end: Some(end) })
    }

    /// Has the queued commands executed.
    pub(super) fn wake(&self, meanwhile: Meanwhile) {
        let is_quick =
            meanwhile == Meanwhile::Idle && self.shared.step_us.load(Ordering::Relaxed) < QUICK_SYNC_US;
        if !(is_quick && self.plan_on_this_thread()) {
            self.thread.unpark();
        }
    }

    fn plan_on_this_thread(&self) -> bool {
        if self.shared.is_planned.swap(true, Ordering::SeqCst) {
            return true;
        }
        let (shared, writer) = (Arc::clone(&self.shared), self.thread.clone());
        let is_planned = TaskThread::block_when_idle(move || {
            shared.is_planned.swap(false, Ordering::SeqCst);
            if !shared.writing.try_lock().is_ok_and(|mut writing| shared.drain(&mut writing)) {
                writer.unpark();
            }
        });
        if !is_planned {
            self.shared.is_planned.swap(false, Ordering::SeqCst);
        }
        is_planned
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.thread.unpark();
        drop(self.end.take().map(JoinHandle::join));
    }
}

impl SharedWriter {
    /// Executes the queued commands. Returns whether more may come.
    fn drain(&self, writing: &mut Option<Writing>) -> bool {
        while let Some(writer) = writing {
            match writer.commands.try_recv() {
                Ok(command) => {
                    let began = kunci_process::now();
                    if !at_once(writer.goes_on_after(command)) {
                        *writing = None;
                    }
                    // One stall says little about the next sync.
                    let took_us =
                        kunci_process::since(began).as_micros().min(u128::from(4 * QUICK_SYNC_US)) as u64;
                    self.step_us
                        .store((7 * self.step_us.load(Ordering::Relaxed) + took_us) / 8, Ordering::Relaxed);
                }
                Err(TryRecvError::Empty) => return true,
                Err(TryRecvError::Disconnected) => {
                    // If this fails, the next start cuts the padding.
                    drop(writer.cut_padding());
                    *writing = None;
                }
            }
        }
        false
    }
}
