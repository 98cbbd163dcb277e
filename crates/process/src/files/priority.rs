//! Lowers the scheduling priority of one thread.

use std::io;

/// On Linux a nice value belongs to a thread, and 0 is the current one.
#[cfg(target_os = "linux")]
pub(super) fn lower_for_this_thread() -> io::Result<()> {
    /// On a busy machine such a thread gets about a tenth of what others get.
    const BACKGROUND_NICE: i32 = 10;
    Ok(rustix::process::setpriority_process(None, BACKGROUND_NICE)?)
}

/// On macOS a nice value would slow down the whole node: see setpriority(2). A thread has a class of `<pthread/qos.h>` instead.
#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "rustix has no quality-of-service classes")]
pub(super) fn lower_for_this_thread() -> io::Result<()> {
    // SAFETY: The call takes two integers.
    match unsafe { libc::pthread_set_qos_class_self_np(libc::qos_class_t::QOS_CLASS_UTILITY, 0) } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}
