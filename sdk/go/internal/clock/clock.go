// Package clock reads a time that goes on while the machine is suspended.
//
// The monotonic time of package time stands still during a suspend on Linux and macOS. A holder
// that relied on it would wake up and believe in a lease that has ended long ago.
package clock

import (
	"sync"
	"time"
)

const (
	// rebaseEvery is how often the two sources are set equal. At every reading, the time between
	// reading one and the other would add up.
	rebaseEvery = time.Second
	// reuseFor is how long a reading of slow sources is used, and so the most that it can be behind.
	reuseFor = time.Millisecond
)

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

// reusing reads slow sources at most once in reuseFor, and adds the time that has passed on the quick ones. A
// suspend moves the quick sources too, so it causes a new reading. The result isn't safe for concurrent use.
func reusing(slow, quick sources) sources {
	var withSuspend, steady, wallBefore, before, after time.Duration
	read := func() {
		// The age of a reading counts from before it, and the added time from after it. So a pause of the
		// process in between neither goes unnoticed nor counts twice.
		wallBefore, before = quick()
		withSuspend, steady = slow()
		_, after = quick()
	}
	read()
	return func() (_, _ time.Duration) {
		wall, now := quick()
		if (wall-wallBefore).Abs() >= reuseFor || now-before >= reuseFor || now < after {
			read()
			now = after
		}
		return withSuspend + now - after, steady + now - after
	}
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
