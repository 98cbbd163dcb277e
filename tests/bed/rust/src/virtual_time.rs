//! Runs a test, and the nodes that it starts in its own process, by a clock that the machine's speed doesn't affect.
//!
//! Mark the test with `#[virtual_time::test]`. It runs on one thread, with real sockets and files. All clocks that kunci reads advance
//! by one millisecond whenever that thread has nothing to do. So work takes no time, a stall of the machine isn't seen, a wait of
//! ten seconds takes about one, and a test may assert how long something took.

mod files;

pub use files::HungDisk;
pub use kunci_harness_macros::test;

use files::InlineFiles;
use kunci_process::Host;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(1);
/// The most that virtual time runs faster than real time. The kernel and the audit log's thread need some real time.
const SPEED_MAX: u32 = 20;

/// Unoptimised, the start of several nodes needs more than the usual stack of a thread.
const STACK_BYTES: usize = 16 << 20;

/// Runs the body of a test.
pub fn run<F: Future<Output = ()> + 'static>(test: fn() -> F) {
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let thread = std::thread::Builder::new().name(name).stack_size(STACK_BYTES);
    if let Err(panic) = thread.spawn(move || run_here(test())).unwrap().join() {
        std::panic::resume_unwind(panic);
    }
}

fn run_here(test: impl Future<Output = ()>) {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let _in_runtime = runtime.enter();
    // An idle runtime jumps to its next timer even if a socket has just become ready, so there is always a timer a tick away.
    runtime.spawn(async {
        loop {
            for _ in 0..SPEED_MAX {
                tokio::time::sleep(TICK).await;
            }
            std::thread::sleep(TICK);
        }
    });
    let process = Host::default().with_files(InlineFiles(kunci_process::files::current())).start("test");
    process.enter(|| runtime.block_on(test));
}

/// Awaits something that must not wait for any of kunci's longer timers, such as a grace period. It has 3 s of virtual time.
pub async fn promptly<T>(future: impl IntoFuture<Output = T>) -> T {
    assert!(kunci_process::Process::current().is_some(), "only a test in virtual time may bound a duration");
    tokio::time::timeout(Duration::from_secs(3), future).await.expect("it happens within 3 s")
}
