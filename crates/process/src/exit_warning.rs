//! Writes a warning if the process exits in the middle of some work.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

static WARNINGS: Mutex<BTreeMap<u64, String>> = Mutex::new(BTreeMap::new());

/// A line that goes to standard error if the process exits before this value is dropped, as with `std::process::exit`.
#[derive(Debug)]
#[must_use = "dropping it withdraws the warning"]
pub struct ExitWarning(u64);

impl ExitWarning {
    /// Keeps `line` until the value is dropped.
    pub fn new(line: String) -> Self {
        static REGISTERED: Once = Once::new();
        #[expect(unsafe_code, reason = "the standard library has no hook for the exit")]
        // SAFETY: the function lasts as long as the program, and doesn't unwind.
        REGISTERED.call_once(|| unsafe {
            libc::atexit(write_warnings);
        });
        let mut warnings = warnings();
        let key = warnings.last_key_value().map_or(0, |(last, _)| last + 1);
        warnings.insert(key, line + "\n");
        Self(key)
    }
}

impl Drop for ExitWarning {
    fn drop(&mut self) {
        warnings().remove(&self.0);
    }
}

fn warnings() -> MutexGuard<'static, BTreeMap<u64, String>> {
    WARNINGS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// It can't use the log, because the thread's local values are gone by now.
extern "C" fn write_warnings() {
    for line in warnings().values() {
        let _ = rustix::io::write(std::io::stderr(), line.as_bytes());
    }
}
