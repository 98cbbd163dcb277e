// Elections: the holder of a lock is the leader.

package kunci

import (
	"context"
	"errors"
	"slices"

	"kunci.example/kunci-client/internal/wire"
)

// An Election chooses one leader among the clients that campaign for the same resource. It is safe
// for concurrent use, and each call of Campaign or Run is one candidate.
type Election struct {
	client   *Client
	resource string
	opts     []Option
}

// A Leader is the winner of an election.
type Leader struct {
	Owner string
	Token uint64 // the fencing token, which grows from leader to leader
}

// Election returns the election for a resource, and sends nothing. [TTL] is how long a leader that
// died keeps the others waiting. A campaign refuses [Wait], [RequestID], [Shared] and [Permits].
func (c *Client) Election(resource string, opts ...Option) *Election {
	return &Election{c, resource, slices.Clone(opts)}
}

// Campaign waits until this client leads, and returns the lock. Releasing it resigns. Campaign goes on
// through outages: it fails only when ctx ends, or with an error that is [RetryNever].
func (e *Election) Campaign(ctx context.Context) (*Lock, error) {
	p, err := e.client.plan(e.resource, e.opts)
	if err != nil {
		return nil, err
	}
	if p.Wait != 0 || p.RequestID != "" {
		return nil, invalid(errors.New("a campaign retries until its context ends: leave out Wait and RequestID"))
	}
	if p.Kind != nil {
		return nil, invalid(errors.New("an election has one leader: leave out Shared and Permits"))
	}
	return e.client.observe(ctx, p.Key, func() (*Lock, *Error) { return e.campaign(ctx, &p) })
}

func (e *Election) campaign(ctx context.Context, p *plan) (*Lock, *Error) {
	ctx, done, err := e.client.life.call(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	for {
		lock, err := e.client.acquire(ctx, p)
		if err == nil || err.Retry == RetryNever {
			return lock, err
		}
		if sleep(ctx, max(err.After, wire.Pause)); ctx.Err() != nil {
			return nil, interrupted(ctx, err.Certainty)
		}
	}
}

// Leader returns the current leader, or nil if there is none. Its errors are those of [Client.Status].
func (e *Election) Leader(ctx context.Context) (*Leader, error) {
	status, err := e.client.Status(ctx, e.resource)
	if err != nil || !status.Held {
		return nil, err
	}
	return &Leader{status.Holder, status.Token}, nil
}

// Run campaigns, and calls body while this client leads, as [Client.Do] does. At a loss of the lock,
// body's context ends; Run waits for body to return, drops its result, and campaigns again. Run also
// resigns and campaigns again when body returns the error of its lock's [Lock.Check], wrapped or not.
//
// When body returns anything else while it leads, by itself or because ctx has ended, Run resigns and returns
// body's result. Otherwise it returns the error of [Election.Campaign].
func (e *Election) Run(ctx context.Context, body func(context.Context, *Lock) error) error {
	for {
		lock, err := e.Campaign(ctx)
		if err != nil {
			return err
		}
		wasLost, err := lock.run(ctx, body)
		var failure *Error
		if !wasLost && !(errors.As(err, &failure) && failure.inDoubt == e.resource) {
			return err
		}
	}
}
