// The status of a resource.

package kunci

import (
	"context"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// A Status says whether a resource is held, and by whom.
type Status struct {
	Held      bool
	Holder    string        // the owner of the current lease, if Held
	Token     uint64        // its fencing token
	Remaining time.Duration // how long it lasts if it isn't renewed
	LockDelay time.Duration // how long a lock-delay still keeps a free resource closed
	Waiters   int           // the length of the queue
}

// Status asks the leader about a resource. A free resource is no error. The error is [ErrUnreachable]
// or [ErrUnavailable] when no node decides within 5 s.
func (c *Client) Status(ctx context.Context, resource string) (Status, error) {
	if err := wire.CheckResource(resource); err != nil {
		return Status{}, invalid(err)
	}
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return Status{}, err
	}
	defer done()
	reply, err := c.insist(ctx, wire.Request{Op: wire.Query, Key: resource})()
	if err == nil && !reply.IsUsableStatus() {
		err = refused(reply.Answer)
	}
	if err != nil {
		err.Certainty = NotApplied // a question changes nothing
		return Status{}, err
	}
	return statusOf(reply.Answer), nil
}

func statusOf(a *wire.Answer) Status {
	return Status{a.Held, a.Holder, a.Token, a.Remaining, a.LockDelay, a.Queue}
}
