// Each method of package kuncitest, against the real test server. These tests share the helpers of
// the client's, and their check for goroutines that are left.

package kunci_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

func fixture(t *testing.T) (*kuncitest.Server, *kunci.Client) {
	t.Parallel()
	server := kuncitest.Start(t)
	return server, server.Client()
}

// fatal is a testing.TB that reports the message of Fatalf.
type fatal struct {
	testing.TB
	message chan string
}

func (f fatal) Fatalf(format string, args ...any) {
	f.message <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func fatalOf(t *testing.T, test func(testing.TB)) string {
	f := fatal{t, make(chan string)}
	go test(f)
	return receive(t, f.message)
}

func TestTheFixtureSaysHowToFindTheProgram(t *testing.T) {
	t.Setenv("KUNCI_BIN", "")
	t.Setenv("PATH", t.TempDir())
	says(t, fatalOf(t, func(t testing.TB) { kuncitest.Start(t) }), "set KUNCI_BIN")
}

func TestAControlThatIsRefusedFailsTheTest(t *testing.T) {
	t.Parallel()
	says(t, fatalOf(t, func(t testing.TB) { kuncitest.Start(t).LoseResource("r", kunci.ReasonForced) }), "409")
}

func TestAdvanceReachesTheDeadlineOfTheClientBeforeThatOfTheServer(t *testing.T) {
	server, client := fixture(t)
	server.Freeze()
	lock := acquire(t, client, "r")
	server.Advance(lock.Remaining())
	equal(t, is(t, context.Cause(lock.Context()), kunci.ErrLost).Reason, kunci.ReasonDeadline)
	equal(t, status(t, client, "r").Held, true)
	server.Advance(time.Minute)
	equal(t, status(t, client, "r").Held, false)
}

func TestALockIsRenewedAfterAShorterAdvance(t *testing.T) {
	server, client := fixture(t)
	lock := acquire(t, client, "r")
	for range 3 {
		server.Advance(50 * time.Minute)
		equal(t, lock.WaitHeld(background), nil)
	}
	equal(t, status(t, client, "r").Token, lock.Token())
}

func TestFreezeStopsBothClocksUntilUnfreeze(t *testing.T) {
	server, client := fixture(t)
	lock := acquire(t, client, "r")
	server.Freeze()
	here, there := lock.Remaining(), status(t, client, "r").Remaining
	time.Sleep(50 * time.Millisecond)
	equal(t, lock.Remaining(), here)
	equal(t, status(t, client, "r").Remaining, there)
	server.Unfreeze()
	eventually(t, "time passes", func() bool {
		return lock.Remaining() < here && status(t, client, "r").Remaining < there
	})
	equal(t, lock.Check(), nil)
}

func TestLoseReturnsWhenTheBodyKnows(t *testing.T) {
	server, client := fixture(t)
	for _, how := range []kunci.Reason{kunci.ReasonExpired, kunci.ReasonForced, kunci.ReasonAbandoned} {
		is(t, client.Do(background, "r", func(ctx context.Context, lock *kunci.Lock) error {
			server.LoseAs(lock, how)
			equal(t, is(t, context.Cause(ctx), kunci.ErrLost).Reason, how)
			return nil
		}), kunci.ErrLost)
	}
}

func TestLoseEndsOnlyTheGivenOneOfTwoSharedLocks(t *testing.T) {
	server, client := fixture(t)
	older, newer := acquire(t, client, "r", kunci.Shared()), acquire(t, client, "r", kunci.Shared())
	equal(t, newer.Token(), older.Token())
	server.Lose(newer)
	equal(t, status(t, client, "r").Token, older.GrantToken())
	equal(t, older.Check(), nil)
}

func TestSomebodyElseHoldsAResourceUntilItsRelease(t *testing.T) {
	server, client := fixture(t)
	server.Freeze()
	token := server.HoldAs("r", "rival", time.Minute)
	want := kunci.Status{
		Held: true, Holder: "rival", Token: token, Remaining: time.Minute, Mode: kunci.ModeExclusive, Holders: 1,
	}
	equal(t, is(t, errOf(client.TryAcquire(background, "r")), kunci.ErrHeld).Status, want)
	server.Release("r")
	equal(t, status(t, client, "r").Held, false)
}

func TestFaultsHitTheChosenAnswersAndAreInTheJournal(t *testing.T) {
	server, client := fixture(t)
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Acquire, Resource: "q", Count: 2}, "forbidden")
	server.DelayAnswers(kuncitest.Next{Op: kuncitest.Status}, 10*time.Millisecond)
	server.DropAnswers(kuncitest.Next{Op: kuncitest.Release})
	lock := acquire(t, client, "r")
	for range 2 {
		equal(t, is(t, errOf(client.Acquire(background, "q")), kunci.ErrRefused).Code, "forbidden")
	}
	// These come last. After a missing answer the client may replace a connection and repeat its
	// requests, which would use up the refusals.
	status(t, client, "r")
	equal(t, lock.Release(), nil)
	const want = "[refuse acquire q AE delay status r QQ drop release r RR]"
	eventually(t, "the journal has "+want, func() bool {
		var faults []string
		for _, e := range server.Journal().Entries {
			if e.Fault != "" {
				faults = append(faults, fmt.Sprintf("%s %s %s %.1s%.1s", e.Fault, e.Op, e.Resource, e.Request, e.Answer))
			}
		}
		return fmt.Sprint(slices.Compact(faults)) == want
	})
}

