// What hooks are told, and that they can't harm a lock.

package kunci_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func TestEachAcquireAndEachEndIsReportedOnceEvenIfHooksPanic(t *testing.T) {
	t.Parallel()
	for _, sessions := range []bool{false, true} {
		calls := make(chan string, 100)
		note := func(words ...any) {
			calls <- fmt.Sprintln(words...)
			panic(errOwn)
		}
		told := func(want ...string) {
			t.Helper()
			for _, call := range want {
				equal(t, receive(t, calls), call+"\n")
			}
		}
		server := kuncitest.Start(t)
		client := server.Connect(kunci.Config{}, kunci.Sessions(sessions), kunci.Observe(kunci.Hooks{
			Acquire: func(_ context.Context, name string, _ time.Duration, err error) { note("acquire", name, err == nil) },
			Release: func(_ context.Context, name string, _ time.Duration) { note("release", name) },
			Loss:    func(_ context.Context, name string, reason kunci.Reason) { note("loss", name, reason) },
		}))
		lock := acquire(t, client, "a")
		is(t, errOf(client.TryAcquireAll(background, []string{"b", "a"})), kunci.ErrHeld)
		equal(t, lock.Release(), nil)
		lock.Release()
		told("acquire a true", "acquire a false", "release a")

		lock, err := client.Election("b", long).Campaign(background)
		equal(t, err, nil)
		lease, err := lock.Transfer(green)
		equal(t, err, nil)
		told("acquire b true", "release b")

		lock, err = client.Adopt(background, lease)
		equal(t, err, nil)
		server.LoseAs(lock, kunci.ReasonForced)
		told("acquire b true", "loss b forced", "release b")
		lock.Release()
		client.Close()
		equal(t, len(calls), 0)
	}
}

// An accident is the output of a logger that doesn't return.
type accident func()

func (a accident) Write([]byte) (int, error) { a(); return 0, nil }

func TestALoggerThatPanicsOrEndsItsGoroutineHarmsNoLock(t *testing.T) {
	server, _ := fixture(t)
	for _, output := range []accident{runtime.Goexit, func() { panic(errOwn) }} {
		released := make(chan string, 2)
		client := server.Connect(kunci.Config{Logger: slog.New(slog.NewTextHandler(output, nil))}, kunci.Observe(kunci.Hooks{
			Loss:    func(context.Context, string, kunci.Reason) { panic(errOwn) },
			Release: func(_ context.Context, name string, _ time.Duration) { released <- name },
		}))
		kept := acquire(t, client, "kept")
		server.Lose(acquire(t, client, "lost"))
		equal(t, receive(t, released), "lost")
		equal(t, kept.Release(), nil)
		receive(t, async(client.Close))
	}
}

func TestALockIsReleasedIfTheHookOfItsAcquireEndsTheGoroutine(t *testing.T) {
	t.Parallel()
	node := startNode(t, usual)
	client := node.client(kunci.Config{}, kunci.Observe(kunci.Hooks{
		Acquire: func(context.Context, string, time.Duration, error) { runtime.Goexit() },
	}))
	go client.Do(background, "r", succeed, long)
	node.await("R", 1)
}

func TestHooksGetTheTimesAndMayUseTheLock(t *testing.T) {
	t.Parallel()
	var lock *kunci.Lock
	times := make(chan time.Duration, 2)
	node := startNode(t, script{"A": "E A KEY code=no_leader applied=no TAG\n"})
	client := node.client(kunci.Config{}, kunci.RetryTimeout(limit), kunci.Observe(kunci.Hooks{
		Acquire: func(_ context.Context, _ string, waited time.Duration, _ error) { times <- waited },
		Release: func(_ context.Context, _ string, held time.Duration) {
			lock.Release()
			times <- held
		},
	}))
	acquired := async(func() (err error) {
		lock, err = client.Acquire(background, "r", long)
		return err
	})
	node.await("A", 1)
	node.clock.leap(time.Second)
	node.follow(usual)
	equal(t, receive(t, acquired), nil)
	node.clock.leap(time.Minute)
	equal(t, receive(t, async(lock.Release)), nil)
	equal(t, receive(t, times), time.Second)
	equal(t, receive(t, times), time.Minute)
}
