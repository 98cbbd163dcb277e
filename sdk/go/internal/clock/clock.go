// Package clock reads a time that goes on while the machine is suspended.
//
// The monotonic time of package time stands still during a suspend on Linux and macOS. A holder
// that relied on it would wake up and believe in a lease that has ended long ago.
package clock

import (
	"sync"
	"time"
)

// rebaseEvery is how often the two sources are set equal. At every reading, the time between
// reading one and the other would add up.
const rebaseEvery = time.Second

var (
	started = time.Now()
	system  = newFaster(systemSources())
)

// Now returns the time since the process began. It never goes back.
func Now() time.Duration { return system.now() }

// sources reads two clocks: one counts a suspend, and the other can't be set back.
type sources func() (withSuspend, steady time.Duration)

// portableSources takes the wall clock for the one that counts a suspend. Setting it ahead may cost
// a lock, but nothing that is done to it makes a lease seem longer than the monotonic clock says.
func portableSources() (withSuspend, steady time.Duration) {
	now := time.Now()
	return now.Round(0).Sub(started), now.Sub(started)
}

// A faster is a clock that follows the source on which more time has passed.
type faster struct {
	read sources

	mu                  sync.Mutex
	withSuspend, steady time.Duration // the sources when they were last set equal
	base                time.Duration // the time that was shown then
	shown               time.Duration // the time that was shown last
}

func newFaster(read sources) *faster {
	f := &faster{read: read}
	f.withSuspend, f.steady = read()
	return f
}

func (f *faster) now() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	withSuspend, steady := f.read()
	passed := max(withSuspend-f.withSuspend, steady-f.steady)
	wentBack := f.base+passed < f.shown
	f.shown = max(f.shown, f.base+passed)
	if wentBack || passed >= rebaseEvery {
		f.withSuspend, f.steady, f.base = withSuspend, steady, f.shown
	}
	return f.shown
}
