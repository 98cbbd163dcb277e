// Tests each way in which the function given to Do can end.

package kunci_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func TestAfterALossOnlyTheOwnErrorOfABodyWins(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	loseThen := func(result func(context.Context) error) error {
		return client.Do(background, "r", func(ctx context.Context, _ *kunci.Lock) error {
			node.clock.leap(time.Hour)
			receive(t, ctx.Done())
			return result(ctx)
		})
	}
	equal(t, loseThen(func(context.Context) error { return errOwn }), errOwn)
	for _, result := range []func(context.Context) error{
		context.Cause,
		func(ctx context.Context) error { return fmt.Errorf("query: %w", ctx.Err()) },
		func(context.Context) error { return nil },
	} {
		equal(t, is(t, loseThen(result), kunci.ErrLost).Reason, kunci.ReasonDeadline)
	}
}

func TestABodyThatDoesNotReturnStillReleases(t *testing.T) {
	t.Parallel()
	for want, leave := range map[any]func(){errOwn: func() { panic(errOwn) }, nil: runtime.Goexit} {
		node, client := scripted(t, usual)
		recovered := make(chan any)
		go func() {
			defer func() { recovered <- recover() }()
			client.Do(background, "r", func(context.Context, *kunci.Lock) error { leave(); return nil })
		}()
		equal(t, receive(t, recovered), want)
		says(t, node.got("R"), leaseID)
	}
}

func TestACancelledBodyCleansUpUnderItsLock(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	ctx, cancel := context.WithCancel(background)
	err := client.Do(ctx, "r", func(ctx context.Context, lock *kunci.Lock) error {
		cancel()
		node.clock.leap(50 * time.Minute)
		equal(t, lock.WaitHeld(background), nil)
		equal(t, len(node.got("R")), 0)
		return ctx.Err()
	}, long)
	equal(t, err, context.Canceled)
	says(t, node.got("R"), leaseID)
}

func TestABodyThatReleasesItsLockHasNotLostIt(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, usual)
	body := func(_ context.Context, lock *kunci.Lock) error { return lock.Release() }
	equal(t, client.Do(background, "r", body), nil)
	equal(t, receive(t, async(func() error { return client.Election("r").Run(background, body) })), nil)
}

func TestAFailedReleaseIsLoggedAndNotReturned(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	node := startNode(t, script{"R": "E R KEY code=forbidden applied=no TAG\n"})
	client := node.client(kunci.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	equal(t, client.Do(background, "r", func(context.Context, *kunci.Lock) error { return nil }), nil)
	says(t, &log, "forbidden")
}

// This test replaces the default logger, so it isn't parallel.
func TestWithoutALoggerOnlyWarningsGoToTheDefaultOne(t *testing.T) {
	var output strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&output)
	node, client := scripted(t, script{"R": "E R KEY code=forbidden applied=no TAG\n"})
	equal(t, client.Do(background, "r", succeed), nil)
	node.follow(script{"A": "E A KEY code=done applied=no delay_ms=1 TAG\n"})
	equal(t, errOf(client.RunOnce(background, "r", daily, succeed)), nil)
	says(t, &output, "WARN kunci: a lock wasn't released")
	equal(t, strings.Contains(output.String(), "skipped"), false)
}

func TestAnElectionReturnsOnlyWhatItsBodyReturnsAsLeader(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	terms := 0
	err := client.Election("r").Run(background, func(context.Context, *kunci.Lock) error {
		if terms++; terms == 1 {
			node.clock.leap(time.Hour)
		}
		return fmt.Errorf("term %d", terms)
	})
	says(t, err, "term 2")
}

func TestAnElectionGoesOnAfterTheErrorOfItsOwnLockButNotOfAnother(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"N": noAnswer})
	other, terms := acquire(t, client, "other"), 0
	err := client.Election("r", long).Run(background, func(_ context.Context, lock *kunci.Lock) error {
		if terms++; terms == 1 {
			node.clock.leap(50 * time.Minute)
			return fmt.Errorf("lead: %w", is(t, lock.Check(), kunci.ErrUncertain))
		}
		return other.Check()
	})
	says(t, is(t, err, kunci.ErrUncertain), "other")
	equal(t, terms, 2)
}

func TestACampaignEndsOnlyWithAnErrorThatWouldComeAgain(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"A": "E A KEY code=over_limit applied=no retry_ms=1 TAG\n"})
	result := async(func() error { return errOf(client.Election("r").Campaign(background)) })
	node.await("A", 2)
	node.follow(script{"A": "E A KEY code=forbidden applied=no TAG\n"})
	equal(t, is(t, receive(t, result), kunci.ErrRefused).Code, "forbidden")
}
