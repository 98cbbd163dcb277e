// Tests a lock from its holder's point of view.

package kunci_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func TestALockThatIsSeenLostHasEndedItsContext(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	lock := acquire(t, client, "r")
	ctx := lock.Context()
	node.clock.leap(lock.Remaining())
	equal(t, lock.State(), kunci.Lost)
	equal(t, is(t, context.Cause(ctx), kunci.ErrLost).Reason, kunci.ReasonDeadline)
	equal(t, lock.Context(), ctx)
}

func TestAReportedEndReachesEachLockOfItsGrantAndNoOther(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	// The node gives each of these the same token.
	var locks []*kunci.Lock
	for _, resource := range []string{"r", "other", "r", "r", "r"} {
		locks = append(locks, acquire(t, client, resource))
	}
	equal(t, locks[2].Release(), nil)
	equal(t, locks[4].Release(), nil)
	node.follow(script{"Q": "L ? key=r token=7 reason=forced\n" + usual["Q"]})
	status(t, client, "r")
	equal(t, is(t, locks[0].Check(), kunci.ErrLost).Reason, kunci.ReasonForced)
	equal(t, is(t, locks[3].Check(), kunci.ErrLost).Reason, kunci.ReasonForced)
	equal(t, locks[1].Check(), nil)
}

func TestWaitHeldWaitsOutAnUncertainLock(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"N": noAnswer})
	lock := acquire(t, client, "r")
	changed := lock.Changed()
	node.clock.leap(50 * time.Minute)
	receive(t, changed)
	is(t, lock.Check(), kunci.ErrUncertain)

	result := async(func() error { return lock.WaitHeld(background) })
	ctx, cancel := context.WithTimeout(background, 50*time.Millisecond)
	defer cancel()
	is(t, lock.WaitHeld(ctx), context.DeadlineExceeded)
	node.clock.leap(time.Hour)
	is(t, receive(t, result), kunci.ErrLost)
}

func TestAFinalRenewalIsPushed(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"N": "N N KEY ttl_ms=3000000 final=true TAG\n"})
	lock := acquire(t, client, "r", kunci.RenewEvery(time.Second))
	askedLate := acquire(t, client, "s", kunci.RenewEvery(time.Second))
	final := lock.Final()
	equal(t, lock.IsFinal(), false)
	node.clock.leap(time.Second)
	receive(t, final)
	equal(t, lock.IsFinal(), true)
	eventually(t, "the other lock is final", askedLate.IsFinal)
	receive(t, askedLate.Final())
}

func TestALockSignalsAndWarnsOnceEachTimeThatItBecomesFinal(t *testing.T) {
	t.Parallel()
	final := script{"N": "N N KEY ttl_ms=3600000 final=true TAG\n"}
	node := startNode(t, final)
	var log strings.Builder // the handler's mutex guards it
	client := node.client(kunci.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	lock := acquire(t, client, "r", kunci.RenewEvery(time.Second))
	first := lock.Final()
	for renewals := 1; renewals <= 3; renewals++ {
		node.clock.leap(time.Second)
		node.await("N", renewals)
	}
	receive(t, first)

	node.follow(script{"N": "N N KEY ttl_ms=3600000 TAG\n"})
	node.clock.leap(time.Second)
	eventually(t, "the raised limit reaches the lock", func() bool { return !lock.IsFinal() })
	second := lock.Final()
	equal(t, second == first, false)

	node.follow(final)
	node.clock.leap(time.Second)
	receive(t, second)
	client.Close() // waits for the warnings
	equal(t, strings.Count(log.String(), "limit on holding"), 2)
	equal(t, lock.Release(), nil)
}

func TestACallbackThatBlocksDelaysNoRenewal(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	first, err := client.Acquire(background, "first")
	equal(t, err, nil)
	context.AfterFunc(first.Context(), func() { <-node.finished })
	acquire(t, client, "second")
	node.clock.leap(30 * time.Minute)
	node.await("N", 1)
}

func TestEveryCallOfReleaseHasTheResultOfTheFirst(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	lock := acquire(t, client, "r")
	for _, call := range []<-chan error{async(lock.Release), async(lock.Release), async(lock.Release)} {
		equal(t, receive(t, call), nil)
	}
	node.follow(script{"R": "E R KEY code=forbidden TAG\n"})
	equal(t, lock.Release(), nil)
	equal(t, is(t, context.Cause(lock.Context()), kunci.ErrLost).Reason, kunci.ReasonReleased)
}

func TestALockThatWasLostByItsDeadlineIsStillReleased(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	lock := acquire(t, client, "r")
	node.clock.leap(time.Hour)
	equal(t, is(t, lock.Release(), kunci.ErrLost).Certainty, kunci.Unknown)
	node.await("R", 1)
}

func TestALockThatWasLostByItsDeadlineStillStaysClosed(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	lock := acquire(t, client, "r")
	node.clock.leap(time.Hour)
	is(t, lock.ReleaseAndStayClosed(2*time.Hour), kunci.ErrLost)
	node.await("R", 1)
	says(t, node.got("R"), " close=7200 ")
}
