// Clusters that serve without a quorum.

package kunci_test

import (
	"context"
	"testing"

	kunci "kunci.example/kunci-client"
)

var priority = script{"H": "W H version=3 cluster=c1 agreement=priority #0\n"}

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
		failure := is(t, err, kunci.ErrRefused)
		equal(t, failure.Code, "best_effort")
		equal(t, failure.Certainty, kunci.NotApplied)
		equal(t, failure.Retry, kunci.RetryNever)
		says(t, err, "set Config.BestEffort")
	}
	equal(t, status(t, client, "r").Held, false)
	equal(t, len(node.got("A"))+len(node.got("C")), 0)
}
