//! Reads the processes of this machine from /proc.

use super::ProcessInfo;
use kunci_process::ProcStat;
use rustix::process::Pid;
use std::ffi::{CStr, OsString};
use std::io;
use std::path::Path;

/// Flags of a process, from `linux/sched.h`.
const PF_EXITING: u64 = 0x4;
const PF_SIGNALED: u64 = 0x400;

/// This process.
pub fn own() -> io::Result<ProcessInfo> {
    // qemu-user makes up the second file, without a session. The first is missing if /proc is another PID namespace's.
    read(&format!("/proc/self/task/{}/stat", std::process::id())).or_else(|_| read("/proc/self/stat"))
}

/// The process with this id.
pub fn of(id: Pid) -> io::Result<ProcessInfo> {
    read(&format!("/proc/{id}/stat"))
}

fn read(path: &str) -> io::Result<ProcessInfo> {
    process(&ProcStat::read(path)?).ok_or_else(|| io::Error::other(format!("{path} isn't as expected")))
}

/// A path that starts this program again, even if an upgrade has replaced its file. Without /proc, the name that it was started by.
pub fn own_program() -> OsString {
    let link = Path::new("/proc/self/exe");
    std::env::args_os().next().filter(|_| !link.exists()).unwrap_or_else(|| link.into())
}

/// Sets the name under which this process is listed, if the system allows that.
pub fn set_own_name(name: &CStr) {
    let _ = rustix::thread::set_name(name);
}

/// The name of a process's program.
pub fn name(id: Pid) -> Option<String> {
    Some(std::fs::read_to_string(format!("/proc/{id}/comm")).ok()?.trim_end().replace('\n', " "))
}

/// The name or path by which a process's program was started. For a script, that is its interpreter.
pub fn program(id: Pid) -> Option<String> {
    let words = std::fs::read(format!("/proc/{id}/cmdline")).ok()?;
    Some(String::from_utf8_lossy(words.split(|byte| *byte == 0).next()?).into_owned())
}

/// Whether a process was started with a variable of this name whose value ends in `ending`, as far as we may read that.
pub fn has_variable(id: Pid, name: &str, ending: &str) -> bool {
    let variables = std::fs::read(format!("/proc/{id}/environ")).unwrap_or_default();
    let variables = String::from_utf8_lossy(&variables);
    variables
        .split('\0')
        .filter_map(|text| text.split_once('='))
        .any(|(found, value)| found == name && value.ends_with(ending))
}

/// Whether [`all`] may lack living processes, because /proc is mounted with `hidepid`.
pub fn hides_processes() -> bool {
    let Ok(mounts) = std::fs::read("/proc/self/mounts") else { return true };
    let mounts = String::from_utf8_lossy(&mounts);
    mounts.lines().rfind(|line| line.contains(" /proc proc ")).is_none_or(|line| line.contains("hidepid="))
}

/// All processes. One that ends meanwhile may be missing.
pub fn all() -> io::Result<Vec<ProcessInfo>> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        let name = entry?.file_name();
        if !name.as_encoded_bytes().first().is_some_and(u8::is_ascii_digit) {
            continue;
        }
        let path = Path::new("/proc").join(name).join("stat");
        match std::fs::read(path) {
            Ok(bytes) => all.extend(ProcStat::parse(&bytes).as_ref().and_then(process)),
            // The process has ended since the directory was listed, or it is hidden.
            Err(error)
                if matches!(
                    error.raw_os_error(),
                    Some(libc::ENOENT | libc::ESRCH | libc::EPERM | libc::EACCES)
                ) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

fn process(stat: &ProcStat) -> Option<ProcessInfo> {
    let state: char = stat.field(3)?;
    let bits = |field: usize| stat.field::<u64>(field).unwrap_or(0);
    // A process that is just being removed has the group and session -1.
    let process_id = |field: usize| stat.field::<i32>(field).map(|id| Pid::from_raw(id.max(0)));
    // The first thread may have ended while others run on.
    let is_alive = !matches!(state, 'Z' | 'X') || stat.field::<i32>(20)? > 1;
    Some(ProcessInfo {
        id: process_id(1)??,
        parent: process_id(4)?,
        group: process_id(5)?,
        session: process_id(6)?,
        has_terminal: stat.field::<i32>(7)? != 0,
        is_alive,
        is_stopped: matches!(state, 'T' | 't'),
        // The kernel marks each fatal signal as a pending KILL.
        is_dying: bits(9) & (PF_EXITING | PF_SIGNALED) != 0 || bits(31) & (1 << (libc::SIGKILL - 1)) != 0,
        ignored: bits(33),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::getpid;

    fn parsed(stat: &str) -> ProcessInfo {
        process(&ProcStat::parse(stat.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn a_programs_name_may_hold_anything() {
        let stat = "42 (a) Z (b) S 7 40 30 34817 42 4194304 1 0 0 0 0 0 0 0 20 0 1 0 5 6 7";
        let found = parsed(stat);
        assert_eq!((found.id, found.parent), (Pid::from_raw(42).unwrap(), Pid::from_raw(7)));
        assert_eq!((found.group, found.session), (Pid::from_raw(40), Pid::from_raw(30)));
        assert!(found.has_terminal && found.is_alive);
    }

    #[test]
    fn a_process_that_is_just_being_removed_has_no_group() {
        let found = parsed("42 (a) X 0 -1 -1 0 -1 4228108 1 0 0 0 0 0 0 0 20 0 0 0 5 0 0");
        assert_eq!((found.parent, found.group, found.session, found.is_alive), (None, None, None, false));
    }

    #[test]
    fn this_process_is_among_all() {
        let own = own().unwrap();
        assert_eq!(own.id, getpid());
        assert!(all().unwrap().iter().any(|process| process.id == own.id && process.is_alive));
    }
}
