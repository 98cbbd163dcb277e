// Names of earlier releases.

package kunci_test

import (
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func TestPatienceIsTheRetryTimeoutUnlessTheOptionSetsIt(t *testing.T) {
	t.Parallel()
	refusing, config := script{"A": "E A KEY code=no_leader applied=no TAG\n"}, kunci.Config{Patience: time.Millisecond}
	old := startNode(t, refusing).client(config)
	says(t, errOf(old.Acquire(background, "r")), "within 1ms")
	both := startNode(t, refusing).client(config, kunci.RetryTimeout(2*time.Millisecond))
	says(t, errOf(both.Acquire(background, "r")), "within 2ms")
}

func TestANegativePatienceIsRefused(t *testing.T) {
	t.Parallel()
	config := kunci.Config{Endpoints: []string{startNode(t, nil).address}, Patience: -time.Second}
	says(t, is(t, errOf(kunci.Connect(background, config)), kunci.ErrInvalid), "patience of -1s")
}
