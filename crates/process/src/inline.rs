//! Two functions without an effect of their own, kept so that programs that call them still compile.

use tokio::runtime::Handle;

/// Does nothing.
pub fn poll_tasks_inline(_runtime: &Handle) {}

/// Calls `wake`.
pub fn wake_inline(wake: impl FnOnce()) {
    wake();
}
