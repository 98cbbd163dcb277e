// Waits during an outage, as far as the conformance scenarios can't show them.

package kunci_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func TestAWaitEndsByTheClientsClockWhenAnOutageHasDelayedTheClusters(t *testing.T) {
	t.Parallel()
	// After a stall of the machine, the wait may end during the outage, or the node may seem silent.
	eventually(t, "the wait times out", func() bool {
		node, client := scripted(t, script{"A": "E A KEY code=outcome_unknown applied=unknown TAG\n"})
		result := async(func() error { return errOf(client.Acquire(background, "r", kunci.Wait(2*time.Second))) })
		node.await("A", 1)
		node.follow(script{"A": noAnswer})
		err := receive(t, result)
		if !errors.Is(err, kunci.ErrTimedOut) {
			return false
		}
		equal(t, is(t, err, kunci.ErrTimedOut).Certainty, kunci.Unknown)
		tries := node.got("A")
		equal(t, strings.HasPrefix(tries[len(tries)-1], "A r 30 2 "), false)
		node.await("C", 1)
		return true
	})
}
