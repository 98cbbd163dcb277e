//! Starts a program from a process that has threads, and returns even if the child's status can't be read.
//!
//! In that case the standard library waits for the child's end. A reaper waits for its orders, so both would wait for ever.

use super::launch::error_number;
use rustix::process::{Pid, WaitOptions, waitpid};
use std::ffi::{CString, OsStr, OsString, c_char};
use std::io::{self, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;

/// Runs `program` with these arguments, of which the first is its name, and with exactly these variables.
///
/// # Safety
/// `before_exec` runs between fork and exec, so it must allocate nothing and take no lock.
#[expect(unsafe_code, reason = "the standard library can't start a child without waiting for its status")]
pub(super) unsafe fn spawn(
    program: &OsStr,
    arguments: &[OsString],
    variables: &[OsString],
    before_exec: impl Fn() -> io::Result<()>,
) -> io::Result<Pid> {
    let (paths, arguments, variables) =
        (c_strings(&paths_of(program))?, c_strings(arguments)?, c_strings(variables)?);
    let (argument_list, variable_list) = (pointers(&arguments), pointers(&variables));
    let (mut status, mut theirs) = UnixStream::pair()?;
    // SAFETY: the child only makes system calls.
    let id = unsafe { libc::fork() };
    if id == 0 {
        let error = before_exec().err().unwrap_or_else(|| {
            for path in &paths {
                // SAFETY: both lists end with a null pointer, and their strings are alive.
                unsafe { libc::execve(path.as_ptr(), argument_list.as_ptr(), variable_list.as_ptr()) };
            }
            io::Error::last_os_error()
        });
        let _ = theirs.write_all(&error_number(&error).to_ne_bytes());
        // SAFETY: it ends the process, without running what belongs to the parent.
        unsafe { libc::_exit(127) }
    }
    let child = Pid::from_raw(id.max(0)).ok_or_else(io::Error::last_os_error)?;
    drop(theirs);
    let mut errno = [0; 4];
    // A successful exec closes the socket. After any other error, the caller learns from the child itself whether it runs.
    if status.read_exact(&mut errno).is_err() {
        return Ok(child);
    }
    let _ = waitpid(Some(child), WaitOptions::empty());
    Err(io::Error::from_raw_os_error(i32::from_ne_bytes(errno)))
}

/// Where a shell would look for the program.
fn paths_of(program: &OsStr) -> Vec<OsString> {
    match std::env::var_os("PATH").filter(|_| !program.as_bytes().contains(&b'/')) {
        Some(path) => std::env::split_paths(&path).map(|directory| directory.join(program).into()).collect(),
        None => vec![program.to_owned()],
    }
}

fn c_strings(texts: &[OsString]) -> io::Result<Vec<CString>> {
    texts.iter().map(|text| Ok(CString::new(text.as_bytes())?)).collect()
}

fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}
