// This file finds out what client-go's elector does, since it tells a lock very little.
//
// The elector starts OnStartedLeading on a goroutine, and never waits for it. With Recovery it reports that it has
// stopped leading, and yet leaves that callback's context alive. Only the goroutines' stacks show both. The integration
// tests fail if client-go renames these functions.

package kuncik8s

import (
	"bytes"
	"runtime"
	"sync"
	"time"
)

const (
	electorMethod = "leaderelection.(*LeaderElector)."
	// renewFunction also begins the name of renewWithRecovery. The callback's context ends right after either returns.
	renewFunction       = electorMethod + "renew"
	coordinatedFunction = electorMethod + "tryCoordinatedRenew"
)

// An elector is one call of LeaderElector.Run that has won. Nothing of a nil *elector runs.
type elector struct{ goroutine string }

// newestElectors has the last *elector of each goroutine, because stacks don't tell two calls on one goroutine apart.
var newestElectors sync.Map

// electorOfCaller returns the elector that runs on the caller's goroutine.
func electorOfCaller() *elector {
	header := make([]byte, 64) // such as "goroutine 7 [running]:"
	e := &elector{string(bytes.Fields(header[:runtime.Stack(header, false)])[1])}
	newestElectors.Store(e.goroutine, e)
	return e
}

// callerIsCoordinated reports whether the caller is an elector that has the setting Coordinated.
func callerIsCoordinated() bool {
	top := make([]byte, 4096)
	return bytes.Contains(top[:runtime.Stack(top, false)], []byte(coordinatedFunction))
}

func allStacks() []byte {
	// Only a complete list proves that a goroutine is gone.
	for size := runtime.NumGoroutine() * 2048; ; size *= 2 {
		all := make([]byte, size)
		if length := runtime.Stack(all, true); length < size {
			return all[:length]
		}
	}
}

func (e *elector) callbackRuns() bool { return e != nil && e.hasCallbackIn(allStacks()) }

func (e *elector) hasCallbackIn(stacks []byte) bool {
	return bytes.Contains(stacks, []byte(electorMethod+"Run in goroutine "+e.goroutine+"\n"))
}

// callbackReturnsSoon waits only briefly, because the program may stop its work in OnStoppedLeading, which comes
// afterwards.
func (e *elector) callbackReturnsSoon() bool {
	for range settleLooks {
		if !e.callbackRuns() {
			return true
		}
		time.Sleep(settlePause)
	}
	return false
}

// mayWork reports whether OnStartedLeading still runs, or its context is still alive.
func (e *elector) mayWork() bool {
	if newest, _ := newestElectors.Load(e.goroutine); newest != e {
		return false
	}
	stacks := allStacks()
	for _, stack := range bytes.Split(stacks, []byte("\n\n")) {
		if bytes.HasPrefix(stack, []byte("goroutine "+e.goroutine+" ")) && bytes.Contains(stack, []byte(renewFunction)) {
			return true
		}
	}
	return e.hasCallbackIn(stacks)
}

// forget is called when the elector's work has stopped.
func (e *elector) forget() { newestElectors.CompareAndDelete(e.goroutine, e) }