func TestAWaiterAsksAgainWhenItsLinkIsCut(t *testing.T) {
	server, client := fixture(t)
	server.Hold("r")
	result := async(func() error { return errOf(client.Election("r").Campaign(background)) })
	eventually(t, "it has asked", func() bool { return len(server.Journal().Entries) >= 1 })
	server.CutLinks()
	eventually(t, "it has asked again", func() bool { return len(server.Journal().Entries) >= 2 })
	server.Release("r")
	equal(t, receive(t, result), nil)
}

func TestSilentLinksCarryNothingUntilTheyAreRestored(t *testing.T) {
	server, client := fixture(t)
	server.SilenceLinks()
	ctx, cancel := context.WithTimeout(background, 200*time.Millisecond)
	defer cancel()
	is(t, errOf(client.Status(ctx, "r")), context.DeadlineExceeded)
	server.RestoreLinks()
	status(t, client, "r")
}

func TestNothingIsDecidedWithoutALeader(t *testing.T) {
	server, client := fixture(t)
	hasty := server.Connect(kunci.Config{}, kunci.RetryTimeout(time.Millisecond))
	server.NoLeader(time.Minute)
	equal(t, is(t, errOf(hasty.Acquire(background, "r")), kunci.ErrUnavailable).Code, "no_leader")
	server.RestoreLeader()
	acquire(t, client, "r")
}

func TestResetEndsLeasesAndTokensGoOn(t *testing.T) {
	server, client := fixture(t)
	token := server.Hold("r")
	server.Reset()
	equal(t, status(t, client, "r").Held, false)
	equal(t, acquire(t, client, "r").Token() > token, true)
}

func TestOnlyTheAccessTokenOfTheServerIsAccepted(t *testing.T) {
	t.Parallel()
	server := kuncitest.Start(t, kuncitest.RequireAccess())
	acquire(t, server.Client(), "r")
	stranger := server.ClientWith(kunci.Config{AccessToken: "guessed"})
	equal(t, is(t, errOf(stranger.Status(background, "r")), kunci.ErrRefused).Code, "unauthenticated")
}

func TestAWrongAccessTokenIsNamedAsTheCause(t *testing.T) {
	t.Parallel()
	stranger := kuncitest.Start(t, kuncitest.RequireAccess()).ClientWith(kunci.Config{AccessToken: "guessed"})
	says(t, is(t, errOf(stranger.Status(background, "r")), kunci.ErrRefused), "this client's access token")
}

func TestATokenThatExecHasWithheldIsNamedAsTheCause(t *testing.T) {
	t.Setenv("KUNCI_ACCESS_WITHHELD", "1")
	server := kuncitest.Start(t, kuncitest.RequireAccess())
	server.AccessToken = ""
	says(t, is(t, errOf(server.Client().Status(background, "r")), kunci.ErrRefused), "--pass-access-token")
}

func TestClosingTheFixtureEndsItsClientsAndTheirLocks(t *testing.T) {
	server, client := fixture(t)
	lock := acquire(t, client, "r")
	server.CutLinks() // no word of the server reaches the lock
	server.Close()
	is(t, context.Cause(lock.Context()), kunci.ErrLost)
	is(t, errOf(client.Acquire(background, "r")), kunci.ErrClosed)
}
