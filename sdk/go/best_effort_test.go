// Clusters that serve without a quorum.

package kunci_test

import (
	"context"
	"testing"

	kunci "kunci.example/kunci-client"
)

var priority = script{"H": "W H version=3 cluster=c1 agreement=priority #0\n"}

func isBestEffort(t *testing.T, err error, certainty kunci.Certainty) {
	t.Helper()
	failure := is(t, err, kunci.ErrRefused)
	equal(t, failure.Code, "best_effort")
	equal(t, failure.Certainty, certainty)
	equal(t, failure.Retry, kunci.RetryNever)
	says(t, err, "set Config.BestEffort")
}

func TestNoAcquireGoesToAClusterWithoutAQuorum(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, priority)
	body := func(context.Context, *kunci.Lock) error { return nil }
	for _, err := range []error{
		errOf(client.Acquire(background, "r")),
		errOf(client.TryAcquire(background, "r", kunci.Shared())),
		errOf(client.AcquireAll(background, []string{"r", "s"})),
		client.Do(background, "r", body),
		client.Election("r").Run(background, body),
	} {
		isBestEffort(t, err, kunci.NotApplied)
	}
	equal(t, status(t, client, "r").Held, false)
	equal(t, len(node.got("A"))+len(node.got("C")), 0)
}

func TestBestEffortTakesLocksWithoutAQuorum(t *testing.T) {
	t.Parallel()
	client := startNode(t, priority).client(kunci.Config{BestEffort: true})
	equal(t, acquire(t, client, "r", long).Token(), 7)
}

func TestARedirectLeadsNoAcquireToANodeWithoutAQuorum(t *testing.T) {
	t.Parallel()
	leader := startNode(t, priority)
	_, client := scripted(t, script{"A": "M A KEY leader=" + leader.address + " TAG\n"})
	isBestEffort(t, errOf(client.Acquire(background, "r")), kunci.NotApplied)
	equal(t, len(leader.got("A")), 0)
}

func TestBestEffortAfterATryWithoutAnAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	node.follow(script{"H": priority["H"], "A": hangUp})
	isBestEffort(t, errOf(client.Acquire(background, "r")), kunci.Unknown)
	node.await("C", 1)
}
