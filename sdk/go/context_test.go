// Contexts that go into the library, and those that come out of it.

package kunci_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestAContextThatHasEndedSendsNothing(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	ctx, cancel := context.WithTimeout(background, 0)
	defer cancel()
	for _, err := range []error{
		errOf(kunci.Connect(ctx, kunci.Config{Endpoints: []string{node.address}})),
		errOf(client.Acquire(ctx, "r")), errOf(client.AcquireAll(ctx, []string{"r"})),
		errOf(client.Status(ctx, "r")), client.Do(ctx, "r", nil), client.Election("r").Run(ctx, nil),
	} {
		equal(t, is(t, err, kunci.ErrTimedOut, context.DeadlineExceeded).Certainty, kunci.NotApplied)
	}
	client.Close()
	equal(t, len(node.got("A"))+len(node.got("C"))+len(node.got("Q")), 0)
}

func TestACancelledConnectLeavesNoConnection(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{"H": noAnswer})
	// After a stall of the machine, a time limit of the client may come first.
	eventually(t, "the context ends the connect", func() bool {
		ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
		defer cancel()
		_, err := kunci.Connect(ctx, kunci.Config{Endpoints: []string{node.address}})
		return errors.Is(err, context.DeadlineExceeded)
	})
	eventually(t, "the connections are closed", func() bool { return node.open.Load() == 0 })
}

func TestACancelAtAnyPointOfAnAcquireReleasesItsGrant(t *testing.T) {
	t.Parallel()
	short := strings.Replace(grant, "3600000", "1000", 1)
	for name, point := range map[string]struct{ lastOp, acquire, renew string }{
		"before the answer":        {"A", noAnswer, ""},
		"between two tries":        {"A", "E A KEY code=outcome_unknown TAG\n", ""},
		"during the first renewal": {"N", short, noAnswer},
		"between two renewals":     {"N", short, "E N KEY code=no_leader applied=no TAG\n"},
	} {
		t.Run(name, func(t *testing.T) {
			node := startNode(t, script{"A": point.acquire, "N": point.renew, "C": lateGrant})
			client := node.client(kunci.Config{}, kunci.RetryTimeout(time.Hour))
			ctx, cancel := context.WithCancelCause(background)
			result := async(func() error { return errOf(client.Acquire(ctx, "r", long)) })
			node.await(point.lastOp, 1)
			cancel(errOwn)
			equal(t, is(t, receive(t, result), kunci.ErrCancelled, context.Canceled, errOwn).Certainty, kunci.Unknown)
			client.Close()
			says(t, node.got("R"), leaseID)
		})
	}
}

func TestCancelsThatRaceWithGrantsLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	client := kuncitest.Start(t).Client()
	var calls []<-chan error
	for i := range 40 {
		calls = append(calls, async(func() error {
			ctx, cancel := context.WithTimeout(background, time.Duration(i*i)*20*time.Microsecond)
			defer cancel()
			return client.Do(ctx, "r", func(context.Context, *kunci.Lock) error { return nil }, long)
		}))
	}
	for _, call := range calls {
		if err := receive(t, call); err != nil {
			is(t, err, context.DeadlineExceeded)
		}
	}
	eventually(t, "the resource is free", func() bool { return status(t, client, "r") == kunci.Status{} })
}

func TestAGrantUnderTheRequestIDOfTheCallerIsLeftForItsRepeat(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"A": "N A KEY ttl_ms=5 TAG\n", "C": lateGrant})
	is(t, errOf(client.Acquire(background, "r", kunci.RequestID("x"), long)), kunci.ErrRefused)
	node.follow(script{"C": lateGrant})
	acquire(t, client, "r", kunci.RequestID("x"))
	client.Close() // waits for the cancel
	says(t, node.got("C"), "C r x ")
	equal(t, len(node.got("R")), 0)
}

func TestAWaiterWithoutRoomSendsNothingAndKeepsItsLimits(t *testing.T) {
	server, client := fixture(t)
	client.SetWaitingMax(1)
	lock := acquire(t, client, "r")
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	first := async(func() error { return errOf(client.Acquire(ctx, "r")) })
	awaitWaiters(t, client, "r", 1)

	short, stop := context.WithTimeout(background, 10*time.Millisecond)
	defer stop()
	for _, err := range []error{
		errOf(client.Acquire(short, "unsent")), errOf(client.Acquire(background, "unsent", kunci.Wait(time.Millisecond))),
	} {
		equal(t, is(t, err, kunci.ErrTimedOut).Certainty, kunci.NotApplied)
	}
	server.Hold("unsent") // fails unless the resource is free
	equal(t, errOf(client.TryAcquire(background, "tried")), nil)

	next := async(func() error { return errOf(client.Acquire(background, "r")) })
	cancel()
	is(t, receive(t, first), context.Canceled)
	equal(t, lock.Release(), nil)
	equal(t, receive(t, next), nil)
}

func TestALockHasTheValuesOfItsAcquireAndOutlivesIt(t *testing.T) {
	t.Parallel()
	type key struct{}
	_, client := scripted(t, usual)
	ctx, cancel := context.WithCancel(context.WithValue(background, key{}, "trace"))
	lock, err := client.Acquire(ctx, "r")
	cancel()
	equal(t, err, nil)
	equal(t, lock.Context().Err(), nil)
	equal(t, lock.Context().Value(key{}), "trace")
}

func TestACancelledAcquireOfSeveralKeepsNone(t *testing.T) {
	t.Parallel()
	server := kuncitest.Start(t)
	client := server.Client()
	server.Hold("b")
	ctx, cancel := context.WithCancel(background)
	result := async(func() error { return errOf(client.AcquireAll(ctx, []string{"b", "a"}, long)) })
	awaitWaiters(t, client, "b", 1)
	err := errOf(client.TryAcquire(background, "a"))
	equal(t, kunci.IsNotFree(is(t, err, kunci.ErrWaitersAhead)), true)
	cancel()
	is(t, receive(t, result), context.Canceled)
	awaitWaiters(t, client, "b", 0)
	equal(t, status(t, client, "a"), kunci.Status{})
}

func TestALockOnSeveralResourcesEndsWithAnyOfThem(t *testing.T) {
	server, client := fixture(t)
	lock, err := client.AcquireAll(background, []string{"b", "a"}, long)
	equal(t, err, nil)
	says(t, lock.Resources(), "[a b]")
	says(t, is(t, errOf(client.TryAcquireAll(background, []string{"b", "A"})), kunci.ErrHeld), "b is held")
	server.LoseResource("b", kunci.ReasonForced)
	receive(t, lock.Context().Done())
	equal(t, is(t, lock.Check(), kunci.ErrLost).Reason, kunci.ReasonForced)
	equal(t, status(t, client, "a").Held, false)
}
