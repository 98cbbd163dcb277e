// Tests the clock, on fake time sources and on the machine's own.

package clock

import (
	"testing"
	"time"
)

func TestTheClockFollowsTheFasterSourceAndNeverGoesBack(t *testing.T) {
	const ms = time.Millisecond
	withSuspend, steady := 9*time.Hour, 5*time.Hour
	clock := newFaster(func() (_, _ time.Duration) { return withSuspend, steady })
	for _, step := range []struct {
		name                      string
		withSuspend, steady, want time.Duration
	}{
		{"a suspend", time.Hour, 0, time.Hour},
		{"a daemon slows one source", 1800 * ms, 2000 * ms, 2000 * ms},
		{"a short suspend", 500 * ms, 0, 500 * ms},
		{"the date is set back", -time.Hour, 0, 0},
		{"time passes afterwards", 10 * ms, 10 * ms, 10 * ms},
		{"a suspend afterwards", time.Minute, 0, time.Minute},
	} {
		before := clock.now()
		withSuspend, steady = withSuspend+step.withSuspend, steady+step.steady
		if got := clock.now() - before; got != step.want {
			t.Errorf("%s: %v passed, want %v", step.name, got, step.want)
		}
	}
}

func TestAReadingIsReusedOnlyWhileNoSuspendCanHaveHappened(t *testing.T) {
	const µs = time.Microsecond
	var boot, wall, steady, pause time.Duration
	readings := 0
	read := reusing(func() (_, _ time.Duration) {
		readings++
		defer func() { boot, wall, steady, pause = boot+pause, wall+pause, steady+pause, 0 }()
		return boot, steady
	}, func() (_, _ time.Duration) { return wall, steady })
	for _, step := range []struct {
		name                      string
		boot, wall, steady, pause time.Duration
		readings                  int
	}{
		{"a moment passes", 400 * µs, 400 * µs, 400 * µs, 0, 0},
		{"a suspend", time.Hour, time.Hour, 0, 0, 1},
		{"a suspend, and the date is set back", time.Hour, -time.Hour, 0, 0, 1},
		{"a suspend that the date hides", time.Hour, 0, reuseFor, 0, 1},
		{"a pause during the reading", reuseFor, reuseFor, reuseFor, time.Minute, 2},
	} {
		boot, wall, steady = boot+step.boot, wall+step.wall, steady+step.steady
		pause, readings = step.pause, 0
		read()
		if got, _ := read(); got != boot || readings != step.readings {
			t.Errorf("%s: got %v after %d readings, want %v after %d", step.name, got, readings, boot, step.readings)
		}
	}
}

func TestEverySourceOfTheMachineMoves(t *testing.T) {
	for name, read := range map[string]sources{"system": systemSources(), "portable": portableSources} {
		withSuspend, steady := read()
		time.Sleep(20 * time.Millisecond)
		if a, b := read(); a == withSuspend || b-steady < 10*time.Millisecond {
			t.Errorf("%s: %v and %v passed in 20 ms", name, a-withSuspend, b-steady)
		}
	}
}
