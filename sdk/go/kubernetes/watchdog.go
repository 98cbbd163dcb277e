// This file ends a process that still leads when its successor may begin.

package kuncik8s

import (
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

const (
	// exitWithin is the part of the lock-delay that is left for the exit.
	exitWithin = time.Second
	watchEvery = 200 * time.Millisecond
	// pauseMin is the shortest gap between two looks from which the process counts as having been paused.
	pauseMin = time.Second
	// shutdownAfterPause is the least time that a manager gets for its shutdown after a pause.
	shutdownAfterPause = 2 * time.Second
)

// A watchdog follows a leader from its election until its work has stopped.
type watchdog struct {
	resource      string
	leaseDuration time.Duration

	confirmedAt    atomic.Pointer[time.Time] // when the last successful confirmation was sent
	elector        atomic.Pointer[elector]   // nil until it leads
	electorStopped atomic.Bool
	armed          atomic.Bool // the leader's work may still run
}

func (w *watchdog) arm(e *elector) {
	w.elector.Store(e)
	w.electorStopped.Store(false)
	if !w.armed.Swap(true) {
		go w.watch()
	}
}

func (w *watchdog) disarm() {
	if w.armed.Swap(false) {
		w.elector.Load().forget()
	}
}

func (w *watchdog) watch() {
	var wokeAt time.Time
	for lookedAt := time.Now(); w.armed.Load(); time.Sleep(watchEvery) {
		now := time.Now()
		if now.Sub(lookedAt) >= max(pauseMin, w.leaseDuration/ticksPerLease) {
			wokeAt = now
		}
		lookedAt = now
		unconfirmed := now.Sub(*w.confirmedAt.Load())
		if w.electorStopped.Load() && !w.elector.Load().mayWork() && !managerIsStopping() {
			w.disarm()
		} else if unconfirmed >= lockDelay(w.leaseDuration)-exitWithin && w.hadTimeToStop(now.Sub(wokeAt)) {
			exit(fmt.Errorf("kunci: the leadership of %s was last confirmed %v ago, and this process still works, "+
				"though another may lead now: let work return when its context ends, or raise LeaseDuration (%v)",
				w.resource, unconfirmed.Round(time.Second), w.leaseDuration))
		}
	}
}

// hadTimeToStop lets a process that wakes from a pause confirm its lease, or stop in the usual way.
func (w *watchdog) hadTimeToStop(awake time.Duration) bool {
	return awake >= w.leaseDuration || awake >= shutdownAfterPause && managerIsStopping()
}

// exit ends the process, even if nobody reads its standard error.
func exit(reason error) {
	time.AfterFunc(watchEvery, func() { os.Exit(1) })
	fmt.Fprintf(os.Stderr, "%v; exiting\n", reason)
	os.Exit(1)
}
