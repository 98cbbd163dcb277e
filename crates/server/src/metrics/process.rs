//! Reads the metrics of this process from `/proc`, or from `proc_pidinfo` on macOS. What can't be read is left out.

use rustix::process::{Resource, getrlimit};
use std::fs;

/// Figures of this process from the system.
pub(super) struct ProcessReadings {
    /// When the process started, in ms since 1970.
    pub(super) started_ms: u64,
    /// The processor time used, in ms.
    pub(super) cpu_ms: u64,
    pub(super) resident_bytes: u64,
    pub(super) virtual_bytes: u64,
    /// `None` on macOS.
    pub(super) swapped_bytes: Option<u64>,
    pub(super) threads: u64,
    pub(super) open_files: u64,
    pub(super) open_files_max: u64,
}

impl ProcessReadings {
    /// The fields are those of `<sys/proc_info.h>`.
    #[cfg(target_os = "macos")]
    #[expect(unsafe_code, reason = "rustix has no `proc_pidinfo`")]
    pub(super) fn read() -> Option<Self> {
        use rustix::time::{ClockId, clock_gettime};

        let pid = std::process::id().cast_signed();
        let size = i32::try_from(size_of::<libc::proc_taskallinfo>()).ok()?;
        // SAFETY: The struct consists of integers, and the call writes at most `size` bytes to it.
        let info = unsafe {
            let mut info: libc::proc_taskallinfo = std::mem::zeroed();
            let written = libc::proc_pidinfo(pid, libc::PROC_PIDTASKALLINFO, 0, (&raw mut info).cast(), size);
            (written == size).then_some(info)?
        };
        // The times in `info` are in ticks, whose length depends on the processor.
        let cpu = std::time::Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).ok()?;
        Some(Self {
            started_ms: info.pbsd.pbi_start_tvsec * 1_000 + info.pbsd.pbi_start_tvusec / 1_000,
            cpu_ms: u64::try_from(cpu.as_millis()).ok()?,
            resident_bytes: info.ptinfo.pti_resident_size,
            virtual_bytes: info.ptinfo.pti_virtual_size,
            swapped_bytes: None,
            threads: u64::try_from(info.ptinfo.pti_threadnum).ok()?,
            open_files: u64::try_from(fs::read_dir("/dev/fd").ok()?.count()).unwrap_or(0),
            open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        })
    }

    #[cfg(target_os = "linux")]
    pub(super) fn read() -> Option<Self> {
        use rustix::param::{clock_ticks_per_second, page_size};

        let stat = kunci_process::ProcStat::read("/proc/self/stat").ok()?;
        let system = fs::read_to_string("/proc/stat").ok()?;
        let booted_s: u64 =
            system.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
        let number = |field: usize| stat.field::<u64>(field);
        let ms = |ticks: u64| ticks.saturating_mul(1_000) / clock_ticks_per_second().max(1);
        Some(Self {
            started_ms: booted_s.saturating_mul(1_000).saturating_add(ms(number(22)?)),
            cpu_ms: ms(number(14)?.saturating_add(number(15)?)),
            resident_bytes: number(24)?.saturating_mul(u64::try_from(page_size()).unwrap_or(0)),
            virtual_bytes: number(23)?,
            swapped_bytes: Some(swapped_bytes(&fs::read_to_string("/proc/self/status").ok()?)),
            threads: number(20)?,
            open_files: u64::try_from(fs::read_dir("/proc/self/fd").ok()?.count()).unwrap_or(0),
            open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        })
    }
}

/// A system without swap has no such line.
#[cfg(any(target_os = "linux", test))]
fn swapped_bytes(status: &str) -> u64 {
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmSwap:")?.strip_suffix(" kB")?.trim().parse().ok());
    kib.unwrap_or(0_u64).saturating_mul(1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_is_read_in_bytes() {
        assert_eq!(swapped_bytes("VmPTE:\t      52 kB\nVmSwap:\t       3 kB\n"), 3_072);
        assert_eq!(swapped_bytes("VmPTE:\t      52 kB\n"), 0);
    }

    #[test]
    fn the_process_has_memory_threads_and_files() {
        let process = ProcessReadings::read().unwrap();
        assert!(process.resident_bytes > 1 << 20 && process.virtual_bytes >= process.resident_bytes);
        assert!(
            process.threads >= 1 && process.open_files >= 3 && process.open_files_max >= process.open_files
        );
        assert!(process.started_ms > 1_600_000_000_000);
    }
}
