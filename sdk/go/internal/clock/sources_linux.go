// The clocks of Linux.

package clock

import (
	"syscall"
	"time"
	"unsafe"
)

// The ids of clock_gettime(2).
const (
	monotonicRaw = 4 // no time daemon slows it down
	boottime     = 7 // it counts a suspend
)

func systemSources() sources {
	// A sandbox may refuse the system call.
	if read(boottime) == 0 || read(monotonicRaw) == 0 {
		return portableSources
	}
	// These two clocks need a system call each, and those of package time need none.
	return reusing(func() (_, _ time.Duration) { return read(boottime), read(monotonicRaw) }, portableSources)
}

// read returns the time of a clock, or zero if the system doesn't have it.
func read(id uintptr) time.Duration {
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}
