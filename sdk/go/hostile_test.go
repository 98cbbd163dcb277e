// Nodes that are broken, hostile, or no kunci nodes at all.

package kunci_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
)

func TestWhatIsNoWelcomeIsAnErrorThatSaysWhy(t *testing.T) {
	t.Parallel()
	for words, answer := range map[string]string{
		"longer line":        strings.Repeat("W", 1<<20),
		"can't be read":      "HTTP/1.1 400 Bad Request\r\n",
		"another request":    "P P #0\n",
		"no cluster yet":     "W H version=3 #0\n",
		"upgrade the node":   "W H version=2 cluster=c1 #0\n",
		"Config.CAFile":      "E ? code=tls_required applied=no\n",
		"overloaded":         "E ? code=overloaded applied=no\n",
		"closed by the node": hangUp,
		"no welcome within":  noAnswer,
	} {
		config := kunci.Config{Endpoints: []string{startNode(t, script{"H": answer}).address}}
		// After a stall of the machine, the error is about the time instead.
		eventually(t, "the error says "+words, func() bool {
			err := is(t, errOf(kunci.Connect(background, config)), kunci.ErrUnreachable)
			return strings.Contains(err.Error(), words)
		})
	}
}

func TestAWrongAnswerIsNoLockAndTheRequestIsTakenBack(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]string{
		"endless line":      strings.Repeat("A", 1<<20),
		"garbage":           "\x00\xff\n",
		"none":              hangUp,
		"another resource":  strings.Replace(grant, "KEY", "other", 1),
		"another operation": lateGrant,
		"another result":    "N A KEY ttl_ms=5 TAG\n",
		"token zero":        strings.Replace(grant, "=7", "=0", 1),
		"token too large":   strings.Replace(grant, "=7", "=9007199254740992", 1),
		"no lease id":       strings.Replace(grant, leaseID, "x", 1),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node, client := scripted(t, script{"A": answer})
			lock, err := client.TryAcquire(background, "r", long)
			equal(t, lock, nil)
			equal(t, err.(*kunci.Error).Certainty, kunci.Unknown)
			node.await("C", 1)
		})
	}
}

func TestLinesThatNobodyAskedForArePassedOver(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, script{
		"H": "X ? news=1\n" + welcome,
		"A": "X A KEY TAG\nT A KEY #999\nL ? key=KEY token=6 reason=forced\nL ? key=q token=7 reason=forced\n" +
			grant + grant,
	})
	equal(t, acquire(t, client, "r").Release(), nil)
	equal(t, client.ClusterID(), "c1")
}

func TestAnEndThatComesBeforeTheLockIsHandedOutKeepsTheBodyFromRunning(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, script{"A": "L ? key=KEY token=7 reason=forced\n" + grant})
	err := client.Do(background, "r", func(context.Context, *kunci.Lock) error { return errOwn }, long)
	equal(t, is(t, err, kunci.ErrLost).Reason, kunci.ReasonForced)
}

func TestTheLargestRemainingTimeCountsAsTheTTL(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, script{"A": strings.Replace(grant, "3600000", "18446744073709551615", 1)})
	equal(t, acquire(t, client, "r").Remaining(), time.Hour-36020*time.Millisecond)
}

func TestACircleOfRedirectsEndsWithTheRetryTimeout(t *testing.T) {
	t.Parallel()
	node := startNode(t, script{"A": "M A KEY leader=SELF TAG\n"})
	client := node.client(kunci.Config{}, kunci.RetryTimeout(time.Millisecond))
	says(t, is(t, errOf(client.Acquire(background, "r")), kunci.ErrUnavailable), "circle")
}

func TestTheTextOfANodeCannotControlATerminal(t *testing.T) {
	t.Parallel()
	_, client := scripted(t, script{"A": "E A KEY code=forbidden applied=no detail=a%1B[2J%0Ab TAG\n"})
	says(t, errOf(client.Acquire(background, "r")), "a\uFFFD[2J\uFFFDb")
}

func TestANodeThatNeverReadsBlocksNoCallerAndNoLoss(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, script{"Q": stopReading})
	lock := acquire(t, client, "r")
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	var calls []<-chan error
	for range 500 {
		calls = append(calls, async(func() error { return errOf(client.Status(ctx, strings.Repeat("%", 256))) }))
	}
	node.await("H", 3) // the client has replaced a connection
	node.clock.leap(time.Hour)
	receive(t, lock.Context().Done())
	cancel()
	for _, call := range calls {
		equal(t, receive(t, call).(*kunci.Error).Certainty, kunci.NotApplied)
	}
	receive(t, async(client.Close))
}

func TestSecretsAreNeverShown(t *testing.T) {
	t.Parallel()
	config := kunci.Config{AccessToken: leaseID}
	node := startNode(t, usual)
	client := node.client(config)
	lock := acquire(t, client, "r")
	says(t, node.got("H"), "token="+leaseID)
	equal(t, string(lock.LeaseID()), leaseID)
	equal(t, lock.Release(), nil)
	client.Close() // package fmt reads fields without a mutex
	_, err := kunci.Connect(background, kunci.Config{Endpoints: []string{node.address}, AccessToken: leaseID + " x"})
	var shown strings.Builder
	for _, value := range []any{
		config, client, lock, lock.LeaseID(), lock.Context(), is(t, err, kunci.ErrInvalid), kunci.Transferred{LeaseID: leaseID},
	} {
		fmt.Fprintf(&shown, "%v %+[1]v %#[1]v\n", value)
		slog.New(slog.NewJSONHandler(&shown, nil)).Info("", "value", value)
	}
	if strings.Contains(shown.String(), leaseID) {
		t.Error(shown.String())
	}
}
