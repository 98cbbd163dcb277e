// The status of a resource.

package kunci

import (
	"context"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

// A Status says whether a resource is held, and by whom. If there are several holders, it names the oldest.
type Status struct {
	Held      bool
	Holder    string        // the owner of the current lease, if Held
	Token     uint64        // its own token, as [Lock.GrantToken] returns it
	Remaining time.Duration // how long it lasts if it isn't renewed
	LockDelay time.Duration // how long a lock-delay or a release still keeps a free resource closed
	Waiters   int           // the length of the queue

	Mode        Mode // the mode of the current leases, if Held
	Holders     int  // how many leases there are
	PermitsUsed int  // with ModePermits: how many are taken
	PermitsOf   int  // with ModePermits: the total
	Closed      bool // an operator has closed the resource, so it gives no new grants
}

// A ResourceStatus is a [Status] with the name of its resource and the holder's [Metadata].
type ResourceStatus struct {
	Resource string
	Status
	Metadata string

	_ struct{} // rules out unkeyed literals, so that fields can be added
}

// Status asks the leader about a resource. A free resource isn't an error. The error is [ErrUnreachable]
// or [ErrUnavailable] when no node can serve the request within 5 s.
func (c *Client) Status(ctx context.Context, resource string) (Status, error) {
	found, err := c.Inspect(ctx, resource)
	return found.Status, err
}

// Inspect is like [Client.Status], and also returns the holder's [Metadata].
func (c *Client) Inspect(ctx context.Context, resource string) (ResourceStatus, error) {
	if err := wire.CheckResource(resource); err != nil {
		return ResourceStatus{}, invalid(err)
	}
	ctx, done, err := c.life.call(ctx)
	if err != nil {
		return ResourceStatus{}, err
	}
	defer done()
	_, reply, err := c.ask(ctx, &wire.Request{Op: wire.Query, Key: resource})
	if err == nil && !reply.IsUsableStatus() {
		err = refused(reply.Answer)
	}
	if err != nil {
		err.Certainty = NotApplied // a question changes nothing
		return ResourceStatus{}, err
	}
	return ResourceStatus{Resource: resource, Status: statusOf(reply.Answer), Metadata: reply.Metadata}, nil
}

func statusOf(a *wire.Answer) Status {
	return Status{
		Held: a.Held, Holder: a.Holder, Token: a.Token, Remaining: a.Remaining, LockDelay: a.LockDelay, Waiters: a.Queue,
		Mode: Mode(a.Mode), Holders: a.Holders, PermitsUsed: a.PermitsUsed, PermitsOf: a.PermitsOf, Closed: a.Closed,
	}
}
