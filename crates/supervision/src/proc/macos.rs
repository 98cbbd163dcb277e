//! Reads the processes of this machine with macOS's libproc. Processes that have ended aren't found.

use super::ProcessInfo;
use rustix::process::{Pid, RawPid, getpid};
use std::ffi::{CStr, OsString};
use std::io;

/// The process has a controlling terminal. It is in `sys/proc_info.h`, and the `libc` crate lacks it.
const PROC_FLAG_CONTROLT: u32 = 0x80;
/// Process ids end at 99,999, so no list is longer.
const PROCESSES_MAX: usize = 100_000;

/// This process.
pub fn own() -> io::Result<ProcessInfo> {
    of(getpid())
}

/// The process with this id. Unlike the long record, the short one can be read for other users' processes too.
#[expect(unsafe_code, reason = "rustix has no libproc, and its `getsid` can't return the session 0")]
pub fn of(id: Pid) -> io::Result<ProcessInfo> {
    let size = libc::c_int::try_from(size_of::<libc::proc_bsdshortinfo>()).map_err(io::Error::other)?;
    // SAFETY: the record has only numbers, and the kernel writes at most its size.
    let (written, info, session) = unsafe {
        let mut info: libc::proc_bsdshortinfo = std::mem::zeroed();
        let written = libc::proc_pidinfo(
            id.as_raw_pid(),
            libc::PROC_PIDT_SHORTBSDINFO,
            0,
            (&raw mut info).cast(),
            size,
        );
        (written, info, libc::getsid(id.as_raw_pid()))
    };
    if written != size || session < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(ProcessInfo {
        id,
        parent: Pid::from_raw(info.pbsi_ppid.cast_signed()),
        group: Pid::from_raw(info.pbsi_pgid.cast_signed()),
        session: Pid::from_raw(session),
        has_terminal: info.pbsi_flags & PROC_FLAG_CONTROLT != 0,
        is_alive: info.pbsi_status != libc::SZOMB,
        is_stopped: info.pbsi_status == libc::SSTOP,
        is_dying: false,
        ignored: 0,
    })
}

/// Messages name processes only by their ids here.
pub fn name(_: Pid) -> Option<String> {
    None
}

/// The path of a process's program. For a script, that is its interpreter.
#[expect(unsafe_code, reason = "rustix has no libproc")]
pub fn program(id: Pid) -> Option<String> {
    let mut path = [0_u8; 4096];
    let size = u32::try_from(path.len()).ok()?;
    // SAFETY: the kernel writes at most `size` bytes.
    let length = unsafe { libc::proc_pidpath(id.as_raw_pid(), path.as_mut_ptr().cast(), size) };
    Some(String::from_utf8_lossy(path.get(..usize::try_from(length).ok()?)?).into_owned())
}

/// Only `kunci guard` asks this, and that runs no program here.
pub fn has_variable(_: Pid, _name: &str, _ending: &str) -> bool {
    false
}

/// macOS lists the processes of all users.
pub fn hides_processes() -> bool {
    false
}

/// All processes. One that ends meanwhile may be missing.
#[expect(unsafe_code, reason = "rustix has no libproc")]
pub fn all() -> io::Result<Vec<ProcessInfo>> {
    let mut ids: Vec<RawPid> = vec![0; PROCESSES_MAX];
    let size = libc::c_int::try_from(size_of_val(ids.as_slice())).map_err(io::Error::other)?;
    // SAFETY: the kernel writes at most `size` bytes.
    let count = unsafe { libc::proc_listallpids(ids.as_mut_ptr().cast(), size) };
    let count =
        usize::try_from(count).ok().filter(|count| *count > 0).ok_or_else(io::Error::last_os_error)?;
    Ok(ids.into_iter().take(count).filter_map(|id| of(Pid::from_raw(id)?).ok()).collect())
}

/// The path from which this program was started.
pub fn own_program() -> OsString {
    std::env::current_exe().map_or_else(|_| std::env::args_os().next().unwrap_or_default(), Into::into)
}

/// Does nothing: `ps` shows a process's first argument as its name.
pub fn set_own_name(_: &CStr) {}
