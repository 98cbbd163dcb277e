// This file finds out how far a manager of controller-runtime is with its shutdown.
//
// The manager tells neither a lock nor a runnable: it resigns in the same way after a complete shutdown and after one
// that timed out, and once its elector has given up, nothing shows that it has returned. Only the goroutines' stacks
// do. The integration tests fail if controller-runtime renames the two functions.

package kuncik8s

import (
	"runtime/pprof"
	"strings"
	"time"
)

const (
	// shutdownFunction runs from the beginning of a shutdown until the manager returns.
	shutdownFunction = "(*controllerManager).engageStopProcedure"
	// waitFunction leaves a goroutine until the last runnable has returned, also after the shutdown has timed out.
	waitFunction = "(*runnableGroup).StopAndWait"

	// The goroutines of a shutdown get settleLooks times settlePause to end.
	settleLooks = 10
	settlePause = 50 * time.Millisecond
)

func stacks() string {
	var text strings.Builder
	pprof.Lookup("goroutine").WriteTo(&text, 1)
	return text.String()
}

// managerIsStopping reports whether a manager of this process is shutting down, or has left runnables behind.
func managerIsStopping() bool {
	all := stacks()
	return strings.Contains(all, shutdownFunction) || strings.Contains(all, waitFunction)
}

// runnablesAreLeft reports whether a manager that resigns has stopped waiting for runnables that still run.
func runnablesAreLeft() bool {
	if !managerIsStopping() {
		return false
	}
	for range settleLooks {
		// The pause comes first: without a graceful shutdown, the manager may resign before it stops any runnable.
		if time.Sleep(settlePause); !strings.Contains(stacks(), waitFunction) {
			return false
		}
	}
	return true
}
