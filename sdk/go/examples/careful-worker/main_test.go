// Runs the worker against the test server.

package main

import (
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestTheWorkerFinishesAndReleases(t *testing.T) {
	server := kuncitest.Start(t)
	t.Setenv("KUNCI_ENDPOINTS", server.Endpoint)
	var ledger strings.Builder
	if code := exitCode(run(&ledger, 2, time.Minute)); code != 0 || !strings.HasSuffix(ledger.String(), " step 2\n") {
		t.Errorf("got exit code %d and %q, want 0 and two steps", code, &ledger)
	}
	server.Hold("orders/42") // fails unless the resource is free
}

// onWrite is a ledger that calls a function.
type onWrite func()

func (f onWrite) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func TestTheWorkerStopsWhenItsLockIsLost(t *testing.T) {
	server := kuncitest.Start(t)
	t.Setenv("KUNCI_ENDPOINTS", server.Endpoint)
	ledger := onWrite(sync.OnceFunc(func() { server.LoseResource("orders/42", kunci.ReasonForced) }))
	if code := exitCode(run(ledger, math.MaxInt, time.Minute)); code != 3 {
		t.Errorf("got exit code %d, want 3", code)
	}
}
