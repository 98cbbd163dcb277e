//! Two functions that remain for programs that call them. Tokio alone decides which thread polls a task.

use tokio::runtime::Handle;

/// Does nothing.
pub fn poll_tasks_inline(_runtime: &Handle) {}

/// Calls `wake`.
pub fn wake_inline(wake: impl FnOnce()) {
    wake();
}
